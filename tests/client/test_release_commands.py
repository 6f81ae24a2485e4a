"""The `register` and `verify` commands, against the real API."""

import json
from types import SimpleNamespace
from urllib.error import URLError

import pytest

from apps.deployments.models import Deployment
from rollback_portal.client import verification
from tests.accounts.factories import PersonFactory
from tests.client.support.command_line import InProcessOpener, run_cli
from tests.db_snapshots import shared_rows
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.rollbacks.conftest import scenario

__all__ = ["run_cli", "scenario"]


@pytest.fixture
@shared_rows()
def environment(db):
    return EnvironmentFactory()


@pytest.fixture
@shared_rows()
def admin(environment):
    return PersonFactory(organisation=environment.organisation, roles=["admin"])


@pytest.fixture
def clock(monkeypatch):
    """Replace the wait with a clock on which each sleep runs the next of `steps`."""
    clock = SimpleNamespace(now=0.0, steps=[])

    def sleep(seconds):
        clock.now += seconds
        if clock.steps:
            clock.steps.pop(0)()

    monkeypatch.setattr(verification, "time", SimpleNamespace(monotonic=lambda: clock.now, sleep=sleep))
    return clock


def set_state(version, state):
    Deployment.objects.filter(version=version).update(verification_state=state, verification_reason="0 of 60 failed.")


def refuse_connection(*args, **kwargs):
    raise URLError(ConnectionRefusedError())


def test_register_without_options_reports_no_migrations_and_no_verdict(admin, run_cli):
    assert [run_cli(admin, "register", "v1")[0] for _ in range(2)] == [0, 0]
    deployment = Deployment.objects.get()
    assert deployment.good is None
    assert not deployment.has_migration_report


def test_register_reports_a_configuration_change_without_its_value(admin, run_cli):
    assert run_cli(admin, "register", "v1")[0] == 0
    assert run_cli(admin, "register", "v1", "--changed-variable", "API_KEY=secret")[0] == 0
    assert Deployment.objects.get(is_configuration_change=True).env_changes == ["API_KEY"]
    assert "API_KEY" in run_cli(admin, "verify", "v1")[1]


@pytest.mark.parametrize(
    ("option", "expected"),
    [
        ("0001:additive", ("0001", "additive", False)),
        ("shop:0001:destructive:reversible", ("shop:0001", "destructive", True)),
        ("0001", ("0001", "destructive", False)),
    ],
)
def test_register_reports_a_migration(admin, run_cli, option, expected):
    assert [run_cli(admin, "register", "v1", "--migration", option)[0] for _ in range(2)] == [0, 0]
    [migration] = Deployment.objects.get().migrations
    assert (migration["id"], migration["kind"], migration["reversible"]) == expected


@pytest.mark.parametrize("options", [[""], ["0001:aditive"], [":additive"], ["0001:reversible"], ["none", "0001"]])
def test_register_rejects_invalid_migrations(admin, run_cli, options):
    assert run_cli(admin, "register", "v1", *(f"--migration={option}" for option in options))[0] == 2
    assert not Deployment.objects.exists()


def test_register_adds_data_losses_and_never_removes_one(admin, run_cli):
    for options in (["--data-loss", "Drafts"], ["--data-loss", "Tags", "--data-loss", "Drafts"], []):
        status, output = run_cli(admin, "register", "v1", *options)[:2]
        assert status == 0
    assert "Data loss on rollback: Drafts\nData loss on rollback: Tags\n" in output
    assert Deployment.objects.get().losses == ["Drafts", "Tags"]


@pytest.mark.parametrize("text", ["", " ", "x" * 301], ids=["empty", "blank", "long"])
def test_register_rejects_an_unusable_data_loss(admin, run_cli, text):
    assert run_cli(admin, "register", "v1", "--data-loss", text)[0] != 0
    assert not Deployment.objects.exists()


def test_data_loss_declared_after_the_deployment_is_in_the_plan(scenario, run_cli):
    assert run_cli(scenario.rae, "register", scenario.bad.version, "--data-loss", "Saved drafts")[0] == 0
    assert "Saved drafts" in scenario.propose().approval_request.losses


def test_register_says_whether_the_host_confirmed_the_deployment(scenario, run_cli):
    assert "\nConfirmed by" in run_cli(scenario.rae, "register", scenario.bad.version)[1]
    assert "\nUnconfirmed:" in run_cli(scenario.rae, "register", "v9.0.0", "--reference", "dpl_unknown")[1]


def test_register_is_idempotent_for_a_reference_that_became_an_alias(scenario, run_cli):
    arguments = ("register", scenario.bad.version, "--reference", scenario.bad.version, "--migration", "none")
    assert [run_cli(scenario.rae, *arguments)[0] for _ in range(2)] == [0, 0]
    assert Deployment.objects.filter(version=scenario.bad.version).count() == 1


