"""Datadog adapter: minute-aligned metrics, no data versus zero, errors in 200 responses, tagged events."""

import time
from typing import Any
from urllib.parse import parse_qs, urlsplit

import pytest

from apps.providers.registry import get_provider
from rollback_portal.adapters.datadog.client import build_window
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    CheckResult,
    ConnectionConfig,
    ObservedState,
    OutcomeKind,
    Provider,
)
from rollback_portal.sdk.webhook_signatures import SharedSecretScheme
from rollback_portal.simulators import Simulators
from tests.adapters.conftest import Connect, Serve
from tests.adapters.support.raw import RawRequest as Request
from tests.adapters.support.raw import respond_with

DEFAULT_PARAMETERS = {"window_minutes": 5, "below": 5}
PREVIOUS_DEPLOYMENT = "dpl_4Hc9nWbK"
CREDENTIALS = {"api_key": "api-key-123", "app_key": "app-key-123"}
QUERY = "sum:trace.http.request.hits{service:portal}.as_count().rollup(sum, 60)"


@pytest.fixture
def datadog() -> Provider:
    """The adapter."""
    return get_provider("datadog")


@pytest.fixture
def access(connect: Connect) -> ConnectionConfig:
    """Connection config for the simulator."""
    return connect("datadog")


def run_check(datadog: Provider, access: ConnectionConfig, check: str, **parameters: Any) -> CheckResult:
    return datadog.run_check(access, ActionCall(check, {**DEFAULT_PARAMETERS, **parameters}))


def test_error_rate_and_p95_recover_after_rollback(
    datadog: Provider,
    access: ConnectionConfig,
    connect: Connect,
    simulators: Simulators,
    attempt_context: AttemptContext,
) -> None:
    # The simulated site starts on a bad release with a 12% error rate.
    result = run_check(datadog, access, "error_rate")
    assert (result.passed, round(result.value or 0)) == (False, 12)
    assert (result.samples or 0) > 500
    assert run_check(datadog, access, "latency_p95", below=300).passed is False
    get_provider("vercel").apply(
        connect("vercel"), ActionCall("rollback", {"deployment": PREVIOUS_DEPLOYMENT}), attempt_context
    )
    simulators.advance(9 * 60)
    assert run_check(datadog, access, "error_rate", below=1).passed is True
    assert run_check(datadog, access, "latency_p95", below=300).passed is True


def test_no_errors_is_zero_percent_and_no_data_is_unknown(
    datadog: Provider, access: ConnectionConfig, simulators: Simulators
) -> None:
    simulators.run_action("site", "rise", organisation="motion-mavericks", percent=0, since_minutes=20)
    assert run_check(datadog, access, "error_rate").value == 0
    simulators.run_action("site", "silence", organisation="motion-mavericks", since_minutes=20)
    for check, parameters in (("error_rate", {}), ("latency_p95", {}), ("value", {"query": QUERY})):
        result = run_check(datadog, access, check, **parameters)
        assert (result.passed, result.value) == (None, None), check


def test_operation_of_incoming_requests_is_discovered(
    datadog: Provider, connect: Connect, simulators: Simulators
) -> None:
    simulators.update_settings("datadog", server_operation="next.request")
    access = connect("datadog", settings={"operation": ""})
    assert round(run_check(datadog, access, "error_rate").value or 0) == 12
    assert {finding.level for finding in datadog.check_connection(access) if finding.code == "operation"} == {"ok"}


@pytest.mark.parametrize(("server_operation", "configured"), [("next.request", "http.request"), ("custom", "")])
def test_connection_that_measures_outgoing_calls_works_with_a_warning(
    datadog: Provider, connect: Connect, simulators: Simulators, server_operation: str, configured: str
) -> None:
    simulators.update_settings("datadog", server_operation=server_operation)
    access = connect("datadog", settings={"operation": configured})
    assert run_check(datadog, access, "error_rate").value == 0
    assert "operation" in {finding.code for finding in datadog.check_connection(access) if finding.level == "warning"}


def test_stale_metrics_give_unknown_result(datadog: Provider, access: ConnectionConfig, simulators: Simulators) -> None:
    simulators.run_action("site", "silence", organisation="motion-mavericks", since_minutes=10)
    result = run_check(datadog, access, "error_rate", window_minutes=30)
    assert (result.passed, result.value) == (None, None)
    assert "min old" in result.message


