"""LaunchDarkly adapter: one flag per request, approvals that need an operator, and retryable conflicts."""

import time
from dataclasses import replace

import pytest

from apps.providers.registry import get_provider
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    ObservedState,
    OutcomeKind,
    Provider,
)
from rollback_portal.simulators import Simulators
from tests.adapters.conftest import Connect, Serve
from tests.adapters.support.raw import respond_by_route, respond_with
from tests.simulators.accounts import LaunchDarkly

FLAGS = ["new-share-links", "share-signing-v2"]
OFF = ActionCall("flags_off", {"flags": FLAGS})
FLAG = {"key": "f", "environments": {"production": {"on": True}}}
FIRST_FLAG_OFF, SECOND_FLAG_OFF = (replace(OFF, part=flag) for flag in FLAGS)


@pytest.fixture
def launchdarkly() -> Provider:
    """The adapter."""
    return get_provider("launchdarkly")


@pytest.fixture
def access(connect: Connect) -> ConnectionConfig:
    """Connection config for the simulator."""
    return connect("launchdarkly")


def test_each_part_switches_one_flag(
    launchdarkly: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    before = launchdarkly.observe(access, OFF)
    assert before.identity == dict.fromkeys(FLAGS, True)
    assert launchdarkly.apply(access, FIRST_FLAG_OFF, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert launchdarkly.observe(access, FIRST_FLAG_OFF).state is ObservedState.DESIRED
    assert launchdarkly.observe(access, OFF).state is ObservedState.OTHER
    launchdarkly.apply(access, SECOND_FLAG_OFF, attempt_context)
    assert launchdarkly.observe(access, OFF).state is ObservedState.DESIRED
    assert len(simulators.journal("launchdarkly")) == 2
    assert launchdarkly.inverse_of(OFF, before) == ActionCall("flags_on", {"flags": FLAGS})


def test_inverse_restores_only_changed_flags(
    launchdarkly: Provider, access: ConnectionConfig, simulators: Simulators
) -> None:
    # The first flag is already off before the step runs.
    simulators.run_action("launchdarkly", "switch", project="portal", flag=FLAGS[0], on=False)
    baseline = launchdarkly.observe(access, OFF)
    assert launchdarkly.inverse_of(OFF, baseline) == ActionCall("flags_on", {"flags": [FLAGS[1]]})
    assert launchdarkly.inverse_of(FIRST_FLAG_OFF, launchdarkly.observe(access, FIRST_FLAG_OFF)) is None


def test_empty_flag_list_is_a_no_op(
    launchdarkly: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    empty_call = ActionCall("flags_off", {"flags": []})
    assert launchdarkly.validate_action(empty_call) == []
    assert launchdarkly.observe(access, empty_call).state is ObservedState.DESIRED
    assert launchdarkly.apply(access, empty_call, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert simulators.journal("launchdarkly") == []


def test_several_flags_are_never_sent_in_one_request(
    launchdarkly: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    assert launchdarkly.apply(access, OFF, attempt_context).kind is OutcomeKind.REJECTED
    assert simulators.journal("launchdarkly") == []


def test_required_approval_is_requested_once_and_needs_operator(
    launchdarkly: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.update_settings("launchdarkly", requires_approval=True)
    outcome = launchdarkly.apply(access, FIRST_FLAG_OFF, attempt_context)
    assert (outcome.kind, outcome.needs_operator, outcome.status) == (OutcomeKind.REJECTED, True, 405)
    assert "was not changed" in outcome.message
    assert "mark this step as done" in outcome.message
    assert (
        "requested approval in LaunchDarkly. Approval request “Rolling back because of INC-1” is pending review"
        in outcome.message
    )
    launchdarkly.apply(access, FIRST_FLAG_OFF, attempt_context)
    approval_requests = [effect for effect in simulators.effects("launchdarkly") if effect["kind"] == "ask_approval"]
    assert len(approval_requests) == 1, "a retry must not create a second approval request"


def test_existing_approval_request_is_reported_and_never_applied(
    launchdarkly: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    second_attempt: AttemptContext,
    simulators: Simulators,
) -> None:
    simulators.update_settings("launchdarkly", requires_approval=True)
    client = LaunchDarkly(simulators)
    requests_path = f"/projects/portal/flags/{FLAGS[0]}/environments/production/approval-requests"
    for kind in ("turnFlagOn", "turnFlagOff"):
        response = client("POST", requests_path, {"description": f"INC-1 {kind}", "instructions": [{"kind": kind}]})
    outcome = launchdarkly.apply(access, FIRST_FLAG_OFF, attempt_context)
    assert "“INC-1 turnFlagOff” is pending review" in outcome.message
    simulators.run_action("launchdarkly", "approve", request=response.json()["_id"])
    outcome = launchdarkly.apply(access, FIRST_FLAG_OFF, second_attempt)
    assert outcome.needs_operator
    assert "is approved in LaunchDarkly but not yet applied" in outcome.message
    assert simulators.state("launchdarkly")["requests"][response.json()["_id"]]["status"] == "pending"
    assert launchdarkly.observe(access, FIRST_FLAG_OFF).state is ObservedState.OTHER


@pytest.mark.parametrize(
    ("status", "message", "needs_operator"),
    [
        (405, "Flag updates require approval (updateOn)", True),
        (405, "", True),
        (403, "This environment requires an approval for updateOn", True),
        (403, "Access denied", False),
        (422, "Approval required", True),
    ],
)
def test_approval_required_responses_need_operator(
    status: int,
    message: str,
    needs_operator: bool,
    launchdarkly: Provider,
    serve: Serve,
    attempt_context: AttemptContext,
) -> None:
    server = serve(
        respond_by_route({"PATCH /api/v2/flags/p/f": respond_with(status, {"code": "x", "message": message})})
    )
    raw_access = ConnectionConfig(
        server.url, {"project_key": "p", "environment_key": "production"}, {"token": "api-1234567"}
    )
    outcome = launchdarkly.apply(raw_access, ActionCall("flags_off", {"flags": ["f"]}), attempt_context)
    assert (outcome.kind, outcome.needs_operator) == (OutcomeKind.REJECTED, needs_operator)
    assert ("mark this step as done" in outcome.message) is needs_operator
    assert sum(request.method == "PATCH" for request in server.requests) == 1


def test_scheduled_change_warns_but_does_not_block(
    launchdarkly: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.update_settings("launchdarkly", scheduled=[FLAGS[0]])
    # settle() resolves a call at plan time; its notes are (level, text) pairs.
    ((level, text),) = launchdarkly.resolve_parameters(access, OFF).notes
    assert level == "warning"
    assert text.startswith(f"A scheduled change in LaunchDarkly will turn on {FLAGS[0]} on ")
    assert launchdarkly.apply(access, FIRST_FLAG_OFF, attempt_context).kind is OutcomeKind.SUCCEEDED


def test_restore_targeting_restores_rollout_and_has_inverse(
    launchdarkly: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    half_rollout = {"rollout": {"variations": [{"variation": 0, "weight": 50_000}, {"variation": 1, "weight": 50_000}]}}
    rules = [{"_id": "r1", "clauses": [], "variation": 1, "trackEvents": False}]
    # The flag is seeded at version 7; these changes create versions 8 and 9.
    for settings in ({"fallthrough": half_rollout}, {"fallthrough": {"variation": 1}, "rules": rules}):
        simulators.run_action("launchdarkly", "switch", project="portal", flag=FLAGS[0], settings=settings)
    # At plan time, settle() chooses the version before the latest change.
    resolved = launchdarkly.resolve_parameters(access, ActionCall("restore_targeting", {"flag": FLAGS[0]}))
    assert resolved.parameters == {"version": 8}
    call = ActionCall("restore_targeting", {"flag": FLAGS[0], **resolved.parameters})
    before = launchdarkly.observe(access, call)
    assert "Differences from version 8: fallthrough, rules" in before.summary
    assert launchdarkly.apply(access, call, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert launchdarkly.observe(access, call).state is ObservedState.DESIRED
    undo = launchdarkly.inverse_of(call, before)
    assert undo == ActionCall("restore_targeting", {"flag": FLAGS[0], "version": 9})
    assert launchdarkly.observe(access, undo).state is ObservedState.OTHER


def test_retry_delay_comes_from_rate_limit_header(
    launchdarkly: Provider, serve: Serve, attempt_context: AttemptContext
) -> None:
    # The header is a Unix time in milliseconds.
    reset_at = str(int((time.time() + 50) * 1000))
    headers = {"X-Ratelimit-Route-Remaining": "0", "X-Ratelimit-Reset": reset_at}
    server = serve(respond_with(429, {"code": "rate_limited", "message": "Slow down"}, headers))
    raw_access = ConnectionConfig(
        server.url, {"project_key": "p", "environment_key": "production"}, {"token": "api-1234567"}
    )
    outcome = launchdarkly.apply(raw_access, ActionCall("flags_off", {"flags": ["f"]}), attempt_context)
    assert outcome.kind is OutcomeKind.RETRY_LATER
    assert 20 < (outcome.retry_after_seconds or 0) <= 50


def test_conflict_is_retryable(
    launchdarkly: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    second_attempt: AttemptContext,
    simulators: Simulators,
) -> None:
    simulators.update_settings("launchdarkly", conflicts=1)
    outcome = launchdarkly.apply(access, FIRST_FLAG_OFF, attempt_context)
    assert outcome.kind is OutcomeKind.RETRY_LATER
    assert outcome.retry_after_seconds is not None
    assert launchdarkly.apply(access, FIRST_FLAG_OFF, second_attempt).kind is OutcomeKind.SUCCEEDED


def test_unknown_flag_is_named_in_errors(
    launchdarkly: Provider, access: ConnectionConfig, attempt_context: AttemptContext
) -> None:
    call = ActionCall("flags_off", {"flags": ["ghost"]}, part="ghost")
    outcome = launchdarkly.apply(access, call, attempt_context)
    assert outcome.kind is OutcomeKind.REJECTED
    assert "ghost" in outcome.message
    observation = launchdarkly.observe(access, call)
    assert observation.state is ObservedState.UNREADABLE
    assert "ghost" in observation.summary


def test_request_uses_bare_token_and_semantic_patch(
    launchdarkly: Provider, serve: Serve, attempt_context: AttemptContext
) -> None:
    flag = {"key": "f", "environments": {"production": {"on": False}}}
    server = serve(respond_by_route({"PATCH /api/v2/flags/p/f": respond_with(200, flag)}))
    raw_access = ConnectionConfig(
        server.url, {"project_key": "p", "environment_key": "production"}, {"token": "api-1234567"}
    )
    outcome = launchdarkly.apply(raw_access, ActionCall("flags_off", {"flags": ["f"]}), attempt_context)
    assert outcome.kind is OutcomeKind.SUCCEEDED
    (request,) = server.requests
    assert request.headers["authorization"] == "api-1234567"
    assert request.headers["ld-api-version"] == "20240415"
    assert request.headers["content-type"] == "application/json; domain-model=launchdarkly.semanticpatch"
    assert request.json() == {
        "environmentKey": "production",
        "comment": attempt_context.reason,
        "instructions": [{"kind": "turnFlagOff"}],
    }


@pytest.mark.parametrize(
    "flag",
    [{"key": "other"}, {}, [], {"key": "f", "environments": {"production": {"on": True}}}],
)
def test_mismatched_response_is_ambiguous(
    flag: object, launchdarkly: Provider, serve: Serve, attempt_context: AttemptContext
) -> None:
    server = serve(respond_with(200, flag))
    raw_access = ConnectionConfig(
        server.url, {"project_key": "p", "environment_key": "production"}, {"token": "api-1234567"}
    )
    assert (
        launchdarkly.apply(raw_access, ActionCall("flags_off", {"flags": ["f"]}), attempt_context).kind
        is OutcomeKind.AMBIGUOUS
    )


def test_preflight_detects_sdk_key_and_missing_environment(
    launchdarkly: Provider, access: ConnectionConfig, connect: Connect
) -> None:
    assert (
        launchdarkly.check_connection(connect("launchdarkly", credentials={"token": "sdk-123456"}))[0].code == "token"
    )
    for settings in ({"environment_key": "nowhere"}, {"project_key": "nothing"}):
        findings = launchdarkly.check_connection(connect("launchdarkly", settings=settings))
        assert findings[-1].code == "environment"
        assert findings[-1].level != "ok"


def test_preflight_falls_back_to_flags_if_environments_are_unavailable(launchdarkly: Provider, serve: Serve) -> None:
    server = serve(respond_by_route({"GET /api/v2/flags/p": respond_with(200, {"items": [FLAG]})}))
    raw_access = ConnectionConfig(
        server.url, {"project_key": "p", "environment_key": "production"}, {"token": "api-1234567"}
    )
    assert {finding.level for finding in launchdarkly.check_connection(raw_access)} == {"ok"}


def test_preflight_warns_when_approvals_are_required(
    launchdarkly: Provider, access: ConnectionConfig, simulators: Simulators
) -> None:
    simulators.update_settings("launchdarkly", requires_approval=True)
    assert "approvals" in {
        finding.code for finding in launchdarkly.check_connection(access) if finding.level == "warning"
    }


@pytest.mark.parametrize(("role", "level"), [("reader", "error"), ("writer", "ok"), ("custom", "ok")])
def test_preflight_reports_token_role(
    role: str, level: str, launchdarkly: Provider, access: ConnectionConfig, simulators: Simulators
) -> None:
    simulators.update_settings("launchdarkly", role=role)
    (role_finding,) = [finding for finding in launchdarkly.check_connection(access) if finding.code == "rights"]
    assert role_finding.level == level
    assert ("cannot be checked in advance" in role_finding.message) is (role == "custom")


def test_approval_tag_causes_warning_and_needs_operator(
    launchdarkly: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.update_settings("launchdarkly", approval_tags=["release"])
    (warning,) = [finding for finding in launchdarkly.check_connection(access) if finding.code == "approvals"]
    assert "release" in warning.message
    assert launchdarkly.apply(access, FIRST_FLAG_OFF, attempt_context).needs_operator


def test_flag_state_check_passes_only_when_all_flags_are_off(
    launchdarkly: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    call = ActionCall("flag_state", {"flags": FLAGS, "state": "off"})
    assert launchdarkly.run_check(access, call).passed is False
    launchdarkly.apply(access, FIRST_FLAG_OFF, attempt_context)
    partial_result = launchdarkly.run_check(access, call)
    assert (partial_result.passed, [mark for mark, _ in partial_result.readings]) == (False, ["done", "failed"])
    launchdarkly.apply(access, SECOND_FLAG_OFF, attempt_context)
    final_result = launchdarkly.run_check(access, call)
    assert final_result.passed is True
    assert final_result.readings[0] == ("done", f"{FLAGS[0]} is off, serves off")
    assert len(simulators.journal("launchdarkly")) == 2


@pytest.mark.parametrize(
    "parameters",
    [
        {"flags": [], "state": "off"},
        {"flags": ["f"]},
        {"flags": ["a/b"], "state": "on"},
        {"flags": ["f"], "state": "x"},
    ],
)
def test_invalid_flag_state_check_gives_unknown_result(
    parameters: dict[str, object], launchdarkly: Provider, access: ConnectionConfig
) -> None:
    # None means that the check could not be evaluated.
    assert launchdarkly.run_check(access, ActionCall("flag_state", parameters)).passed is None


def test_unreadable_flag_gives_unknown_result(launchdarkly: Provider, access: ConnectionConfig) -> None:
    result = launchdarkly.run_check(access, ActionCall("flag_state", {"flags": ["ghost"], "state": "off"}))
    assert result.passed is None
    assert "ghost" in result.message
