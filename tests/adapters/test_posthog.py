"""PostHog adapter: uncached metrics, no data versus zero, key types, annotations and flags."""

import json
from typing import Any

import pytest

from apps.providers.registry import get_provider
from rollback_portal.adapters.posthog import client
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    CheckResult,
    ConnectionConfig,
    ObservedState,
    OutcomeKind,
    Provider,
)
from rollback_portal.simulators import Simulators
from tests.adapters.conftest import Connect, Serve
from tests.adapters.support.raw import RawRequest as Request
from tests.adapters.support.raw import respond_with

DEFAULT_PARAMETERS = {"window_minutes": 5, "below": 5}
PREVIOUS_DEPLOYMENT = "dpl_4Hc9nWbK"
SETTINGS, CREDENTIALS = {"project_id": "7"}, {"api_key": "phx_123456"}


@pytest.fixture
def posthog() -> Provider:
    """The adapter."""
    return get_provider("posthog")


@pytest.fixture
def access(connect: Connect) -> ConnectionConfig:
    """Connection config for the simulator."""
    return connect("posthog")


def run_check(posthog: Provider, access: ConnectionConfig, check: str, **parameters: Any) -> CheckResult:
    """Run a check with a five-minute window and an upper limit of 5, unless `parameters` override them."""
    return posthog.run_check(access, ActionCall(check, {**DEFAULT_PARAMETERS, **parameters}))


def test_user_metrics_recover_after_rollback(
    posthog: Provider,
    access: ConnectionConfig,
    connect: Connect,
    simulators: Simulators,
    attempt_context: AttemptContext,
) -> None:
    # The simulated site starts on a bad release, so all three checks fail until the rollback.
    failed_sessions = run_check(posthog, access, "failed_sessions")
    assert (failed_sessions.passed, (failed_sessions.value or 0) > 20) == (False, True)
    exceptions = run_check(posthog, access, "events", event="$exception", below=20)
    assert exceptions.passed is False
    assert run_check(posthog, access, "web_vital_p95", below=1500).passed is False
    get_provider("vercel").apply(
        connect("vercel"), ActionCall("rollback", {"deployment": PREVIOUS_DEPLOYMENT}), attempt_context
    )
    simulators.advance(7 * 60)
    assert run_check(posthog, access, "failed_sessions").passed is True
    assert run_check(posthog, access, "events", event="$exception", below=20).passed is True
    assert run_check(posthog, access, "web_vital_p95", vital="LCP", below=1500).passed is True
    active_users = run_check(posthog, access, "active_users", below=None, above=50)
    assert active_users.passed is True
    assert active_users.as_of


def test_absent_event_is_zero_and_no_data_is_unknown(
    posthog: Provider, access: ConnectionConfig, simulators: Simulators
) -> None:
    absent_event = run_check(posthog, access, "events", event="signed_out")
    assert (absent_event.value, absent_event.passed) == (0, True)
    simulators.run_action("site", "silence", organisation="motion-mavericks", since_minutes=10)
    for check, parameters in (("events", {"event": "$exception"}), ("active_users", {}), ("failed_sessions", {})):
        result = run_check(posthog, access, check, **parameters)
        assert (result.passed, result.value) == (None, None), check


def test_event_name_is_passed_as_query_parameter(posthog: Provider, serve: Serve) -> None:
    # The first column of the result row is the metric's value.
    server = serve(respond_with(200, {"results": [[3, 9, "2026-01-01T00:00:00Z"]]}))
    name = "it's') or 1=1 --"
    result = run_check(
        posthog, ConnectionConfig(server.url, {**SETTINGS, "host": "a.example"}, CREDENTIALS), "events", event=name
    )
    assert result.value == 3
    (request,) = server.requests
    assert request.target == "/api/projects/7/query/"
    body = json.loads(request.body)
    assert body["refresh"] == "force_blocking"
    assert body["query"]["values"] == {"event": name, "host": "a.example"}
    assert name not in body["query"]["query"]
    assert "interval 300 second" in body["query"]["query"]


