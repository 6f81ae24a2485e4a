"""The service page states each fact once, and in full."""

from apps.accounts.permission_codes import REGISTER_DEPLOYMENTS, SEE
from apps.dashboard.environment_statuses import JOBS_CAVEAT
from apps.deployments.models import Deployment, Environment
from apps.readiness.results import CheckName, CheckResult, ReadinessState
from tests.accounts.factories import PersonFactory
from tests.detection.support.failed_verification import add_scoped_person, fail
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


def test_healthy_service_has_no_panel_and_no_row_of_notes(regions, commander):
    page = read_page(commander)

    assert not page.find(having="data-state-panel")
    assert not page.find(id="release-matrix").find(having="data-part")


def test_panel_and_matrix_show_the_same_failure_before_any_background_task(regions, commander):
    fail(regions[1].live)

    page = read_page(commander)

    panel, matrix = page.find(id="service-state"), page.find(id="release-matrix")
    assert panel.find("h2").text == "Roll back to v3.7.1"
    assert str(regions[1]) in panel.find("header").text
    assert panel.find_value("data-next-step") == matrix.find_value("data-next-step") == "faulty_release"
    assert panel.find(having="data-condition").text == matrix.find(having="data-condition").text


def test_each_failing_environment_links_to_its_panel(regions, commander):
    for environment in regions:
        fail(environment.live)
    browser = sign_in(commander)

    links = read_page(commander).find(id="release-matrix").find_all(having="data-next-step")

    for environment, link in zip(regions, links, strict=True):
        panel = parse_html(browser.get(link.attributes["href"]).text).find(id="service-state")
        assert str(environment) in panel.find("header").text
        assert str(environment) in browser.get(panel.attributes["hx-get"]).text
        assert "Roll back several environments" in panel.text


def test_state_is_shown_only_within_the_viewers_internal_access(regions, commander):
    eu, us, _ = regions
    fail(us.live)
    deployer = add_scoped_person(us, [SEE, REGISTER_DEPLOYMENTS])
    stakeholder = PersonFactory(organisation=eu.organisation, roles=["stakeholder"])

    for part in ("", "matrix/", "state/"):
        url = f"/services/uploads/{part}"
        assert "data-next-step" in sign_in(commander).get(url).text
        for person in (deployer, stakeholder):
            page = sign_in(person).get(url).text
            assert ("data-next-step" in page, "data-condition" in page) == (False, False), (url, person)


def test_known_bad_release_has_that_label_in_the_matrix_and_in_every_panel(regions, commander):
    Deployment.objects.filter(pk=regions[0].live_id).update(good=False)

    page = read_page(commander)

    assert page.find(id="release-matrix").text.count("Known bad") == 3
    for environment in regions:
        assert "Known bad" in page.find(id=f"verification-{environment.pk}").find("header").text


def test_passing_check_shows_its_value(regions, commander, store_check):
    store_check(regions[0], CheckResult(CheckName.RUNNER, ReadinessState.READY, "It is online.", value="uploads-eu-1"))

    section = read_page(commander).find(id=f"readiness-{regions[0].pk}")

    assert "Runner uploads-eu-1" in [summary.text for summary in section.find_all("summary")]


def test_long_reason_is_not_cut(regions, commander, store_check):
    reason = "The hosting provider rejected the token of the connection that the default playbook uses to roll back"
    store_check(regions[0], build_failure(message=f"{reason}."))

    assert read_page(commander).text.count(reason) == 1
