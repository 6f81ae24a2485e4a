"""Vercel on the simulator's default account: the Hobby plan, with the values of finished deployments hidden."""

import pytest

from apps.providers.registry import get_provider
from rollback_portal.sdk.contract import ActionCall, Availability, ConnectionConfig, OutcomeKind
from tests.adapters.support.raw import respond_by_route, respond_with
from tests.simulators.accounts import Vercel

LIVE, PREVIOUS, OLDER = "dpl_7Qm2xVtR", "dpl_4Hc9nWbK", "dpl_9Gk4hVsJ"
ENV_PATH = "/v9/projects/prj_portal/env"
SIGNING_KEY_PATH, API_URL_PATH = f"{ENV_PATH}/env_motionmavericks1", f"{ENV_PATH}/env_motionmavericks2"
NEW_VARIABLE = {"key": "NEW_ONE", "value": "canary", "type": "plain", "target": ["production"]}
PROJECT = {"targets": {"production": {"id": "dpl_1"}}}
EXTERNAL_BUILD = {"createdAt": 1_780_000_001_000, "env": ["A", "EXTERNAL"]}
CHECK = ActionCall("variables_unchanged", {})
RESTORE = ActionCall("roll_back_variable", {"variable": "SHARE_SIGNING_KEY_ID"})
ROLLBACK = ActionCall("rollback", {"deployment": PREVIOUS})


@pytest.fixture
def simulators(default_simulators):
    return default_simulators


@pytest.fixture
def vercel():
    return get_provider("vercel")


@pytest.fixture
def access(connect):
    return connect("vercel")


@pytest.fixture
def account(simulators):
    return Vercel(simulators)


def test_connection_is_healthy_and_reports_each_action_once(vercel, access):
    findings = vercel.check_connection(access)
    assert {finding.level for finding in findings} == {"ok"}
    statuses = [item for finding in findings for item in finding.availability.items()]
    assert sorted(name for name, _ in statuses) == sorted(action.name for action in vercel.actions)
    assert {name: status for name, status in statuses if status != "available"} == {
        "roll_back_variable": "unavailable",
        "continue_rolling_release": "unavailable",
        "finish_rolling_release": "unavailable",
        "pause": "unknown",
        "unpause": "unknown",
    }


@pytest.mark.parametrize(("path", "action"), [("/env", "roll_back_variable"), ("routes", "maintenance_on")])
@pytest.mark.parametrize(("status", "expected"), [(403, "unavailable"), (503, "unknown")])
@pytest.mark.usefixtures("no_retry_backoff")
def test_only_a_refusal_makes_an_action_unavailable(vercel, access, simulators, path, action, status, expected):
    simulators.inject_fault("status", slug="vercel", path=path, reads=True, status=status, times=9)
    findings = vercel.check_connection(access)
    assert [finding.availability[action] for finding in findings if action in finding.availability] == [expected]


@pytest.mark.parametrize(
    ("options", "call", "is_available"),
    [
        ({}, ROLLBACK, True),
        ({}, ActionCall("rollback", {"deployment": OLDER}), False),
        ({}, ActionCall("promote", {"deployment": OLDER}), True),
        ({"plan": "pro"}, ActionCall("rollback", {"deployment": OLDER}), True),
        ({"rights": "read"}, ROLLBACK, False),
        ({}, RESTORE, False),
        ({"tells_deployment_env": True}, RESTORE, True),
        ({"tells_deployment_env": True}, ActionCall("roll_back_variable", {"variable": "MAIL_API_KEY"}), False),
    ],
)
def test_availability_predicts_the_outcome(vercel, access, simulators, attempt_context, options, call, is_available):
    simulators.update_settings("vercel", **options)
    assert vercel.check_availability(access, call).status == ("available" if is_available else "unavailable")
    resolved_call = ActionCall(call.action, {**call.parameters, **vercel.resolve_parameters(access, call).parameters})
    outcome = vercel.apply(access, resolved_call, attempt_context)
    assert outcome.kind is (OutcomeKind.SUCCEEDED if is_available else OutcomeKind.REJECTED)