def test_repeated_registration_adds_a_good_mark_but_does_not_clear_a_bad_one(admin, run_cli):
    run_cli(admin, "register", "v1")
    assert run_cli(admin, "register", "v1", "--good")[0] == 0
    assert Deployment.objects.get().good
    Deployment.objects.update(good=False)
    assert run_cli(admin, "register", "v1", "--good")[0] == 3


def test_repeated_registration_does_not_pretend_to_replace_the_migration_report(admin, run_cli):
    run_cli(admin, "register", "v1", "--migration", "none")
    assert run_cli(admin, "register", "v1", "--migration", "0001:destructive")[0] == 3


@pytest.mark.parametrize(("state", "exit_code"), [("verified", 0), ("failed", 6), ("inconclusive", 7), ("pending", 8)])
def test_verify_exit_code_names_the_state(environment, admin, run_cli, state, exit_code):
    DeploymentFactory(environment=environment, version="v1.0.0")
    set_state("v1.0.0", state)
    code, stdout, _ = run_cli(admin, "verify", "1.0.0", "--json", scopes=("read",))
    assert code == exit_code
    expected = {"state": state, "reason": "0 of 60 failed.", "coverage": "", "is_single_page": False}
    assert json.loads(stdout)["verification"] == expected


def test_verify_prints_the_coverage_and_can_start_another_attempt(environment, admin, run_cli):
    DeploymentFactory(environment=environment, version="v1.0.0")
    Deployment.objects.update(verification_state="verified", verification_coverage="home page only")
    assert "verified (home page only)" in run_cli(admin, "verify", "v1.0.0")[1]
    assert run_cli(admin, "verify", "v1.0.0", "--again", scopes=("read",))[0] == 3
    assert run_cli(admin, "verify", "v1.0.0", "--again")[0] == 8


@pytest.mark.parametrize("mark", [{"good": False}, {"rolled_back_by": "RB-1 because of INC-1"}])
def test_later_verdict_overrides_a_pass(environment, admin, run_cli, mark):
    DeploymentFactory(environment=environment, version="v1.0.0")
    set_state("v1.0.0", "verified")
    Deployment.objects.update(**mark)
    code, stdout, _ = run_cli(admin, "verify", "v1.0.0")
    assert code == 6
    assert "no longer counts as a pass" in stdout


@pytest.mark.core
def test_verify_uses_the_newest_deployment_of_the_commit(environment, admin, run_cli):
    DeploymentFactory(environment=environment, version="latest", commit="a" * 40, hours_ago=1)
    DeploymentFactory(environment=environment, version="latest", commit="a" * 39 + "b")
    set_state("latest", "failed")
    Deployment.objects.filter(commit="a" * 40).update(verification_state="verified")
    assert run_cli(admin, "verify", "latest")[0] == 6
    assert run_cli(admin, "verify", "latest", "--commit", "a" * 40)[0] == 0
    for arguments, error_code in [
        (["latest", "--commit", "c" * 40], "deployment_not_found"),
        (["v2", "--commit", "a" * 40], "deployment_not_found"),
        (["a" * 8], "ambiguous"),
    ]:
        code, stdout, _ = run_cli(admin, "verify", "--json", *arguments)
        assert (code, json.loads(stdout)["code"]) == (3, error_code)


def test_wait_outlasts_an_unseen_release_and_a_restart(environment, admin, run_cli, clock, monkeypatch):
    open_request = InProcessOpener.open
    clock.steps = [
        lambda: DeploymentFactory(environment=environment, version="v1"),
        lambda: monkeypatch.setattr(InProcessOpener, "open", refuse_connection),
        lambda: monkeypatch.setattr(InProcessOpener, "open", open_request),
        lambda: set_state("v1", "verified"),
    ]
    code, stdout, _ = run_cli(admin, "verify", "v1", "--wait")
    assert code == 0
    assert "0 of 60 failed." in stdout
    assert not clock.steps


def test_wait_times_out(admin, run_cli, clock):
    code, stdout, _ = run_cli(admin, "verify", "v1", "--wait", "--timeout", "12", "--json")
    assert (code, clock.now) == (8, 12)
    assert json.loads(stdout)["verification"]["state"] == "pending"


def test_wait_reports_a_portal_that_stays_unavailable(admin, run_cli, clock, monkeypatch):
    monkeypatch.setattr(InProcessOpener, "open", refuse_connection)
    assert run_cli(admin, "verify", "v1", "--timeout", "1m")[0] == 4
    assert clock.now == 60


def test_wait_does_not_retry_an_unknown_environment(environment, admin, run_cli, clock):
    scope = ("--service", environment.service.slug, "--environment", "typo")
    assert run_cli(admin, "verify", "v1", "--wait", *scope)[0] == 3
    assert clock.now == 0
