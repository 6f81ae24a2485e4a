"""Vercel: switching a single alias, redeploying, and promoting to remove a pin."""

from dataclasses import replace
from typing import Any

import pytest

from apps.providers.registry import get_provider
from rollback_portal.adapters.vercel.provider import Vercel
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    ObservedState,
    OutcomeKind,
    VerificationStatus,
)
from rollback_portal.simulators import Simulators
from tests.adapters.conftest import Connect, Serve
from tests.adapters.support.raw import respond_by_route, respond_with

LIVE, PREVIOUS, OLDER = "dpl_7Qm2xVtR", "dpl_4Hc9nWbK", "dpl_9Gk4hVsJ"
ALIAS = "share.motion-mavericks.example"
SWITCH = ActionCall("switch_alias", {"alias": ALIAS, "deployment": PREVIOUS})
REDEPLOY = ActionCall("redeploy", {"deployment": LIVE})
STUB_ACCESS = ConnectionConfig("", {"project_id": "prj_1"}, {"token": "vercel-token"})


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


def test_inverse_restores_switched_alias(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    baseline = vercel.observe(access, SWITCH)
    outcome = vercel.apply(access, SWITCH, attempt_context)
    assert (outcome.kind, outcome.evidence["was"]) == (OutcomeKind.SUCCEEDED, LIVE)
    assert vercel.verify(access, SWITCH, attempt_context).status is VerificationStatus.SATISFIED
    inverse = vercel.inverse_of(SWITCH, baseline)
    assert inverse == ActionCall("switch_alias", {"alias": ALIAS, "deployment": LIVE})
    assert vercel.apply(access, inverse, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert vercel.live(access).reference == LIVE


def test_switching_alias_leaves_others_and_does_not_pin(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    vercel.apply(access, SWITCH, attempt_context)
    aliases = vercel.live(access).addresses
    assert {name for name, deployment in aliases.items() if deployment == PREVIOUS} == {ALIAS}
    assert vercel.pinned(access) is None
    # Without a pin, the next production deployment takes the alias over.
    pushed = simulators.run_action("vercel", "push", project="prj_portal", version="v2.31.1")
    assert vercel.observe(access, SWITCH).identity == {"serves": pushed["deployment"]}
    assert any("takes over the domain" in line for line in vercel.list_lasting_effects(SWITCH))


def test_new_alias_has_no_inverse(vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext) -> None:
    call = ActionCall("switch_alias", {"alias": "blue.motion-mavericks.example", "deployment": PREVIOUS})
    baseline = vercel.observe(access, call)
    assert (baseline.state, dict(baseline.identity)) == (ObservedState.OTHER, {"serves": "none"})
    assert vercel.inverse_of(call, baseline) is None
    assert vercel.apply(access, call, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert vercel.observe(access, call).state is ObservedState.DESIRED


def test_already_assigned_alias_is_resolved_by_observing(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext
) -> None:
    call = ActionCall("switch_alias", {"alias": ALIAS, "deployment": LIVE})
    assert vercel.apply(access, call, attempt_context).kind is OutcomeKind.AMBIGUOUS
    assert vercel.observe(access, call).state is ObservedState.DESIRED


@pytest.mark.parametrize(
    ("code", "status", "advice"),
    [
        ("cert_missing", 400, "Issue one"),
        ("cert_expired", 400, "Issue a new one"),
        ("alias_in_use", 403, "assigned to another project"),
        ("deployment_not_ready", 400, "Wait for the deployment to finish building"),
        ("gone", 410, "Choose another deployment"),
    ],
)
def test_alias_errors_include_advice(
    code: str, status: int, advice: str, vercel: Vercel, serve: Serve, attempt_context: AttemptContext
) -> None:
    body = {"error": {"code": code, "message": "No."}}
    server = serve(respond_by_route({f"POST /v2/deployments/{PREVIOUS}/aliases": respond_with(status, body)}))
    outcome = vercel.apply(replace(STUB_ACCESS, base_url=server.url), SWITCH, attempt_context)
    assert outcome.kind is OutcomeKind.REJECTED
    assert advice in outcome.message
    assert "Nothing was changed" in outcome.message


def test_redirect_alias_is_not_treated_as_deployment(vercel: Vercel, serve: Serve) -> None:
    body = {"uid": "als_1", "alias": ALIAS, "deploymentId": None, "redirect": "other.example"}
    server = serve(respond_by_route({f"GET /v4/aliases/{ALIAS}": respond_with(200, body)}))
    observation = vercel.observe(replace(STUB_ACCESS, base_url=server.url), SWITCH)
    assert (observation.state, observation.identity["serves"]) == (ObservedState.OTHER, "redirect other.example")
    assert vercel.inverse_of(SWITCH, observation) is None


@pytest.mark.parametrize("alias", ["../x", "a b.example", "a.example/x", "a.example?b", ".."])
def test_invalid_hostname_is_not_sent(
    alias: str, vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    outcome = vercel.apply(
        access, ActionCall("switch_alias", {"alias": alias, "deployment": PREVIOUS}), attempt_context
    )
    assert outcome.kind is OutcomeKind.REJECTED
    assert simulators.journal("vercel") == []


def test_redeploy_completes_only_when_live(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    outcome = vercel.apply(access, REDEPLOY, attempt_context)
    assert outcome.kind is OutcomeKind.SUCCEEDED
    deployment_id = outcome.evidence["deployment"]
    assert vercel.observe(access, REDEPLOY, attempt_context).state is ObservedState.DESIRED
    assert vercel.verify(access, REDEPLOY, attempt_context).status is VerificationStatus.NOT_YET
    simulators.advance(30)
    assert vercel.verify(access, REDEPLOY, attempt_context).status is VerificationStatus.SATISFIED
    assert vercel.live(access).reference == deployment_id


def test_build_with_another_steps_marker_is_ignored(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext
) -> None:
    # Each step tags its build with a marker; this build carries a different one.
    vercel.apply(access, REDEPLOY, replace(attempt_context, marker="rp-marker-2"))
    assert vercel.observe(access, REDEPLOY, attempt_context).state is ObservedState.OTHER


def test_redeploy_while_pinned_fails_and_advises_promotion(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    # A rollback pins production, so later builds do not go live.
    vercel.apply(access, ActionCall("rollback", {"deployment": PREVIOUS}), attempt_context)
    simulators.advance(30)
    vercel.apply(access, REDEPLOY, attempt_context)
    simulators.advance(30)
    verification = vercel.verify(access, REDEPLOY, attempt_context)
    assert verification.status is VerificationStatus.VIOLATED
    assert "Promote the build" in verification.message


def test_failed_build_is_reported_and_production_unchanged(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    deployment_id = vercel.apply(access, REDEPLOY, attempt_context).evidence["deployment"]
    simulators.run_action("vercel", "fail_build", deployment=deployment_id)
    verification = vercel.verify(access, REDEPLOY, attempt_context)
    assert verification.status is VerificationStatus.VIOLATED
    assert "Production was not changed" in verification.message
    assert vercel.live(access).reference == LIVE


@pytest.mark.parametrize(
    "failure_fields",
    [
        {"aliasError": {"code": "cert_missing", "message": "No certificate"}},
        {"checks": {"deploymentAlias": {"state": "failed"}}},
    ],
)
def test_alias_assignment_failure_is_reported(
    failure_fields: dict[str, Any], vercel: Vercel, serve: Serve, attempt_context: AttemptContext
) -> None:
    deployment = {
        "uid": "dpl_new",
        "readyState": "READY",
        "meta": {"rollbackPortalStep": attempt_context.marker},
        **failure_fields,
    }
    source = {"id": LIVE, "name": "portal", "project": {"id": "prj_1", "name": "portal"}}
    routes = {
        f"GET /v13/deployments/{LIVE}": respond_with(200, source),
        "GET /v6/deployments": respond_with(200, {"deployments": [deployment]}),
        "GET /v9/projects/prj_1": respond_with(200, {"id": "prj_1", "targets": {"production": {"id": LIVE}}}),
    }
    verification = vercel.verify(
        replace(STUB_ACCESS, base_url=serve(respond_by_route(routes)).url), REDEPLOY, attempt_context
    )
    assert verification.status is VerificationStatus.VIOLATED
    assert "were not assigned" in verification.message


def test_redeploy_rejects_deployment_of_another_project(
    vercel: Vercel, serve: Serve, attempt_context: AttemptContext
) -> None:
    body: dict[str, Any] = {"id": LIVE, "name": "other", "project": {"id": "prj_2", "name": "other"}}
    server = serve(respond_by_route({f"GET /v13/deployments/{LIVE}": respond_with(200, body)}))
    outcome = vercel.apply(replace(STUB_ACCESS, base_url=server.url), REDEPLOY, attempt_context)
    assert outcome.kind is OutcomeKind.REJECTED
    assert "another project" in outcome.message
    assert [request.method for request in server.requests] == ["GET"]


def test_plan_limit_error_is_quoted(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.inject_fault(
        "status", slug="vercel", status=402, body='{"error": {"message": "Limit of builds reached"}}'
    )
    outcome = vercel.apply(access, REDEPLOY, attempt_context)
    assert (outcome.kind, outcome.status) == (OutcomeKind.REJECTED, 402)
    assert "plan does not allow" in outcome.message
    assert "Limit of builds reached" in outcome.message


@pytest.mark.parametrize("status", ["failed", "skipped", "pending"])
def test_unsuccessful_promotion_keeps_pin(status: str, vercel: Vercel, serve: Serve) -> None:
    job = {"type": "promote", "jobStatus": status, "toDeploymentId": LIVE, "requestedAt": 1_772_330_400_000}
    description = {"description": "INC-1", "createdAt": 1_772_330_300_000}
    body = {"targets": {"production": {"id": OLDER}}, "lastAliasRequest": job, "rollbackDescription": description}
    config = replace(
        STUB_ACCESS, base_url=serve(respond_by_route({"GET /v9/projects/prj_1": respond_with(200, body)})).url
    )
    pinned = vercel.pinned(config)
    assert pinned is not None
    assert (pinned.reference, pinned.reason) == (OLDER, "INC-1")
    assert vercel.observe(config, ActionCall("promote", {"deployment": OLDER})).state is ObservedState.OTHER


def test_promoting_live_deployment_removes_pin(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    vercel.apply(access, ActionCall("rollback", {"deployment": OLDER}), attempt_context)
    simulators.advance(30)
    unpin = ActionCall("promote", {"deployment": OLDER})
    observation = vercel.observe(access, unpin)
    assert (observation.state, dict(observation.identity)) == (ObservedState.OTHER, {"live": OLDER, "pinned": OLDER})
    assert vercel.apply(access, unpin, attempt_context).kind is OutcomeKind.SUCCEEDED
    simulators.advance(30)
    assert vercel.observe(access, unpin).state is ObservedState.DESIRED
    assert vercel.pinned(access) is None
    # Auto-promotion is on again, so the next push goes live.
    pushed = simulators.run_action("vercel", "push", project="prj_portal", version="v2.31.1")
    assert vercel.live(access).reference == pushed["deployment"]


def test_pin_is_inferred_from_rollback_description_without_job(vercel: Vercel, serve: Serve) -> None:
    project = {
        "id": "prj_1",
        "targets": {"production": {"id": OLDER}},
        "rollbackDescription": {"description": "INC-1", "createdAt": 1755090100000},
    }
    server = serve(respond_by_route({"GET /v9/projects/prj_1": respond_with(200, project)}))
    pinned = vercel.pinned(replace(STUB_ACCESS, base_url=server.url))
    assert pinned is not None
    assert (pinned.reference, pinned.reason) == (OLDER, "INC-1")