def test_deployment_that_served_before_a_promotion_is_not_ruled_out(vercel, access, simulators, attempt_context):
    vercel.apply(access, ROLLBACK, attempt_context)
    simulators.advance(30)
    fix = simulators.run_action("vercel", "push", project="prj_portal", version="v2.31.1")
    vercel.apply(access, ActionCall("promote", {"deployment": fix["deployment"]}), attempt_context)
    simulators.advance(30)
    assert vercel.check_availability(access, ROLLBACK).status is not Availability.UNAVAILABLE
    assert vercel.apply(access, ROLLBACK, attempt_context).kind is OutcomeKind.SUCCEEDED


@pytest.mark.parametrize("lifts_pin", [False, True])
@pytest.mark.parametrize(("target", "is_available"), [(OLDER, False), (LIVE, True)])
def test_only_the_replaced_deployment_is_available_after_a_rollback(
    vercel, access, simulators, attempt_context, target, is_available, lifts_pin
):
    vercel.apply(access, ROLLBACK, attempt_context)
    simulators.advance(30)
    if lifts_pin:
        vercel.apply(access, ActionCall("promote", {"deployment": PREVIOUS}), attempt_context)
        simulators.advance(30)
    call = ActionCall("rollback", {"deployment": target})
    assert vercel.check_availability(access, call).status == ("available" if is_available else "unavailable")
    outcome = vercel.apply(access, call, attempt_context)
    assert outcome.kind is (OutcomeKind.SUCCEEDED if is_available else OutcomeKind.REJECTED)


def test_manual_restore_names_the_variable_and_links_to_the_settings(vercel, access):
    procedure = vercel.get_manual_procedure(access, RESTORE)
    assert "SHARE_SIGNING_KEY_ID" in procedure.instructions[0]
    assert procedure.url.endswith("settings/environment-variables")


def test_manual_restore_of_an_absent_variable_warns(vercel, access):
    assert [level for level, _ in vercel.resolve_parameters(access, RESTORE).notes] == ["ok"]
    misspelt = ActionCall("roll_back_variable", {"variable": "SHARE_KEY"})
    assert [level for level, _ in vercel.resolve_parameters(access, misspelt).notes] == ["warning"]


def test_only_a_manual_build_makes_its_promotion_manual(vercel):
    promotion = ActionCall("promote_build", {})
    assert vercel.adapt_to_manual_step(promotion, ActionCall("redeploy", {"deployment": LIVE})) is None
    assert vercel.adapt_to_manual_step(promotion, RESTORE) == promotion


@pytest.mark.parametrize("call", [ROLLBACK, ActionCall("switch_alias", {"alias": "a.example", "deployment": PREVIOUS})])
def test_plan_names_the_variables_that_differ_from_the_target(vercel, access, account, call):
    account("POST", ENV_PATH, NEW_VARIABLE)
    account("DELETE", API_URL_PATH)
    [(_, text)] = vercel.resolve_parameters(access, call).notes
    assert "NEW_ONE (added), PUBLIC_API_URL (deleted) and SHARE_SIGNING_KEY_ID (changed)" in text
    assert "only until the next build" in text


def test_unreadable_variables_do_not_block_a_rollback(vercel, access, simulators):
    simulators.inject_fault("status", slug="vercel", path="/env", reads=True, status=403, times=9)
    resolved = vercel.resolve_parameters(access, ROLLBACK)
    assert not resolved.refusals
    assert "unknown" in resolved.notes[0][1]


@pytest.mark.parametrize(
    ("change", "name", "expected"),
    [
        (("POST", ENV_PATH, NEW_VARIABLE), "NEW_ONE", False),
        (("DELETE", SIGNING_KEY_PATH), "SHARE_SIGNING_KEY_ID", False),
        (("PATCH", SIGNING_KEY_PATH, {"value": "canary"}), "SHARE_SIGNING_KEY_ID", None),
    ],
)
def test_check_passes_only_after_a_change_is_built(
    vercel, access, account, simulators, attempt_context, change, name, expected
):
    assert vercel.run_check(access, CHECK).passed is True
    account(*change)
    result = vercel.run_check(access, CHECK)
    assert result.passed is expected
    assert name in result.message
    assert "canary" not in repr(result)
    assert vercel.run_check(access, ActionCall(CHECK.action, {"ignore": [name]})).passed is True

    vercel.apply(access, ActionCall("redeploy", {"deployment": LIVE}), attempt_context)
    simulators.advance(30)
    assert vercel.run_check(access, CHECK).passed is True