@pytest.mark.parametrize(("aggregation", "expected"), [("sum", 5 * 240), ("max", 240), ("last", 240), (None, 240)])
def test_custom_metric_uses_requested_aggregation(
    datadog: Provider, access: ConnectionConfig, aggregation: str | None, expected: float
) -> None:
    # The simulated site receives at least 240 requests per minute, and the window is 5 minutes.
    parameters = {"query": QUERY, "aggregation": aggregation} if aggregation else {"query": QUERY}
    result = run_check(datadog, access, "value", **parameters)
    assert expected <= (result.value or 0) <= expected * 1.2


def test_window_ends_a_minute_ago_on_interval_boundary() -> None:
    # Now is 30 seconds into minute 10,000, so the five-minute window covers minutes 9,994 to 9,999.
    time_window = build_window(5, now=10_000 * 60 + 30)
    assert (time_window.since, time_window.until, time_window.interval) == (9_994 * 60, 9_999 * 60, 60)
    # A three-day window uses five-minute points.
    assert build_window(3 * 1440, now=time.time()).interval == 300


class SeriesResponder:
    """Responds to every query with fixed (minutes ago, value) points and records the queries."""

    def __init__(self, *points: tuple[float, Any], series: int = 1, **extra_fields: Any) -> None:
        self.points, self.series, self.extra_fields = sorted(points, reverse=True), series, extra_fields
        self.queries: list[str] = []

    def __call__(self, request: Request, connection: Any) -> None:
        query_attributes = request.json()["data"]["attributes"]
        self.queries.append(query_attributes["queries"][0]["query"])
        times = [query_attributes["to"] - 60_000 * ago for ago, _ in self.points]
        attributes = {"series": [{"query_index": 0}] * self.series, "times": times}
        attributes["values"] = [[value for _, value in self.points]] * self.series
        respond_with(200, {"data": {"attributes": attributes}, **self.extra_fields})(request, connection)


UNUSABLE_SERIES = {
    "only nulls": SeriesResponder((1, None), (2, None)),
    "NaN": SeriesResponder((1, "NaN")),
    "no points": SeriesResponder(),
    "no series": SeriesResponder(series=0),
    "only outside of the window": SeriesResponder((-1, 3), (0, 3), (6, 3)),
    "two series": SeriesResponder((1, 3), series=2),
    "points longer than the window": SeriesResponder((10, 3)),
    "error in a 200 response": SeriesResponder((1, 3), errors="Rate limit of queries reached"),
}


@pytest.mark.parametrize("source", UNUSABLE_SERIES.values(), ids=UNUSABLE_SERIES.keys())
def test_unusable_series_gives_unknown_result(datadog: Provider, serve: Serve, source: SeriesResponder) -> None:
    access = ConnectionConfig(serve(source).url, {}, CREDENTIALS)
    for check, parameters in (("value", {"query": "avg:a{*}"}), ("latency_p95", {}), ("error_rate", {})):
        result = run_check(datadog, access, check, **parameters)
        assert (result.passed, result.value) == (None, None), check


def test_null_points_are_ignored(datadog: Provider, serve: Serve) -> None:
    # Each point is (minutes ago, value). The average of 10 and 20 is 15.
    source = SeriesResponder((4, 10), (3, None), (2, 20), (1, None))
    result = run_check(
        datadog, ConnectionConfig(serve(source).url, {}, CREDENTIALS), "value", query="avg:a{*}", below=16
    )
    assert (result.value, result.passed) == (15, True)


def test_query_includes_service_and_rejects_unsafe_name(datadog: Provider, serve: Serve) -> None:
    source = SeriesResponder((1, 3))
    url = serve(source).url
    settings = {"service": "shop", "env": "production", "operation": "next.request"}
    run_check(datadog, ConnectionConfig(url, settings, CREDENTIALS), "error_rate")
    hits, errors = source.queries
    assert hits == "sum:trace.next.request.hits{service:shop,env:production}.as_count().rollup(sum, 60)"
    assert "trace.next.request.errors" in errors
    assert run_check(datadog, ConnectionConfig(url, {"service": "a} or {b"}, CREDENTIALS), "error_rate").passed is None
    # No query was sent for the unsafe name.
    assert len(source.queries) == 2


def test_error_in_200_response_is_reported(datadog: Provider, access: ConnectionConfig, simulators: Simulators) -> None:
    simulators.update_settings("datadog", error_with_200="The query is too complex")
    result = run_check(datadog, access, "error_rate")
    assert result.passed is None
    assert "The query is too complex" in result.message


