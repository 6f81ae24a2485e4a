"""Vercel builds that a run creates and promotes, and how project settings affect promotion."""

from dataclasses import replace

import pytest

from apps.providers.registry import get_provider
from rollback_portal.adapters.vercel.provider import Vercel
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    ObservedState,
    VerificationStatus,
)
from rollback_portal.sdk.next_actions import Effect, NextAction
from rollback_portal.simulators import Simulators
from tests.adapters.conftest import Connect, Serve
from tests.adapters.support.raw import respond_by_route, respond_with
from tests.simulators import accounts

LIVE, PREVIOUS = "dpl_7Qm2xVtR", "dpl_4Hc9nWbK"
VARIABLE_NAME = "SHARE_SIGNING_KEY_ID"
RESTORE_VARIABLE = ActionCall("roll_back_variable", {"variable": VARIABLE_NAME})
REDEPLOY = ActionCall("redeploy", {"deployment": LIVE, "until": "built"})
PROMOTE_BUILD = ActionCall("promote_build", {})


@pytest.fixture
def vercel() -> Vercel:
    """The adapter."""
    adapter = get_provider("vercel")
    assert isinstance(adapter, Vercel)
    return adapter


@pytest.fixture
def access(connect: Connect) -> ConnectionConfig:
    """Connection config for the simulator."""
    return connect("vercel")


@pytest.fixture
def attempt_context(attempt_context: AttemptContext) -> AttemptContext:
    """An attempt context with a run id."""
    return replace(attempt_context, run="run-1")


@pytest.fixture
def account(simulators: Simulators) -> accounts.Vercel:
    """A direct API client for the same account, for out-of-band changes."""
    return accounts.Vercel(simulators)


def set_variable(account: accounts.Vercel, value: str, name: str = VARIABLE_NAME) -> None:
    """Change a production variable out of band."""
    variables = account("GET", "/v10/projects/prj_portal/env?target=production").json()["envs"]
    variable_id = next(variable["id"] for variable in variables if variable["key"] == name)
    assert account("PATCH", f"/v9/projects/prj_portal/env/{variable_id}", {"value": value}).status == 200


def test_redeploy_of_prebuilt_output_warns(vercel: Vercel, serve: Serve) -> None:
    routes = {
        "GET /v13/deployments/dpl_1": respond_with(200, {"id": "dpl_1", "name": "portal", "prebuilt": True}),
        "GET /v9/projects/prj_1": respond_with(200, {"id": "prj_1", "targets": {"production": {"id": "dpl_1"}}}),
    }
    config = ConnectionConfig(serve(respond_by_route(routes)).url, {"project_id": "prj_1"}, {"token": "vercel-token"})
    # settle() resolves a call at plan time; its notes are (level, text) pairs.
    ((level, text),) = vercel.resolve_parameters(config, ActionCall("redeploy", {"deployment": "dpl_1"})).notes
    assert (level, "reuses its output" in text) == ("warning", True)


def test_variable_changed_after_build_is_restored_from_live_release(
    vercel: Vercel, access: ConnectionConfig, account: accounts.Vercel
) -> None:
    """The live release was built with 2 and the previous one with 1; the variable then changed twice."""
    set_variable(account, "wrong")
    set_variable(account, "worse")
    # settle() picks the source build at plan time; the warning note mentions the previous release.
    resolved = vercel.resolve_parameters(access, RESTORE_VARIABLE)
    assert resolved.parameters == {"deployment": LIVE}
    assert [level for level, _ in resolved.notes] == ["ok", "warning"]
    assert PREVIOUS in resolved.notes[1][1]


def test_variable_changed_by_live_release_is_restored_from_previous(vercel: Vercel, access: ConnectionConfig) -> None:
    # settle() returns the parameters that it fills in at plan time: none if the deployment is given.
    assert vercel.resolve_parameters(access, RESTORE_VARIABLE).parameters == {"deployment": PREVIOUS}
    explicit_call = ActionCall("roll_back_variable", {"variable": VARIABLE_NAME, "deployment": "dpl_9Gk4hVsJ"})
    assert vercel.resolve_parameters(access, explicit_call).parameters == {}


