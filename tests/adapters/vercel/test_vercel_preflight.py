"""Read-only Vercel preflight: permissions, token expiry, plan, variables and routing rules."""

import time
from dataclasses import replace

import pytest

from apps.providers.registry import get_provider
from rollback_portal.adapters.vercel import preflight
from rollback_portal.adapters.vercel.availability import Membership, fetch_membership
from rollback_portal.adapters.vercel.deployments import list_ready_deployments
from rollback_portal.sdk.contract import ConnectionConfig, Finding
from rollback_portal.simulators import Simulators
from tests.adapters.conftest import Connect, Serve
from tests.adapters.support.raw import respond_by_route, respond_with
from tests.simulators.accounts import Vercel


@pytest.fixture
def access(connect: Connect) -> ConnectionConfig:
    """Connection config for the simulator."""
    return connect("vercel")


def get_findings(access: ConnectionConfig, code: str) -> list[Finding]:
    """Return the preflight findings with this code."""
    return [finding for finding in get_provider("vercel").check_connection(access) if finding.code == code]


def test_all_checks_pass_in_initial_state(access: ConnectionConfig) -> None:
    findings = get_provider("vercel").check_connection(access)
    assert {finding.level for finding in findings} == {"ok"}
    codes = {"project", "rights", "expiry", "live", "deployments", "plan", "variables", "routes"}
    assert {finding.code for finding in findings} == codes


@pytest.mark.parametrize(
    ("days", "level", "text"),
    [
        (90, "ok", "valid until"),
        (3, "warning", "in 3 days"),
        (0, "ok", "does not expire"),
        (None, "ok", "did not return the token's expiry date"),
    ],
)
def test_token_expiry_is_reported_when_available(
    days: int | None, level: str, text: str, access: ConnectionConfig, simulators: Simulators
) -> None:
    # `days` is the token's remaining lifetime: 0 means no expiry, and None that Vercel does not say.
    simulators.update_settings("vercel", token_days=days)
    (finding,) = get_findings(access, "expiry")
    assert finding.level == level
    assert text in finding.message


@pytest.mark.parametrize(
    ("rights", "level", "text"),
    [
        ("full", "ok", "has all required permissions"),
        ("read", "error", "is read-only"),
        ("deploy", "warning", "change environment"),
    ],
)
def test_missing_project_permissions_are_reported(
    rights: str, level: str, text: str, access: ConnectionConfig, simulators: Simulators
) -> None:
    simulators.update_settings("vercel", rights=rights)
    (finding,) = get_findings(access, "rights")
    assert (finding.level, text in finding.message) == (level, True), finding.message


def test_permissions_fall_back_to_team_role(access: ConnectionConfig, simulators: Simulators) -> None:
    levels = {}
    for rights in ("full", "deploy", "read"):
        simulators.update_settings("vercel", rights=rights)
        # The empty project has no permission details, so the check has to use the team role.
        levels[rights] = [
            finding.level for finding in preflight._check_permissions(access, {}, fetch_membership(access))
        ]
    assert levels == {"full": ["ok"], "deploy": ["ok", "warning"], "read": ["error"]}
    assert "personal account" in preflight._check_permissions(replace(access, settings={}), {}, Membership())[0].message


def test_warns_before_last_rollback_candidate_expires(serve: Serve) -> None:
    expires_ms = (time.time() + 3 * 86_400) * 1000
    rows = [{"uid": "dpl_2", "state": "READY", "created": 2}, {"uid": "dpl_1", "state": "READY", "created": 1}]
    deployments = [
        *({**rows[0], "uid": f"dpl_{number}", "isRollbackCandidate": False} for number in (4, 3, 2)),
        {**rows[1], "isRollbackCandidate": True, "expiration": expires_ms},
    ]
    access = ConnectionConfig(
        serve(respond_with(200, {"deployments": deployments})).url, {"project_id": "prj_1"}, {"token": "vercel-token"}
    )
    # dpl_2 is live; dpl_1, the only rollback target, expires in three days.
    findings = preflight._check_rollback_targets(access, "dpl_2")
    assert [finding.level for finding in findings] == ["ok", "warning"]
    assert "1 earlier deployment" in findings[0].message
    assert findings[1].message.startswith("The latest rollback target, dpl_1, will be deleted on ")


