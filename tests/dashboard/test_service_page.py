"""The service page states each fact once, and in full."""

from apps.dashboard.environment_statuses import JOBS_CAVEAT
from apps.deployments.models import Deployment, Environment
from apps.readiness.results import CheckName, CheckResult, ReadinessState
from apps.rollbacks.diagnosis import Reason
from apps.rollbacks.models import EnvironmentResponse
from tests.detection.support.failed_verification import fail
from tests.detection.support.response import respond
from tests.incidents.factories import record_probe_round
from tests.readiness.reporting.conftest import build_failure
from tests.story_model.markup import parse_html
from tests.support.clients import sign_in

COVERAGE = "1 path; no API and no sign-in"


def read_page(person):
    return parse_html(sign_in(person).get("/services/uploads/").text)


def test_coverage_is_stated_in_the_verification_panel_and_not_in_the_matrix(regions, commander):
    Deployment.objects.update(verification_coverage=COVERAGE)

    page = read_page(commander)

    matrix = page.find(id="release-matrix").text
    assert (matrix.count("Verified"), matrix.count(COVERAGE)) == (6, 0)
    assert f"Coverage: {COVERAGE}" in page.find(id=f"verification-{regions[0].pk}").text
    assert COVERAGE in page.find(id=f"status-{regions[0].pk}").find_definition("Rollback target").text


def test_healthy_says_that_background_jobs_are_not_checked_where_there_is_a_worker(regions, commander):
    Environment.objects.filter(pk=regions[0].pk).update(has_workers=True)

    overview = parse_html(sign_in(commander).get("/").text)

    assert [JOBS_CAVEAT in overview.find(id=f"environment-{row.pk}").text for row in regions] == [True, False, False]
    assert read_page(commander).find(id="release-matrix").text.count(JOBS_CAVEAT) == 1


def test_healthy_service_has_no_row_of_notes(regions, commander):
    assert not read_page(commander).find(id="release-matrix").find("td", having="colspan")


def test_failed_verification_and_its_next_step_are_only_in_the_banner(regions, commander):
    fail(regions[0].live)
    respond(regions[0])

    page = read_page(commander)

    matrix = page.find(id="release-matrix")
    assert "v3.8.0 failed verification in eu." in page.text
    assert "failed verification" not in matrix.text
    assert matrix.find_value("data-health") == "unhealthy"
    assert page.find(having="data-rollback-offer").text == "Roll back from v3.8.0"
    assert "Next step" not in matrix.text


def test_next_step_names_an_obstacle_that_the_banner_does_not(regions, commander):
    fail(regions[0].live)
    respond(regions[0])
    explanation = "The failure is more than an hour old."
    EnvironmentResponse.objects.update(reason=Reason.NOT_COVERED, action_note=explanation)

    assert explanation in read_page(commander).find(id="release-matrix").text


def test_known_bad_release_has_that_label_in_the_matrix_and_in_every_panel(regions, commander):
    Deployment.objects.filter(pk=regions[0].live_id).update(good=False)

    page = read_page(commander)

    assert page.find(id="release-matrix").text.count("Known bad") == 3
    for environment in regions:
        assert "Known bad" in page.find(id=f"verification-{environment.pk}").find("header").text


def test_failures_in_several_environments_share_one_banner_and_next_step(regions, commander):
    for environment in regions:
        fail(environment.live)
        respond(environment)

    page = read_page(commander)

    assert "v3.8.0 failed verification in eu, us and ap." in page.text
    assert len(list(page.find_all(having="data-decision"))) == 1


def test_environments_with_the_same_problem_share_one_note(regions, commander):
    for environment in regions:
        record_probe_round(environment, failures=10)

    matrix = read_page(commander).find(id="release-matrix")

    assert matrix.text.count("Unhealthy") == 3
    assert matrix.find("td", colspan="3").text.endswith("% errors")


def test_passing_check_shows_its_value(regions, commander, store_check):
    store_check(regions[0], CheckResult(CheckName.RUNNER, ReadinessState.READY, "It is online.", value="uploads-eu-1"))

    section = read_page(commander).find(id=f"readiness-{regions[0].pk}")

    assert "Runner uploads-eu-1" in [summary.text for summary in section.find_all("summary")]


def test_long_reason_is_not_cut(regions, commander, store_check):
    reason = "The hosting provider rejected the token of the connection that the default playbook uses to roll back"
    store_check(regions[0], build_failure(message=f"{reason}."))

    assert read_page(commander).text.count(reason) == 1
