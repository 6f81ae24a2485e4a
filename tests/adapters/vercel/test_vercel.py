"""Vercel adapter: asynchronous rollbacks, ambiguous conflicts and live detection from sparse responses."""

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
    ProviderError,
    VerificationStatus,
)
from rollback_portal.simulators import Simulators
from tests.adapters.conftest import Connect, Serve
from tests.adapters.support.raw import respond_by_route, respond_in_sequence, respond_with

LIVE, TARGET = "dpl_7Qm2xVtR", "dpl_9Gk4hVsJ"
ROLLBACK = ActionCall("rollback", {"deployment": TARGET})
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


def test_rollback_sends_one_post_with_reason_and_team(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators, log: list[str]
) -> None:
    long_reason_attempt = replace(attempt_context, reason="Because of INC-1. " + "x" * 400)
    assert vercel.apply(access, ROLLBACK, long_reason_attempt).kind is OutcomeKind.SUCCEEDED
    # "→" marks an outgoing request in the step log.
    changes = [line for line in log if line.startswith("→")]
    # The reason is truncated to 250 characters: 18 of text and 232 of padding.
    assert changes == [
        f"→ POST /vercel/v1/projects/prj_portal/rollback/{TARGET}?description=Because%20of%20INC-1.%20"
        + "x" * 232
        + "&teamId=team_motion"
    ]
    assert len(simulators.journal("vercel")) == 1