@pytest.mark.parametrize("compared_with", ["project", "live"])
@pytest.mark.parametrize(("deployment", "expected"), [(PREVIOUS, "unavailable"), (LIVE, "available")])
def test_check_that_needs_a_hidden_value_is_unavailable(vercel, access, deployment, expected, compared_with):
    call = ActionCall(CHECK.action, {"deployment": deployment, "compared_with": compared_with})
    assert vercel.check_availability(access, call).status == expected


@pytest.mark.parametrize(
    ("deployment", "expected"),
    [
        ({"createdAt": 1_780_000_001_000, "env": ["A", "SHARED", "VERCEL", "NEXT_PUBLIC_VERCEL_URL"]}, True),
        ({"createdAt": 1_780_000_001_000, "env": []}, None),
        ({"createdAt": 1_780_000_001_000}, None),
        ({"env": ["A", "SHARED"]}, None),
    ],
)
def test_check_needs_the_names_and_the_build_time(vercel, serve, deployment, expected):
    access = build_access(serve_variables(serve, deployment, {"SHARED": "2"}))
    call = ActionCall(CHECK.action, {"deployment": "dpl_1", "ignore": ["SHARED"]})
    assert vercel.run_check(access, call).passed is expected


@pytest.mark.parametrize("shared_values", [{}, {"EXTERNAL": "2"}], ids=["vercel.json", "shared"])
def test_variable_from_outside_the_project_is_checked_manually(vercel, serve, shared_values):
    access = build_access(serve_variables(serve, EXTERNAL_BUILD, shared_values))
    assert not vercel.run_check(access, CHECK).passed
    result = vercel.check_availability(access, CHECK)
    assert result.status is Availability.UNAVAILABLE
    assert "EXTERNAL" in result.reason
    assert "after the live deployment was built" in vercel.get_manual_procedure(access, CHECK).instructions[1]

    ignoring_call = ActionCall(CHECK.action, {"ignore": ["EXTERNAL"]})
    assert vercel.check_availability(access, ignoring_call).status is Availability.UNKNOWN
    assert vercel.run_check(access, ignoring_call).passed is True


def test_edit_that_a_rebuild_can_clear_keeps_the_check_automatic(vercel, access, account):
    account("PATCH", SIGNING_KEY_PATH, {"value": "canary"})
    assert vercel.check_availability(access, CHECK).status is Availability.UNKNOWN


def test_rollback_plan_reads_no_values(vercel, serve):
    server = serve_variables(serve, EXTERNAL_BUILD, {})
    [(_, text)] = vercel.resolve_parameters(build_access(server), ActionCall("rollback", {"deployment": "dpl_1"})).notes
    assert "can look deleted" in text
    assert len(server.requests) == 3  # the project, its variables and the deployment


@pytest.mark.parametrize(("permissions", "expected"), [([], "unavailable"), (["FullProductionDeployment"], "unknown")])
def test_team_permission_can_extend_a_read_only_role(vercel, serve, permissions, expected):
    team = {"membership": {"role": "VIEWER", "teamPermissions": permissions}}
    routes = {"GET /v9/projects/prj_1": respond_with(200, PROJECT), "GET /v2/teams/team_1": respond_with(200, team)}
    assert vercel.check_availability(build_access(serve(respond_by_route(routes))), ROLLBACK).status == expected


def serve_variables(serve, deployment, shared_values):
    variable = {"id": "e1", "key": "A", "type": "plain", "target": "production", "updatedAt": 1_780_000_000_000}
    routes = {
        "GET /v9/projects/prj_1": respond_with(200, PROJECT),
        "GET /v10/projects/prj_1/env": respond_with(200, {"envs": [variable]}),
        "GET /v3/env/pull/prj_1/production": respond_with(200, {"env": {"A": "1", **shared_values}}),
        "GET /v13/deployments/dpl_1": respond_with(200, deployment),
    }
    return serve(respond_by_route(routes))


def build_access(server):
    return ConnectionConfig(server.url, {"project_id": "prj_1", "team_id": "team_1"}, {"token": "vercel-token"})
