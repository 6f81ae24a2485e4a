"""The `smoke-test` command, with real processes and the real API."""

from urllib.error import URLError

import pytest

from apps.accounts.permission_codes import REGISTER_DEPLOYMENTS, SEE
from apps.health.models import SmokeTest
from apps.timeline.models import Event
from rollback_portal.client import api_client, smoke_tests, verification
from tests.client.support.command_line import InProcessOpener, run_cli
from tests.db_snapshots import shared_rows
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.detection.support.failed_verification import add_scoped_person
from tests.support.clients import make_api_client

__all__ = ["run_cli"]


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