def test_accepted_rollback_is_pending_until_aliases_move(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    baseline = vercel.observe(access, ROLLBACK)
    vercel.apply(access, ROLLBACK, attempt_context)
    observation = vercel.observe(access, ROLLBACK)
    assert (observation.state, observation.in_progress) == (ObservedState.OTHER, True)
    assert observation.identity != baseline.identity, "a job in progress must not look like “not applied”"
    assert vercel.verify(access, ROLLBACK, attempt_context).status is VerificationStatus.NOT_YET
    simulators.advance(30)
    verification = vercel.verify(access, ROLLBACK, attempt_context)
    assert verification.status is VerificationStatus.SATISFIED
    # Each reading is (status, text), one per alias.
    assert {mark for mark, _ in verification.readings} == {"done"}
    assert len(verification.readings) == len(simulators.account("vercel")["objects"]["aliases"])
    assert vercel.observe(access, ROLLBACK).identity == {"live": TARGET}


def test_job_for_another_deployment_is_drift(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext
) -> None:
    baseline = vercel.observe(access, ROLLBACK)
    vercel.apply(access, ActionCall("rollback", {"deployment": "dpl_5Bn1mXcD"}), attempt_context)
    observation = vercel.observe(access, ROLLBACK)
    assert (observation.state, observation.in_progress) == (ObservedState.OTHER, False)
    assert observation.identity != baseline.identity


def test_manual_production_change_is_drift(vercel: Vercel, access: ConnectionConfig, simulators: Simulators) -> None:
    baseline = vercel.observe(access, ROLLBACK)
    simulators.run_action("vercel", "move", project="prj_portal", deployment="dpl_5Bn1mXcD")
    assert vercel.observe(access, ROLLBACK).identity == {"live": "dpl_5Bn1mXcD"} != baseline.identity


@pytest.mark.parametrize("repeat", ["conflict", "skipped"])
def test_rollback_to_live_deployment_is_resolved_by_observing(
    repeat: str, vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    # How Vercel responds to a rollback to the live deployment: with a conflict, or by skipping the job.
    simulators.update_settings("vercel", repeat=repeat)
    vercel.apply(access, ROLLBACK, attempt_context)
    simulators.advance(30)
    outcome = vercel.apply(access, ROLLBACK, attempt_context)
    assert outcome.kind is (OutcomeKind.AMBIGUOUS if repeat == "conflict" else OutcomeKind.SUCCEEDED)
    simulators.advance(30)
    assert vercel.observe(access, ROLLBACK).state is ObservedState.DESIRED
    assert vercel.verify(access, ROLLBACK, attempt_context).status is VerificationStatus.SATISFIED


def test_failed_job_names_aliases_that_did_not_move(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    name = next(iter(simulators.account("vercel")["objects"]["aliases"]))
    simulators.update_settings("vercel", failing_aliases=[name])
    vercel.apply(access, ROLLBACK, attempt_context)
    simulators.advance(30)
    verification = vercel.verify(access, ROLLBACK, attempt_context)
    assert verification.status is VerificationStatus.VIOLATED
    assert name in verification.message
    assert ("failed", f"{name} → {LIVE}") in verification.readings
    assert vercel.observe(access, ROLLBACK).identity["live"].startswith("mixed: ")


def test_unfinished_job_stays_pending(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.update_settings("vercel", job_ends=False)
    vercel.apply(access, ROLLBACK, attempt_context)
    assert vercel.verify(access, ROLLBACK, attempt_context).status is VerificationStatus.NOT_YET


def test_hobby_plan_limit_is_reported_in_outcome(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.update_settings("vercel", plan="hobby")
    outcome = vercel.apply(access, ActionCall("rollback", {"deployment": "dpl_2Fj6yKpS"}), attempt_context)
    assert outcome.kind is OutcomeKind.REJECTED
    assert "plan" in outcome.message
    assert "Nothing was changed" in outcome.message


def test_rollback_to_deleted_deployment_is_rejected(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.run_action("vercel", "remove", deployment=TARGET)
    assert vercel.apply(access, ROLLBACK, attempt_context).kind is OutcomeKind.REJECTED


def test_read_only_token_is_rejected(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.update_settings("vercel", rights="read")
    outcome = vercel.apply(access, ROLLBACK, attempt_context)
    assert outcome.kind is OutcomeKind.REJECTED
    assert "permissions" in outcome.message


def test_rollback_pins_production_and_promotion_unpins_it(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    assert vercel.pinned(access) is None
    baseline = vercel.observe(access, ROLLBACK)
    vercel.apply(access, ROLLBACK, attempt_context)
    simulators.advance(30)
    pinned = vercel.pinned(access)
    assert pinned is not None
    assert (pinned.reference, pinned.reason) == (TARGET, attempt_context.reason)
    assert "pinned" in {finding.code for finding in vercel.check_connection(access) if finding.level == "warning"}
    undo = vercel.inverse_of(ROLLBACK, baseline)
    assert undo == ActionCall("promote", {"deployment": LIVE})
    assert vercel.apply(access, undo, attempt_context).kind is OutcomeKind.SUCCEEDED
    simulators.advance(30)
    assert vercel.pinned(access) is None
    assert vercel.live(access).reference == LIVE


def test_rollback_during_rolling_release_completes_when_release_ends(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.run_action("vercel", "move", project="prj_portal", deployment=TARGET)
    simulators.update_settings("vercel", rolling_release={"deployment": LIVE, "percent": 50})
    observation = vercel.observe(access, ROLLBACK)
    assert (observation.state, observation.identity) == (ObservedState.OTHER, {"live": LIVE}), (
        "the identity is the rolling release's deployment, so reaching 100% is not drift"
    )
    assert vercel.verify(access, ROLLBACK, attempt_context).status is VerificationStatus.NOT_YET
    assert vercel.inverse_of(ROLLBACK, observation) == ActionCall("promote", {"deployment": LIVE})

    assert vercel.apply(access, ROLLBACK, attempt_context).kind is OutcomeKind.SUCCEEDED
    simulators.advance(30)
    assert vercel.observe(access, ROLLBACK).state is ObservedState.DESIRED
    assert vercel.verify(access, ROLLBACK, attempt_context).status is VerificationStatus.SATISFIED
    assert vercel.live(access).shares == {}


@pytest.mark.parametrize(
    ("status", "body", "expected_state"),
    [
        (200, {"rollingRelease": {"state": "ACTIVE"}}, ObservedState.OTHER),
        (200, {"rollingRelease": {"state": "ABORTED"}}, ObservedState.DESIRED),
        (200, {"rollingRelease": None}, ObservedState.DESIRED),
        (402, {}, ObservedState.DESIRED),
        (500, {}, ObservedState.UNREADABLE),
    ],
)
def test_desired_state_requires_no_active_rolling_release(
    status: int, body: Any, expected_state: ObservedState, vercel: Vercel, serve: Serve, no_retry_backoff: None
) -> None:
    routes = {
        PROJECT_ROUTE: respond_with(200, {"targets": {"production": {"id": TARGET}}}),
        "GET /v1/projects/prj_1/rolling-release": respond_with(status, body),
    }
    config = replace(STUB_ACCESS, base_url=serve(respond_by_route(routes)).url)
    assert vercel.observe(config, ROLLBACK).state is expected_state


def test_promotion_skips_rolling_release_stages(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.update_settings("vercel", release_stages=[10, 50])
    promote = ActionCall("promote", {"deployment": "dpl_5Bn1mXcD"})
    # settle() resolves a call at plan time; its notes are (level, text) pairs.
    ((level, text),) = vercel.resolve_parameters(access, promote).notes
    assert (level, "(10%, 50%). This step skips the stages" in text) == ("warning", True)
    # The first request starts the rolling release, and the second completes it.
    first_outcome, second_outcome = (
        vercel.apply(access, promote, attempt_context),
        vercel.apply(access, promote, attempt_context),
    )
    assert (first_outcome.kind, second_outcome.kind) == (OutcomeKind.RETRY_LATER, OutcomeKind.SUCCEEDED), (
        second_outcome.message
    )
    simulators.advance(30)
    assert vercel.verify(access, promote, attempt_context).status is VerificationStatus.SATISFIED


def test_rolling_release_steps_are_bound_to_planned_deployment(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    parameters = {"deployment": "dpl_5Bn1mXcD"}
    simulators.run_action("vercel", "roll_out", **parameters, percent=10, stages=[10, 50])
    # At plan time, settle() fills in the deployment being rolled out and, to continue, its next stage.
    assert vercel.resolve_parameters(access, ActionCall("stop_rolling_release", {})).parameters == parameters
    assert vercel.resolve_parameters(access, ActionCall("continue_rolling_release", {})).parameters == {
        **parameters,
        "percent": 50,
    }
    with pytest.raises(ProviderError, match="is for dpl_5Bn1mXcD, not dpl_other"):
        vercel.resolve_parameters(access, ActionCall("finish_rolling_release", {"deployment": "dpl_other"}))
    simulators.update_settings("vercel", rolling_release=False)
    assert (
        vercel.apply(access, ActionCall("finish_rolling_release", parameters), attempt_context).kind
        is OutcomeKind.REJECTED
    )
    with pytest.raises(ProviderError, match="No rolling release is in progress"):
        vercel.resolve_parameters(access, ActionCall("continue_rolling_release", {}))


def test_no_inverse_without_definite_previous_deployment(vercel: Vercel, access: ConnectionConfig) -> None:
    observation = vercel.observe(access, ROLLBACK)
    # The previous deployment is unknown, mixed, still changing, or the target itself.
    for live in ("", "mixed: a, b", "moving to x", TARGET):
        assert vercel.inverse_of(ROLLBACK, replace(observation, identity={"live": live})) is None


def test_deployments_are_listed_newest_first_with_metadata(vercel: Vercel, access: ConnectionConfig) -> None:
    deployments = vercel.deployments(access).deployments
    assert deployments[0].created_at > deployments[-1].created_at  # type: ignore[operator]
    by_id = {deployment.reference: deployment for deployment in deployments}
    assert by_id[TARGET].served_production
    assert by_id[TARGET].commit
    # If it is listed, this seeded deployment never served production.
    assert not by_id["dpl_6Pv5wNyG"].served_production if "dpl_6Pv5wNyG" in by_id else True
    assert "dpl_3Er8uFaP" not in by_id, "a failed build is not a rollback target"


def test_deployment_list_follows_pagination(vercel: Vercel, access: ConnectionConfig, simulators: Simulators) -> None:
    single_page = vercel.deployments(access)
    # One deployment per page.
    simulators.update_settings("vercel", deployments_page=1)
    assert single_page.is_complete
    assert len(single_page.deployments) > 2
    assert vercel.deployments(access) == single_page


def test_endless_pagination_marks_list_incomplete(vercel: Vercel, serve: Serve) -> None:
    page = {"deployments": [{"uid": "dpl_1", "state": "READY", "created": 1}], "pagination": {"next": 1}}
    server = serve(respond_by_route({"GET /v7/deployments": respond_with(200, page)}))
    assert not vercel.deployments(replace(STUB_ACCESS, base_url=server.url)).is_complete


@pytest.mark.parametrize("deletion_field", ["deleted", "softDeletedByRetention"])
def test_deleted_deployment_is_excluded_from_list(deletion_field: str, vercel: Vercel, serve: Serve) -> None:
    rows = [{"uid": "dpl_1", "state": "READY", "created": 1}, {"uid": "dpl_2", "state": "READY", deletion_field: 5}]
    if deletion_field == "deleted":
        # dpl_1 was deleted and restored later, so it stays in the list.
        rows[0] |= {"deleted": 5, "undeleted": 7}
    server = serve(respond_by_route({"GET /v7/deployments": respond_with(200, {"deployments": rows})}))
    assert [
        deployment.reference for deployment in vercel.deployments(replace(STUB_ACCESS, base_url=server.url)).deployments
    ] == ["dpl_1"]


def test_dashboard_link_is_only_built_for_real_vercel(vercel: Vercel, access: ConnectionConfig) -> None:
    # `access` points at the simulator; STUB_ACCESS has no base URL, which means the real Vercel.
    assert vercel.link(access, ROLLBACK) == ""
    assert vercel.link(STUB_ACCESS, ROLLBACK).endswith("%5Bproject%5D%2Fdeployments")
    assert vercel.link(STUB_ACCESS, ActionCall("roll_back_variable", {})).endswith("settings/environment-variables")


PROJECT_ROUTE = "GET /v9/projects/prj_1"
JOB = {"type": "rollback", "toDeploymentId": TARGET, "requestedAt": 1}


@pytest.mark.parametrize(
    ("job", "in_progress"),
    [
        (None, True),
        ({**JOB, "jobStatus": "succeeded"}, True),
        ({**JOB, "jobStatus": "failed"}, False),
        ({**JOB, "jobStatus": "succeeded", "toDeploymentId": "dpl_other"}, False),
    ],
)
def test_partly_moved_aliases_are_in_progress_unless_job_contradicts(
    job: Any, in_progress: bool, vercel: Vercel, serve: Serve, attempt_context: AttemptContext
) -> None:
    # One alias already points at the target, and the other still at the old deployment.
    aliases = [
        {"domain": name, "target": "PRODUCTION", "deployment": {"id": reference}}
        for name, reference in (("a.example", TARGET), ("b.example", LIVE))
    ]
    body = {"alias": aliases, "lastAliasRequest": job}
    config = replace(STUB_ACCESS, base_url=serve(respond_by_route({PROJECT_ROUTE: respond_with(200, body)})).url)
    observation = vercel.observe(config, ROLLBACK)
    assert (observation.state, observation.in_progress) == (ObservedState.OTHER, in_progress)
    failed = bool(job) and job["jobStatus"] == "failed"
    assert vercel.verify(config, ROLLBACK, attempt_context).status is (
        VerificationStatus.VIOLATED if failed else VerificationStatus.NOT_YET
    )


@pytest.mark.parametrize(
    ("routes", "source"),
    [
        (
            {PROJECT_ROUTE: {"alias": [{"domain": "a", "environment": "production", "deployment": {"id": "dpl_1"}}]}},
            "production domains",
        ),
        (
            {
                PROJECT_ROUTE: {
                    "targets": {"production": {"id": "dpl_1"}},
                    "alias": [
                        {"domain": "a", "target": "PREVIEW", "deployment": {"id": "dpl_2"}},
                        {"domain": "b", "target": "PRODUCTION", "redirect": "a", "deployment": {"id": "dpl_3"}},
                        {"domain": "c", "target": "PRODUCTION", "deployment": None},
                    ],
                }
            },
            "target",
        ),
        (
            {
                PROJECT_ROUTE: {
                    "lastAliasRequest": {"jobStatus": "succeeded", "toDeploymentId": "dpl_1", "type": "promote"}
                }
            },
            "last completed promotion or rollback",
        ),
        (
            {PROJECT_ROUTE: {}, "GET /projects/prj_1/production-deployment": {"deployment": {"id": "dpl_1"}}},
            "the production deployment",
        ),
        (
            {
                PROJECT_ROUTE: {"alias": None, "targets": None, "lastAliasRequest": None},
                "GET /v7/deployments": {
                    "deployments": [
                        {"uid": "dpl_0", "created": 1_780_000_001_000, "state": "READY", "readySubstate": "PROMOTED"},
                        {"uid": "dpl_1", "created": 1_780_000_003_000, "state": "READY", "readySubstate": "PROMOTED"},
                        {"uid": "dpl_2", "created": 1_780_000_004_000, "state": "READY", "readySubstate": "STAGED"},
                        {"uid": "dpl_3", "created": 1_780_000_005_000, "state": "ERROR"},
                    ]
                },
            },
            "latest production deployment",
        ),
        (
            {PROJECT_ROUTE: {}, "GET /v7/deployments": {"deployments": [{"uid": "dpl_1", "readyState": "READY"}]}},
            "latest production deployment",
        ),
    ],
)
def test_live_deployment_is_found_from_sparse_responses(
    routes: dict[str, Any], source: str, vercel: Vercel, serve: Serve
) -> None:
    server = serve(respond_by_route({route: respond_with(200, body) for route, body in routes.items()}))
    live = vercel.live(replace(STUB_ACCESS, base_url=server.url))
    assert live.reference == "dpl_1"
    assert source in live.source


@pytest.mark.parametrize(
    "body", [{}, [], None, "text", {"alias": "odd", "targets": [], "lastAliasRequest": 7}, {"alias": [None, 3]}]
)
def test_malformed_responses_are_handled_as_unreadable(
    body: Any, vercel: Vercel, serve: Serve, attempt_context: AttemptContext
) -> None:
    config = replace(STUB_ACCESS, base_url=serve(respond_by_route({PROJECT_ROUTE: respond_with(200, body)})).url)
    assert vercel.observe(config, ROLLBACK).state is ObservedState.UNREADABLE
    assert vercel.verify(config, ROLLBACK, attempt_context).status is VerificationStatus.NOT_YET
    # The preflight still returns findings instead of raising.
    assert vercel.check_connection(config)


def test_rollback_works_with_only_required_response_fields(
    vercel: Vercel, serve: Serve, attempt_context: AttemptContext
) -> None:
    def project(live: str) -> Any:
        return respond_with(200, {"id": "prj_1", "targets": {"production": {"id": live}}})

    server = serve(
        respond_by_route(
            {
                PROJECT_ROUTE: respond_in_sequence(project(LIVE), project(LIVE), project(TARGET)),
                f"POST /v1/projects/prj_1/rollback/{TARGET}": respond_with(201),
            }
        )
    )
    config = replace(STUB_ACCESS, base_url=server.url)
    assert vercel.observe(config, ROLLBACK).identity == {"live": LIVE}
    assert vercel.apply(config, ROLLBACK, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert vercel.verify(config, ROLLBACK, attempt_context).status is VerificationStatus.NOT_YET
    assert vercel.verify(config, ROLLBACK, attempt_context).status is VerificationStatus.SATISFIED
    assert [request.method for request in server.requests].count("POST") == 1


@pytest.mark.parametrize("deployment", ["../x", "dpl/1", "dpl_1?a", "", "..", "dpl 1", "x" * 65, "dpl_1#", "döner"])
def test_deployment_id_that_could_escape_path_is_rejected(
    deployment: str, vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    outcome = vercel.apply(access, ActionCall("rollback", {"deployment": deployment}), attempt_context)
    assert outcome.kind is OutcomeKind.REJECTED
    assert "Nothing was sent" in outcome.message
    assert simulators.journal("vercel") == []