def test_query_parse_error_is_quoted(datadog: Provider, access: ConnectionConfig) -> None:
    result = run_check(datadog, access, "value", query="avg:{")
    assert result.passed is None
    assert "Datadog returned 400" in result.message
    assert "Error parsing query" in result.message


def test_rate_limit_uses_datadog_reset_delay(
    datadog: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.inject_fault("status", slug="datadog", status=429)
    outcome = datadog.apply(access, ActionCall("event", {"title": "Rolled back"}), attempt_context)
    assert (outcome.kind, outcome.retry_after_seconds) == (OutcomeKind.RETRY_LATER, 30)


def test_event_is_found_by_tag_after_indexing_delay(
    datadog: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    call = ActionCall("event", {"title": "Rolled back", "text": "to v2.30.4"})
    assert datadog.apply(access, call, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert datadog.observe(access, call, attempt_context).state is ObservedState.OTHER
    simulators.advance(5)
    assert datadog.observe(access, call, attempt_context).state is ObservedState.DESIRED
    (event,) = simulators.state("datadog")["events"]["motion-mavericks"]
    assert event["tags"] == [attempt_context.marker, "service:portal", "env:production"]


def test_event_search_follows_pagination(datadog: Provider, attempt_context: AttemptContext, serve: Serve) -> None:
    def pages(request: Request, connection: Any) -> None:
        page = int(parse_qs(urlsplit(request.target).query)["page"][0])
        tags = [attempt_context.marker] if page == 2 else ["another"]
        respond_with(200, {"events": [{"id": page, "tags": tags}] if page < 5 else []})(request, connection)

    call, server = ActionCall("event", {"title": "Rolled back"}), serve(pages)
    assert (
        datadog.observe(ConnectionConfig(server.url, {}, CREDENTIALS), call, attempt_context).state
        is ObservedState.DESIRED
    )
    repeating_server = serve(respond_with(200, {"events": [{"id": 1, "tags": ["another"]}]}))
    assert (
        datadog.observe(ConnectionConfig(repeating_server.url, {}, CREDENTIALS), call, attempt_context).state
        is ObservedState.OTHER
    )
    assert len(repeating_server.requests) == 2, "pagination stops at a page with no new events"


def test_events_with_other_tags_are_ignored(datadog: Provider, serve: Serve, attempt_context: AttemptContext) -> None:
    server = serve(respond_with(200, {"events": [{"tags": ["another"], "text": attempt_context.marker}]}))
    observation = datadog.observe(
        ConnectionConfig(server.url, {}, CREDENTIALS), ActionCall("event", {"title": "x"}), attempt_context
    )
    assert observation.state is ObservedState.OTHER


@pytest.mark.parametrize(
    ("permissions", "level", "code"),
    [("no_query", "error", "timeseries_query"), ("no_events", "warning", "events_read")],
)
def test_missing_scopes_are_named(
    datadog: Provider, access: ConnectionConfig, simulators: Simulators, permissions: str, level: str, code: str
) -> None:
    simulators.update_settings("datadog", rights=permissions)
    assert (level, code) in {(finding.level, finding.code) for finding in datadog.check_connection(access)}


def test_preflight_warns_about_unknown_service(datadog: Provider, connect: Connect) -> None:
    findings = datadog.check_connection(connect("datadog", settings={"service": "nobody"}))
    assert "error_rate" in {finding.code for finding in findings if finding.level == "warning"}


def test_key_of_other_organisation_gives_unknown_result(datadog: Provider, connect: Connect) -> None:
    wrong_access = connect("datadog", credentials={"app_key": "dd-app-simulated-pulse"})
    assert run_check(datadog, wrong_access, "error_rate").passed is None


def test_overlong_event_text_fails_validation(datadog: Provider) -> None:
    assert datadog.validate_action(ActionCall("event", {"title": "x" * 501}))
    assert datadog.validate_action(ActionCall("event", {"title": "x", "text": "x" * 3801}))


def test_webhook_uses_shared_secret_and_has_no_delivery_id(datadog: Provider) -> None:
    assert isinstance(datadog.hook, SharedSecretScheme)
    assert datadog.hook.accepts({"Authorization": "Bearer s3cret-9"}, b"{}", "s3cret-9", 0)
    assert not datadog.hook.accepts({"Authorization": "Bearer other"}, b"{}", "s3cret-9", 0)
    payload = {"transition": "Recovered", "cycle": "abc"}
    assert datadog.hook.identity_of({}, payload) is None
    assert datadog.hook.event_of({}, payload) == "Recovered"
