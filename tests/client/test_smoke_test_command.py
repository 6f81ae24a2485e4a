"""The `smoke-test` command, with real processes and the real API."""

from datetime import timedelta
from urllib.error import URLError

import pytest
from django.utils import timezone

from apps.accounts.permission_codes import REGISTER_DEPLOYMENTS, SEE
from apps.health.models import SmokeTest
from apps.releases.verification.smoke_reports import finish_smoke_test, start_smoke_test
from apps.rollbacks.planning import list_joint_remarks
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from rollback_portal.client import api_client, smoke_tests, verification
from tests.client.support.command_line import InProcessOpener, run_cli
from tests.db_snapshots import shared_rows
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.detection.support.failed_verification import add_scoped_person
from tests.detection.support.response import respond
from tests.rollbacks.conftest import scenario
from tests.support.clients import make_api_client

__all__ = ["run_cli", "scenario"]


@pytest.fixture
@shared_rows()
def release(db):
    return DeploymentFactory(environment=EnvironmentFactory(), version="v1")


@pytest.fixture
@shared_rows()
def deployer(release):
    return add_scoped_person(release.environment, [SEE, REGISTER_DEPLOYMENTS])


@pytest.fixture
def run_script(run_cli, deployer, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(api_client, "RETRY_DELAYS_SECONDS", ())
    monkeypatch.setattr(verification, "POLL_INTERVAL_SECONDS", 0)

    def run(script, *options, version="v1"):
        return run_cli(deployer, "smoke-test", version, *options, "--", "sh", "-c", script, "sh", "--", "$HOME")[0]

    return run


@pytest.mark.parametrize(
    ("script", "options", "exit_code", "attempts"),
    [
        ("""[ -z "$PORTAL_TOKEN" ] && [ "$*" = '-- $HOME' ]""", [], 0, [0]),
        ("[ -e retry ] || { touch retry; exit 1; }", [], 0, [1, 0]),
        ("exit 3", [], 6, [3, 3]),
        ("exit 3", ["--no-retry"], 6, [3]),
        ("[ -e retry ] && exit 143; touch retry; exit 1", [], 6, [1, None]),
        ("./missing", [], 7, [None]),
        ("sleep 600", ["--timeout=1"], 7, [None]),
    ],
)
def test_attempts_are_reported_and_audited(run_script, release, deployer, script, options, exit_code, attempts):
    assert run_script(script, *options) == exit_code

    (test,) = make_api_client(deployer, "read").get(f"/api/v1/deployments/{release.pk}/smoke-tests").json()["items"]
    assert test["exit_codes"] == attempts
    assert Event.objects.filter(kind__startswith="deployment.smoke_test", actor=deployer).count() == 2


def test_command_that_cannot_start_gives_no_result(run_cli, deployer, tmp_path):
    assert run_cli(deployer, "smoke-test", "v1", "--", str(tmp_path / "missing"))[0] == 7
    assert SmokeTest.objects.get().state == "no_result"


def test_it_waits_for_the_release_and_never_tests_another(run_script, release, monkeypatch):
    def deploy(status):
        DeploymentFactory(environment=release.environment, version="v2")

    with monkeypatch.context() as patch:
        patch.setattr(smoke_tests, "print_message", deploy)
        assert run_script("true", version="v2") == 0
    assert run_script("true", "--wait-timeout=0") == 7
    assert SmokeTest.objects.get().live_period.deployment.version == "v2"


@pytest.mark.parametrize(
    ("failing_path", "policy", "exit_codes"),
    [("/", "fail", [4, 4]), ("/", "continue", [0, 6]), ("-results", "fail", [4, 6]), ("-results", "continue", [0, 6])],
)
def test_unreachable_portal_never_hides_a_failure(run_script, monkeypatch, failing_path, policy, exit_codes):
    send = InProcessOpener.open

    def refuse(opener, request, timeout):
        if failing_path in request.full_url:
            raise URLError(ConnectionRefusedError())
        return send(opener, request, timeout)

    monkeypatch.setattr(InProcessOpener, "open", refuse)

    assert [run_script(script, f"--if-unreachable={policy}") for script in ("true", "false")] == exit_codes


def test_api_refuses_other_environments_unsafe_links_and_a_second_result(release, deployer):
    staging = DeploymentFactory(environment=EnvironmentFactory(service=release.service, name="staging"))
    client = make_api_client(deployer, "write")

    def post(deployment, resource, **body):
        return client.post(f"/api/v1/deployments/{deployment.pk}/{resource}", body, content_type="application/json")

    assert post(staging, "smoke-tests").status_code == 404
    assert post(release, "smoke-tests", link="javascript:alert(1)").status_code == 422
    result = {"smoke_test": post(release, "smoke-tests").json()["id"], "duration_seconds": 1}
    assert post(release, "smoke-test-results", exit_codes=[1], **result).json()["state"] == "failed"
    assert post(release, "smoke-test-results", exit_codes=[0], **result).json()["code"] == "already_finished"


def start(deployment):
    return start_smoke_test(deployment, by=SYSTEM, timeout=timedelta(minutes=1))


def post_failure(client, deployment, test):
    body = {"smoke_test": test.pk, "exit_codes": [1], "duration_seconds": 1}
    return client.post(f"/api/v1/deployments/{deployment.pk}/smoke-test-results", body, content_type="application/json")


def test_api_neither_lists_nor_finishes_a_test_of_another_environment_or_tenant(release, deployer):
    client = make_api_client(deployer)
    for environment in (EnvironmentFactory(service=release.service, name="staging"), EnvironmentFactory()):
        deployment = DeploymentFactory(environment=environment)
        test = start(deployment)

        assert client.get(f"/api/v1/deployments/{deployment.pk}/smoke-tests").status_code == 404
        assert post_failure(client, deployment, test).status_code == 404
        assert post_failure(client, release, test).json()["code"] == "not_started"
    assert environment.organisation_id != release.organisation_id


def test_archived_environment_starts_no_test_and_discards_an_open_one(release, deployer):
    client, path = make_api_client(deployer), f"/api/v1/deployments/{release.pk}/smoke-tests"
    test = start(release)
    release.service.environments.update(archived_at=timezone.now())

    assert client.post(path, {}, content_type="application/json").json()["code"] == "archived"
    assert post_failure(client, release, test).status_code == 200
    assert [row["state"] for row in client.get(path).json()["items"]] == ["discarded"]


def test_approvers_see_a_failure_until_a_rerun_passes_and_the_proposal_stays_open(scenario, run_cli):
    period = scenario.environment.live_periods.get(deployment=scenario.good)
    period.smoke_tests.create(
        organisation=scenario.organisation, state="passed", started_at=period.started_at, deadline=period.ended_at
    )
    finish_smoke_test(start(scenario.bad), by=SYSTEM, exit_codes=[1], duration_seconds=1)
    run = scenario.propose()
    comparison = f"fails on {scenario.bad.version} and passed on {scenario.good.version}"

    def list_reviews():
        # The command prints the plan, and casts no vote because the data loss is not accepted.
        _, _, stderr = run_cli(scenario.ava, "approve", run.reference)
        return [stderr, " ".join(list_joint_remarks([run.approval_request]))]

    assert [review.count(comparison) for review in list_reviews()] == [1, 1]

    finish_smoke_test(start(scenario.bad), by=SYSTEM, exit_codes=[0], duration_seconds=1)
    respond(scenario.environment)
    assert [review.count(comparison) for review in list_reviews()] == [0, 0]
    run.refresh_from_db()
    assert (run.state, run.is_outdated) == ("awaiting_approval", False)