@pytest.mark.parametrize(
    ("name", "reason"),
    [
        ("MAIL_API_KEY", "cannot read or restore its value"),
        ("PUBLIC_API_URL", "all use the current value of PUBLIC_API_URL"),
    ],
)
def test_unrestorable_variable_is_reported_at_plan_time(
    vercel: Vercel,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    simulators: Simulators,
    name: str,
    reason: str,
) -> None:
    call = ActionCall("roll_back_variable", {"variable": name})
    assert reason in vercel.check_availability(access, call).reason
    assert vercel.apply(access, call, attempt_context).needs_operator
    assert simulators.journal("vercel") == []


def test_build_from_run_can_be_promoted_after_rollback(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    vercel.apply(access, ActionCall("rollback", {"deployment": PREVIOUS}), attempt_context)
    simulators.advance(30)
    # After a rollback, a redeploy that waits to go live cannot succeed, and the plan says so.
    assert (
        "will fail because auto-promotion has been off"
        in vercel.resolve_parameters(access, ActionCall("redeploy", {"deployment": LIVE})).notes[0][1]
    )
    # Building and then promoting works, but only within the same run.
    vercel.apply(access, REDEPLOY, attempt_context)
    simulators.advance(30)
    assert vercel.verify(access, REDEPLOY, attempt_context).status is VerificationStatus.SATISFIED
    assert vercel.observe(access, PROMOTE_BUILD, attempt_context).state is ObservedState.OTHER
    assert vercel.apply(access, PROMOTE_BUILD, replace(attempt_context, run="another run")).message.startswith(
        "No build from this run found"
    )
    vercel.apply(access, PROMOTE_BUILD, attempt_context)
    simulators.advance(30)
    assert vercel.verify(access, PROMOTE_BUILD, attempt_context).status is VerificationStatus.SATISFIED
    assert vercel.live(access).reference not in (LIVE, PREVIOUS)


def test_branch_build_is_not_promoted_automatically(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    build_call = ActionCall("build", {"branch": "hotfix/1"})
    commit = {"repository": "motion-mavericks/portal", "branch": "hotfix/1", "message": "Fix share links"}
    simulators.run_action("github", "branch", **commit)
    vercel.apply(access, build_call, attempt_context)
    simulators.advance(30)
    verification = vercel.verify(access, build_call, attempt_context)
    assert verification.status is VerificationStatus.SATISFIED
    assert "Fix share links" in verification.message
    assert vercel.live(access).reference == LIVE


def test_replaced_check_passes_once_merged_commit_is_live(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    # The check passes only while a newer deployment than LIVE serves production.
    check = ActionCall("replaced", {"deployment": LIVE})
    assert vercel.run_check(access, check).passed is False
    simulators.run_action(
        "github", "commit", repository="motion-mavericks/portal", branch="main", message="Fix share links"
    )
    assert vercel.run_check(access, check).passed is False  # still building
    simulators.advance(30)
    assert vercel.run_check(access, check).passed is True
    vercel.apply(access, ActionCall("rollback", {"deployment": PREVIOUS}), attempt_context)
    simulators.advance(30)
    assert vercel.run_check(access, check).passed is False


def test_hold_releases_disables_auto_assignment_after_promotion(
    vercel: Vercel,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    simulators: Simulators,
    account: accounts.Vercel,
) -> None:
    simulators.run_action("vercel", "configure", project="prj_portal", autoAssignCustomDomains=False)
    promote = ActionCall("promote", {"deployment": PREVIOUS})
    # The plan-time note (level, text) recommends the follow-up action.
    assert "hold_releases" in vercel.resolve_parameters(access, promote).notes[0][1]
    vercel.apply(access, promote, attempt_context)
    simulators.advance(30)
    vercel.apply(access, ActionCall("hold_releases", {}), attempt_context)
    assert account("GET", "/v9/projects/prj_portal").json()["autoAssignCustomDomains"] is False


def test_skew_protection_is_reported_and_can_be_cut_off(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    rollback, cut_off = (
        ActionCall("rollback", {"deployment": PREVIOUS}),
        ActionCall("drain_release", {"deployment": LIVE}),
    )
    # With skew protection off, the plan has no warning and there is nothing to cut off.
    assert [level for level, _ in vercel.resolve_parameters(access, rollback).notes] == ["ok"]
    assert vercel.observe(access, cut_off).state is ObservedState.DESIRED
    assert not vercel.resolve_parameters(access, cut_off).notes
    # Turn it on for 12 hours.
    simulators.run_action("vercel", "configure", project="prj_portal", skewProtectionMaxAge=43200)
    assert (
        f"Skew protection keeps active sessions on {LIVE} for up to 12 hours"
        in vercel.resolve_parameters(access, rollback).notes[0][1]
    )
    plan = vercel.resolve_parameters(access, cut_off)
    ((level, text),) = plan.notes
    assert (level, "restored deployment" in text) == ("warning", True)
    assert not [*plan.risks, *plan.refusals], "either would stop an automatic rollback"
    vercel.apply(access, cut_off, attempt_context)
    assert vercel.verify(access, cut_off, attempt_context).status is VerificationStatus.SATISFIED


def perform_next_action(action: NextAction, simulators: Simulators, account: accounts.Vercel) -> None:
    if action is NextAction.GIT_DEPLOY:
        simulators.run_action("vercel", "push", project="prj_portal", version="v9.0.0")
    elif action is NextAction.CLI_DEPLOY:
        # The CLI omits `autoAssignCustomDomains`, so the project's setting applies (vercel/vercel pull request 10110).
        body = {"deploymentId": PREVIOUS, "name": "portal", "target": "production"}
        assert account("POST", "/v13/deployments", body).status == 200
    else:
        variable = {"key": "ROTATED_KEY", "value": "new", "type": "sensitive", "target": ["production"]}
        assert not account("POST", "/v10/projects/prj_portal/env", variable).json()["failed"]


@pytest.mark.parametrize(
    ("action", "effect"),
    [
        (NextAction.GIT_DEPLOY, Effect.HELD),
        (NextAction.CLI_DEPLOY, Effect.HELD),
        (NextAction.SECRET_CHANGE, Effect.KEEPS),
    ],
)
def test_next_action_keeps_the_rollback_as_declared(
    vercel: Vercel,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    simulators: Simulators,
    account: accounts.Vercel,
    action: NextAction,
    effect: Effect,
) -> None:
    call = ActionCall("rollback", {"deployment": PREVIOUS})
    effects = {entry.action: entry.effect for entry in vercel.resolve_parameters(access, call).next_actions}
    assert set(effects) == set(NextAction)
    assert effects[action] is effect
    vercel.apply(access, call, attempt_context)
    simulators.advance(30)
    perform_next_action(action, simulators, account)
    simulators.advance(30)
    assert set(account.list_live_deployments()) == {PREVIOUS}


@pytest.mark.parametrize(("auto_promotes", "loses_response"), [(True, False), (False, False), (False, True)])
def test_undo_restores_auto_promotion(
    vercel: Vercel,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    simulators: Simulators,
    account: accounts.Vercel,
    auto_promotes: bool,
    loses_response: bool,
) -> None:
    simulators.run_action("vercel", "configure", project="prj_portal", autoAssignCustomDomains=auto_promotes)
    call = ActionCall("rollback", {"deployment": PREVIOUS})
    undo = vercel.inverse_of(call, vercel.observe(access, call))
    vercel.apply(access, call, attempt_context)
    simulators.advance(30)
    if loses_response:
        simulators.inject_fault("reset_after", slug="vercel")
        vercel.apply(access, undo, attempt_context)
        simulators.advance(30)
        assert vercel.observe(access, undo).is_partial
    vercel.apply(access, undo, attempt_context)
    simulators.advance(30)
    assert vercel.verify(access, undo, attempt_context).status is VerificationStatus.SATISFIED
    assert account("GET", "/v9/projects/prj_portal").json()["autoAssignCustomDomains"] is auto_promotes
