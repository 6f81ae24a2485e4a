"""Netlify adapter: the lock, builds that race with a rollback, and deploys that are not rollback targets."""

import pytest

from rollback_portal.adapters.netlify.provider import PAGE_SIZE, Netlify, validate_site_id
from rollback_portal.sdk.contract import ActionCall, AttemptContext, ConnectionConfig, ObservedState, OutcomeKind
from rollback_portal.simulators import Simulators
from rollback_portal.simulators.shared.hosts import BAD_VERSION, GOOD_VERSION
from tests.adapters.conftest import Connect

NETLIFY = Netlify()


@pytest.fixture
def access(connect: Connect) -> ConnectionConfig:
    return connect("netlify")


def build_call(simulators: Simulators, action: str, version: str) -> ActionCall:
    return ActionCall(action, {"deployment": simulators.run_action("netlify", "report")["references"][version]})


@pytest.mark.parametrize("when_locked", ["publish", "reject", "ignore"])
def test_rollback_locks_and_roll_forward_unlocks(
    access: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext, when_locked: str
) -> None:
    simulators.update_settings("netlify", restore_when_locked=when_locked)
    NETLIFY.apply(access, build_call(simulators, "rollback", GOOD_VERSION), attempt_context)
    assert simulators.run_action("netlify", "push", version="v1.2.1")["serving"] == {GOOD_VERSION: 100}
    assert NETLIFY.deployments(access).deployments[0].served_production is False

    NETLIFY.apply(access, build_call(simulators, "promote", "v1.2.1"), attempt_context)
    assert simulators.run_action("netlify", "report")["serving"] == {"v1.2.1": 100}
    assert simulators.run_action("netlify", "push", version="v1.2.2")["serving"] == {"v1.2.2": 100}
    assert [effect["kind"] for effect in simulators.effects("netlify")] == ["restore", "lock", "unlock", "restore"]


def test_build_that_finishes_between_restore_and_lock_does_not_stay_live(
    access: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    call = build_call(simulators, "rollback", GOOD_VERSION)
    simulators.run_action("netlify", "finish_build_after_restore", version="v1.2.1")
    assert NETLIFY.apply(access, call, attempt_context).kind is OutcomeKind.SUCCEEDED
    report = simulators.run_action("netlify", "report")
    assert "v1.2.1" in report["references"]
    assert (report["serving"], report["held"]) == ({GOOD_VERSION: 100}, True)


def test_published_but_unlocked_target_is_only_locked(
    access: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    call = build_call(simulators, "rollback", GOOD_VERSION)
    simulators.run_action("netlify", "switch", version=GOOD_VERSION)
    assert NETLIFY.observe(access, call).state is ObservedState.OTHER
    NETLIFY.apply(access, call, attempt_context)
    assert [effect["kind"] for effect in simulators.effects("netlify")] == ["lock"]
    assert NETLIFY.observe(access, call).state is ObservedState.DESIRED


@pytest.mark.parametrize("deploy", [{"context": "deploy-preview"}, {"state": "error"}, {"state": "building"}])
def test_only_successful_production_deploys_are_targets(
    access: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext, deploy: dict[str, str]
) -> None:
    simulators.run_action("netlify", "add_deploy", version="v2.0.0", **deploy)
    call = build_call(simulators, "promote", "v2.0.0")
    assert NETLIFY.resolve_parameters(access, call).refusals
    assert NETLIFY.apply(access, call, attempt_context).kind is OutcomeKind.REJECTED
    assert simulators.journal("netlify") == []


def test_running_build_is_reported_before_approval(access: ConnectionConfig, simulators: Simulators) -> None:
    call = build_call(simulators, "promote", GOOD_VERSION)
    assert "warning" not in dict(NETLIFY.resolve_parameters(access, call).notes)
    simulators.run_action("netlify", "add_deploy", version="v2.0.0", state="building")
    assert "warning" in dict(NETLIFY.resolve_parameters(access, call).notes)
    assert "build" in {finding.code for finding in NETLIFY.check_connection(access)}


def test_domain_is_not_a_valid_site_id() -> None:
    with pytest.raises(ValueError, match="project ID"):
        validate_site_id("shop.netlify.app")


@pytest.mark.parametrize("deploy", [{"context": "deploy-preview"}, {"state": "old"}])
def test_previously_published_deploy_is_a_target(
    access: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext, deploy: dict[str, str]
) -> None:
    simulators.run_action("netlify", "add_deploy", version="v2.0.0", **deploy)
    simulators.run_action("netlify", "switch", version="v2.0.0")
    simulators.run_action("netlify", "switch", version=BAD_VERSION)
    call = build_call(simulators, "rollback", "v2.0.0")
    assert not NETLIFY.resolve_parameters(access, call).refusals
    NETLIFY.apply(access, call, attempt_context)
    assert simulators.run_action("netlify", "report")["serving"] == {"v2.0.0": 100}


def test_full_page_of_previews_does_not_hide_the_targets(access: ConnectionConfig, simulators: Simulators) -> None:
    deployments = NETLIFY.deployments(access)
    for number in range(PAGE_SIZE):
        simulators.run_action("netlify", "add_deploy", version=f"v2.0.{number}", context="deploy-preview")
    assert NETLIFY.deployments(access) == deployments


@pytest.mark.parametrize("when_locked", ["publish", "reject", "ignore"])
def test_rollback_of_a_locked_site_moves_the_lock(access, simulators, attempt_context, when_locked):
    simulators.update_settings("netlify", restore_when_locked=when_locked)
    NETLIFY.apply(access, ActionCall("hold_releases", {}), attempt_context)
    NETLIFY.apply(access, build_call(simulators, "rollback", GOOD_VERSION), attempt_context)
    report = simulators.run_action("netlify", "report")
    assert (report["serving"], report["held"]) == ({GOOD_VERSION: 100}, True)


@pytest.mark.parametrize(("status", "kind"), [(422, OutcomeKind.REJECTED), (429, OutcomeKind.RETRY_LATER)])
def test_rejected_restore_leaves_the_site_locked(access, simulators, attempt_context, status, kind):
    NETLIFY.apply(access, ActionCall("hold_releases", {}), attempt_context)
    simulators.inject_fault("status", slug="netlify", status=status, path="/restore$")
    outcome = NETLIFY.apply(access, build_call(simulators, "rollback", GOOD_VERSION), attempt_context)
    assert (outcome.kind, outcome.partial) == (kind, False)
    assert simulators.run_action("netlify", "report")["held"]