@pytest.mark.parametrize(("retention", "kept_count"), [({"deploymentsToKeep": 5}, 5), ({}, 3), (None, 3)])
def test_deployments_that_vercel_keeps_have_no_deletion_date(serve: Serve, retention, kept_count) -> None:
    now_ms = int(time.time() * 1000)
    rows = [{"uid": f"dpl_{age}", "state": "READY", "created": now_ms - age, "expiration": now_ms} for age in range(7)]
    routes = {"GET /v7/deployments": respond_with(200, {"deployments": rows})}
    if retention is not None:  # otherwise the project cannot be read
        routes["GET /v9/projects/prj_1"] = respond_with(200, {"deploymentExpiration": retention})
    access = ConnectionConfig(serve(respond_by_route(routes)).url, {"project_id": "prj_1"}, {"token": "vercel-token"})
    are_kept = [deployment.expires_at is None for deployment in list_ready_deployments(access).deployments]
    assert are_kept == [True] * kept_count + [False] * (7 - kept_count)


def test_hobby_plan_limits_are_reported(access: ConnectionConfig, simulators: Simulators) -> None:
    simulators.update_settings("vercel", plan="hobby")
    (finding,) = get_findings(access, "plan")
    assert (finding.level, "only roll back to the previous deployment" in finding.message) == ("ok", True)


def test_unrestorable_variables_are_counted(access: ConnectionConfig, simulators: Simulators) -> None:
    (finding,) = get_findings(access, "variables")
    assert "1 of 3 environment variables" in finding.message
    simulators.inject_fault("status", slug="vercel", path="/env", reads=True, status=403, times=9)
    (finding,) = get_findings(access, "variables")
    assert (finding.level, "cannot be detected or restored" in finding.message) == ("warning", True)


def test_maintenance_pause_and_draft_rules_are_reported(access: ConnectionConfig, simulators: Simulators) -> None:
    rule = {"name": "Maintenance (rollback portal)", "route": {"src": "^/.*$", "dest": "/away", "status": 307}}
    simulators.run_action("vercel", "add_rule", project="prj_portal", rule={**rule, "name": "Other"}, draft=True)
    assert "unpublished routing changes" in get_findings(access, "routes")[0].message
    simulators.run_action("vercel", "add_rule", project="prj_portal", rule=rule)
    assert "redirected to /away" in get_findings(access, "routes")[0].message
    simulators.run_action("vercel", "pause", project="prj_portal")
    assert "paused" in get_findings(access, "live")[0].message


def test_unreadable_routing_rules_warn(access: ConnectionConfig, simulators: Simulators) -> None:
    simulators.inject_fault("status", slug="vercel", path="routes", reads=True, status=402, times=9)
    (finding,) = get_findings(access, "routes")
    assert (finding.level, "Maintenance mode is unavailable" in finding.message) == ("warning", True)


def test_disabled_auto_assignment_without_rollback_warns(access: ConnectionConfig, simulators: Simulators) -> None:
    Vercel(simulators)("PATCH", "/v9/projects/prj_portal", {"autoAssignCustomDomains": False})
    assert [finding.level for finding in get_findings(access, "pinned")] == ["warning"]


def test_invalid_team_id_does_not_abort_preflight(serve: Serve) -> None:
    server = serve(respond_by_route({"GET /v9/projects/prj_1": respond_with(200, {"id": "prj_1", "name": "portal"})}))
    access = ConnectionConfig(server.url, {"project_id": "prj_1", "team_id": "acme / team"}, {"token": "vercel-token"})
    assert get_findings(access, "rights")[0].level == "ok"
    assert {finding.level for finding in get_provider("vercel").check_connection(access)} == {"ok", "warning"}