def test_cached_response_gives_unknown_result(
    posthog: Provider, access: ConnectionConfig, simulators: Simulators
) -> None:
    simulators.update_settings("posthog", cached=True)
    result = run_check(posthog, access, "active_users")
    assert result.passed is None
    assert "cache" in result.message


def test_async_query_is_polled_until_complete(
    posthog: Provider, access: ConnectionConfig, simulators: Simulators, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(client, "POLL_SECONDS", 0.01)
    simulators.update_settings("posthog", async_queries=True)
    assert run_check(posthog, access, "active_users").value


@pytest.mark.parametrize(
    ("status", "message"),
    [
        ({"id": "q1", "complete": True, "error": True, "error_message": "Out of memory"}, "Out of memory"),
        ({"id": "q1", "complete": False}, "timed out"),
        ({"id": "../q1", "complete": False}, "is not valid as a query ID"),
    ],
)
def test_failed_or_unfinished_async_query_is_reported(
    posthog: Provider, serve: Serve, monkeypatch: pytest.MonkeyPatch, status: dict[str, Any], message: str
) -> None:
    monkeypatch.setattr(client, "POLL_SECONDS", 0.001)
    server = serve(respond_with(202, {"query_status": status}))
    result = run_check(posthog, ConnectionConfig(server.url, SETTINGS, CREDENTIALS), "active_users")
    assert (result.passed, result.value) == (None, None)
    assert message in result.message


UNUSABLE_RESULTS = {
    "no rows": {"results": []},
    "nulls": {"results": [[None, 9, "2026-01-01T00:00:00Z"]]},
    "NaN": {"results": [["NaN", 9, "2026-01-01T00:00:00Z"]]},
    "no events": {"results": [[0, 0, None]]},
    "results is not a list": {"results": {"a": 1}},
    "body is a list": [],
}


@pytest.mark.parametrize("body", UNUSABLE_RESULTS.values(), ids=UNUSABLE_RESULTS.keys())
def test_unusable_response_gives_unknown_result(posthog: Provider, serve: Serve, body: Any) -> None:
    result = run_check(
        posthog, ConnectionConfig(serve(respond_with(200, body)).url, SETTINGS, CREDENTIALS), "active_users"
    )
    assert (result.passed, result.value) == (None, None)


def test_query_error_is_quoted(posthog: Provider, serve: Serve) -> None:
    body = {"type": "validation_error", "code": "illegal_hogql", "detail": "Unable to resolve field", "attr": None}
    result = run_check(
        posthog, ConnectionConfig(serve(respond_with(400, body)).url, SETTINGS, CREDENTIALS), "active_users"
    )
    assert result.passed is None
    assert "PostHog returned 400" in result.message
    assert "Unable to resolve field" in result.message


def test_preflight_rejects_public_token_and_ingestion_host(posthog: Provider, connect: Connect) -> None:
    (finding,) = posthog.check_connection(connect("posthog", credentials={"api_key": "phc_abcdef"}))
    assert (finding.level, finding.code) == ("error", "api-key")
    (finding,) = posthog.check_connection(ConnectionConfig("https://eu.i.posthog.com", SETTINGS, CREDENTIALS))
    assert (finding.level, finding.code) == ("error", "address")


@pytest.mark.parametrize(
    ("scopes", "codes"),
    [
        (["query:read", "annotation:read", "feature_flag:read"], {"annotation:write", "feature_flag:write"}),
        (["query:read"], {"annotation:write", "feature_flag:write"}),
        (["query:read", "annotation:read", "annotation:write"], {"feature_flag:write"}),
        (["query:read", "annotation:read", "annotation:write", "feature_flag:read", "feature_flag:write"], set()),
    ],
)
def test_missing_scopes_are_named(
    posthog: Provider, access: ConnectionConfig, simulators: Simulators, scopes: list[str], codes: set[str]
) -> None:
    simulators.update_settings("posthog", scopes=scopes)
    assert {finding.code for finding in posthog.check_connection(access) if finding.level == "warning"} == codes


def test_preflight_warns_about_project_without_events(
    posthog: Provider, access: ConnectionConfig, simulators: Simulators
) -> None:
    simulators.run_action("site", "silence", organisation="motion-mavericks", since_minutes=120)
    assert "events" in {finding.code for finding in posthog.check_connection(access) if finding.level == "warning"}


def test_annotation_is_created_with_time_and_found(
    posthog: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    call = ActionCall("annotation", {"text": "Rolled back to v2.30.4", "time": "2026-03-01T02:15:00Z"})
    assert posthog.apply(access, call, attempt_context).kind is OutcomeKind.SUCCEEDED
    annotations = simulators.state("posthog")["projects"][access.settings["project_id"]]["annotations"]
    assert annotations[-1]["date_marker"] == "2026-03-01T02:15:00Z"
    assert posthog.observe(access, call, attempt_context).state is ObservedState.DESIRED


def test_annotation_is_found_by_paging_if_search_is_ignored(
    posthog: Provider, serve: Serve, attempt_context: AttemptContext
) -> None:
    def pages(request: Request, connection: Any) -> None:
        is_last_page = "offset=200" in request.target
        own_annotation = {"content": f"ours [{attempt_context.marker}]", "deleted": False}
        items = [{"content": "another", "deleted": False}] * 100 + ([own_annotation] if is_last_page else [])
        body = {"results": items, "next": None if is_last_page else "https://elsewhere.example/?offset=100"}
        respond_with(200, body)(request, connection)

    server = serve(pages)
    call = ActionCall("annotation", {"text": "Rolled back"})
    assert (
        posthog.observe(ConnectionConfig(server.url, SETTINGS, CREDENTIALS), call, attempt_context).state
        is ObservedState.DESIRED
    )
    # Offsets 0, 100 and 200.
    assert len(server.requests) == 3


def test_deleted_annotation_is_ignored(posthog: Provider, serve: Serve, attempt_context: AttemptContext) -> None:
    deleted_annotation = {"content": f"ours [{attempt_context.marker}]", "deleted": True}
    server = serve(respond_with(200, {"results": [deleted_annotation], "next": None}))
    observation = posthog.observe(
        ConnectionConfig(server.url, SETTINGS, CREDENTIALS), ActionCall("annotation", {"text": "x"}), attempt_context
    )
    assert observation.state is ObservedState.OTHER


def test_overlong_annotation_fails_validation(posthog: Provider, access: ConnectionConfig) -> None:
    assert posthog.validate_action(ActionCall("annotation", {"text": "x" * 341}))
    assert not posthog.validate_action(ActionCall("annotation", {"text": "x" * 340}))


def test_flag_is_found_across_pages_and_has_inverse(
    posthog: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    # One flag per page.
    simulators.update_settings("posthog", page=1)
    call = ActionCall("flags_off", {"flags": ["share-signing-v2"]}, part="share-signing-v2")
    before = posthog.observe(access, call)
    assert before.identity == {"share-signing-v2": True}
    assert posthog.apply(access, call, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert posthog.observe(access, call).state is ObservedState.DESIRED
    assert posthog.apply(access, call, attempt_context).kind is OutcomeKind.SUCCEEDED, "repeating the call is safe"
    assert posthog.inverse_of(call, before) == ActionCall("flags_on", {"flags": ["share-signing-v2"]})
    # The flag is already off, so the call changes nothing and has no inverse.
    assert posthog.inverse_of(call, posthog.observe(access, call)) is None


def test_unknown_flag_is_rejected_before_any_mutation(
    posthog: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    call = ActionCall("flags_off", {"flags": ["nobody"]}, part="nobody")
    outcome = posthog.apply(access, call, attempt_context)
    assert (outcome.kind, "Feature flag nobody not found" in outcome.message) == (OutcomeKind.REJECTED, True)
    assert posthog.observe(access, call).state is ObservedState.UNREADABLE
    assert simulators.journal("posthog") == []


def test_several_flags_are_never_switched_by_one_request(
    posthog: Provider, access: ConnectionConfig, attempt_context: AttemptContext
) -> None:
    # Each request needs a `part` that names one flag; an empty list succeeds with nothing to do.
    call = ActionCall("flags_off", {"flags": ["new-share-links", "share-signing-v2"]})
    assert posthog.apply(access, call, attempt_context).kind is OutcomeKind.REJECTED
    assert posthog.apply(access, ActionCall("flags_off", {"flags": []}), attempt_context).kind is OutcomeKind.SUCCEEDED


@pytest.mark.parametrize(
    ("body", "kind"),
    [
        ({"key": "a", "active": True}, OutcomeKind.AMBIGUOUS),
        ({"key": "b", "active": False}, OutcomeKind.AMBIGUOUS),
        ({"key": "a", "active": False}, OutcomeKind.SUCCEEDED),
    ],
)
def test_flag_change_succeeds_only_if_response_matches(
    posthog: Provider, serve: Serve, attempt_context: AttemptContext, body: dict[str, Any], kind: OutcomeKind
) -> None:
    def flags(request: Request, connection: Any) -> None:
        # A deleted flag (ID 1) has the same key as the live one (ID 7), which is the one to change.
        flag_list = {"results": [{"id": 1, "key": "a", "deleted": True}, {"id": 7, "key": "a", "active": True}]}
        respond_with(200, body if request.method == "PATCH" else flag_list)(request, connection)

    server = serve(flags)
    call = ActionCall("flags_off", {"flags": ["a"]}, part="a")
    assert posthog.apply(ConnectionConfig(server.url, SETTINGS, CREDENTIALS), call, attempt_context).kind is kind
    assert server.requests[-1].target == "/api/projects/7/feature_flags/7/"


def test_throttled_query_reports_wait_time(posthog: Provider, access: ConnectionConfig, simulators: Simulators) -> None:
    simulators.inject_fault("status", slug="posthog", reads=True, times=9, status=429, retry_after=59)
    result = run_check(posthog, access, "active_users")
    assert result.passed is None
    assert "Expected available in 59 seconds" in result.message


@pytest.mark.parametrize(
    ("action", "listed", "active", "order", "blockers"),
    [
        ("flags_off", "ABCD", "ABCD", "CBAD", ""),
        ("flags_on", "DCBA", "", "DABC", ""),
        ("flags_off", "A", "ABC", "A", "C and B"),
        ("flags_off", "A", "A", "A", ""),
        ("flags_off", "C", "ABC", "C", ""),
        ("flags_on", "C", "A", "C", "B"),
    ],
)
def test_plan_orders_dependent_flags_and_names_omitted_ones(posthog, serve, action, listed, active, order, blockers):
    # C depends on B, and B on A. D filters on a property of a person.
    conditions = [[], [{"type": "flag", "key": "0"}], [{"type": "flag", "key": 1}], [{"type": "person", "key": "0"}]]
    flags = [
        {"id": index, "key": key, "active": key in active, "filters": {"groups": [{"properties": conditions[index]}]}}
        for index, key in enumerate("ABCD")
    ]
    access = ConnectionConfig(serve(respond_with(200, {"results": flags})).url, SETTINGS, CREDENTIALS)
    resolved = posthog.resolve_parameters(access, ActionCall(action, {"flags": list(listed)}))
    assert "".join(resolved.parameters.get("flags", listed)) == order
    assert [f": {blockers}." in text for _, text in resolved.notes] == ([True] if blockers else [])
