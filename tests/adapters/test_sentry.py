"""Sentry adapter: metrics from complete buckets, dropped events, idempotent releases and deploy lookup."""

import time
from typing import Any
from urllib.parse import parse_qs, urlsplit

import pytest

from apps.providers.registry import get_provider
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
from tests.adapters.interfaces import excerpt
from tests.adapters.support.raw import RawRequest as Request
from tests.adapters.support.raw import respond_with
from tests.simulators.fixtures import send_request

DEFAULT_PARAMETERS = {"window_minutes": 5, "below": 5}
PREVIOUS_DEPLOYMENT = "dpl_4Hc9nWbK"


@pytest.fixture
def sentry() -> Provider:
    """The adapter."""
    return get_provider("sentry")


@pytest.fixture
def access(connect: Connect) -> ConnectionConfig:
    """Connection config for the simulator."""
    return connect("sentry")


def connect_organisation(connect: Connect, simulators: Simulators, slug: str) -> ConnectionConfig:
    """Return the connection config for another organisation."""
    description = simulators.account("sentry")["organisations"][slug]
    return connect("sentry", settings=description["settings"], credentials=description["credentials"])


def run_check(sentry: Provider, access: ConnectionConfig, check: str, **parameters: Any) -> CheckResult:
    """Run a check with a five-minute window and an upper limit of 5, unless `parameters` override them."""
    return sentry.run_check(access, ActionCall(check, {**DEFAULT_PARAMETERS, **parameters}))


def test_error_rate_falls_after_rollback(
    sentry: Provider,
    access: ConnectionConfig,
    connect: Connect,
    simulators: Simulators,
    attempt_context: AttemptContext,
) -> None:
    # The simulated site starts on a bad release with a 12% error rate.
    broken = run_check(sentry, access, "error_rate")
    assert (broken.passed, round(broken.value or 0)) == (False, 12)
    assert broken.samples
    slow = run_check(sentry, access, "latency_p95", below=300)
    assert slow.passed is False
    rollback = ActionCall("rollback", {"deployment": PREVIOUS_DEPLOYMENT})
    get_provider("vercel").apply(connect("vercel"), rollback, attempt_context)
    simulators.advance(30)
    assert run_check(sentry, access, "error_rate").passed is False, (
        "the window still includes errors from before the rollback"
    )
    simulators.advance(8 * 60)
    healthy = run_check(sentry, access, "error_rate")
    # The check passes with a rate below 1%; `or 9` makes a missing value fail.
    assert (healthy.passed, (healthy.value or 9) < 1) == (True, True)
    assert run_check(sentry, access, "latency_p95", below=300).passed is True
    assert run_check(sentry, access, "error_events", below=20).passed is True


def test_injected_spike_shows_in_five_minute_window(sentry: Provider, connect: Connect, simulators: Simulators) -> None:
    pulse = connect_organisation(connect, simulators, "pulse")
    assert run_check(sentry, pulse, "error_rate").passed is True
    # Raise the error rate to 6% for the last eight minutes.
    simulators.run_action("site", "rise", organisation="pulse", percent=6, since_minutes=8)
    spike = run_check(sentry, pulse, "error_rate")
    assert (spike.passed, round(spike.value or 0)) == (False, 6)
    simulators.run_action("site", "fall", organisation="pulse")
    simulators.advance(8 * 60)
    assert run_check(sentry, pulse, "error_rate").passed is True


def test_hourly_metric_rejects_five_minute_window(sentry: Provider, access: ConnectionConfig) -> None:
    call = ActionCall("crash_free_sessions", {"window_minutes": 5, "above": 99})
    (problem,) = sentry.validate_check(call)
    assert "at least 60 minutes" in problem
    # None means that the check could not be evaluated.
    assert sentry.run_check(access, call).passed is None


def test_session_window_is_widened_to_whole_hours(sentry: Provider, connect: Connect, simulators: Simulators) -> None:
    check_result = run_check(
        sentry, connect_organisation(connect, simulators, "derrimut"), "crash_free_sessions", window_minutes=90
    )
    # A 90-minute window is widened to three hourly buckets.
    assert check_result.window_seconds == 3 * 3600
    assert check_result.samples
    assert 90 < (check_result.value or 0) <= 100


def test_broken_release_fails_crash_free_sessions_check(sentry: Provider, access: ConnectionConfig) -> None:
    check_result = run_check(sentry, access, "crash_free_sessions", window_minutes=60, below=None, above=99)
    assert check_result.passed is False
    assert (check_result.samples or 0) > 100


def test_no_data_is_inconclusive(sentry: Provider, access: ConnectionConfig, simulators: Simulators) -> None:
    simulators.run_action("site", "silence", organisation="motion-mavericks", since_minutes=200)
    for check in ("error_rate", "latency_p95", "crash_free_sessions"):
        check_result = run_check(sentry, access, check, window_minutes=60, below=100)
        assert (check_result.passed, check_result.value) == (None, None), check
        assert check_result.requests == (None if check == "crash_free_sessions" else 0), "there were requests earlier"
    simulators.update_settings("sentry", traces=False)
    assert run_check(sentry, access, "error_rate").requests is None


def test_client_errors_are_not_failures(sentry: Provider, access: ConnectionConfig, simulators: Simulators) -> None:
    simulators.run_action("site", "rise", organisation="motion-mavericks", percent=0, since_minutes=20)
    simulators.update_settings("sentry", client_error_percent=30)
    result = run_check(sentry, access, "error_rate")
    assert (result.passed, result.value, result.failures) == (True, 0, 0)


@pytest.mark.parametrize("check", ["error_rate", "latency_p95"])
def test_samples_are_not_extrapolated(
    sentry: Provider, access: ConnectionConfig, simulators: Simulators, check: str
) -> None:
    simulators.update_settings("sentry", sample_rate=0.1)
    result = run_check(sentry, access, check)
    assert 120 <= (result.samples or 0) <= 140
    assert result.requests == 10 * (result.samples or 0)


@pytest.mark.parametrize("check", ["error_rate", "latency_p95"])
def test_dropped_spans_can_fail_a_check_but_not_pass_it(
    sentry: Provider, access: ConnectionConfig, simulators: Simulators, check: str
) -> None:
    simulators.update_settings("sentry", dropped_percent=50)
    assert run_check(sentry, access, check, below=1000).passed is True, "errors have their own quota"
    simulators.update_settings("sentry", dropped_span_percent=50)
    result = run_check(sentry, access, check, below=1000)
    assert (result.passed, bool(result.value), bool(result.incomplete_reason)) == (None, True, True)
    assert run_check(sentry, access, check, below=1).passed is False


def test_requests_without_status_are_inconclusive(
    sentry: Provider, access: ConnectionConfig, simulators: Simulators
) -> None:
    simulators.update_settings("sentry", statuses=False)
    check_result = run_check(sentry, access, "error_rate")
    assert check_result.passed is None
    assert "has a status" in check_result.message


def test_low_count_is_inconclusive_while_sentry_drops_events(
    sentry: Provider, access: ConnectionConfig, simulators: Simulators
) -> None:
    simulators.update_settings("sentry", dropped_percent=95)
    check_result = run_check(sentry, access, "error_events", below=40)
    # The count is below the limit, but the result is unknown (None).
    assert (0 < (check_result.value or 0) < 40, check_result.passed) == (True, None)
    assert check_result.incomplete_reason in check_result.message
    assert check_result.incomplete_reason
    simulators.update_settings("sentry", dropped_percent=50)
    assert run_check(sentry, access, "error_events").passed is False, (
        "a count above the threshold fails even if events were dropped"
    )
    assert "quota" in {finding.code for finding in sentry.check_connection(access) if finding.level == "warning"}


class FakeSentry:
    """A fake Sentry that serves the given time series, reports no dropped events and records queries."""

    def __init__(self, values: Any, stats_status: int = 200, daily_count: Any = 3) -> None:
        self.values, self.stats_status, self.daily_count = values, stats_status, daily_count
        self.queries: list[dict[str, list[str]]] = []

    def __call__(self, request: Request, connection: Any) -> None:
        """Respond by path: dropped-event statistics, the daily event count, the project list, or the time series."""
        if "stats_v2" in request.target:
            respond_with(self.stats_status, {"groups": []} if self.stats_status == 200 else {"detail": "no"})(
                request, connection
            )
            return
        if "/events/" in request.target:
            respond_with(200, {"data": [{"count()": self.daily_count}]})(request, connection)
            return
        if "/projects/" in request.target:
            respond_with(200, [{"id": "41", "slug": "shop"}])(request, connection)
            return
        self.queries.append(parse_qs(urlsplit(request.target).query))
        start_minute = int(time.time()) // 60 - 12
        values = [{**point, "timestamp": (start_minute + point["timestamp"]) * 60_000} for point in self.values]
        respond_with(200, {"timeSeries": [{"values": values, "yAxis": "count()"}]})(request, connection)

    def access(self, serve: Serve) -> ConnectionConfig:
        """Start the server and return its connection config."""
        settings = {"organization": "acme", "project": "shop", "environment": "production"}
        return ConnectionConfig(serve(self).url, settings, {"token": "token-123"})


def build_bucket(minute: int, value: Any, incomplete: bool = False) -> dict[str, Any]:
    """Return a time series bucket. Minute 11 is the one that has just ended."""
    return {"timestamp": minute, "value": value, "incomplete": incomplete}


def test_incomplete_buckets_are_ignored(sentry: Provider, serve: Serve) -> None:
    fake_sentry = FakeSentry(
        [
            *(build_bucket(minute, 1) for minute in range(10)),
            build_bucket(10, 0, incomplete=True),
            build_bucket(11, 0, incomplete=True),
        ]
    )
    check_result = run_check(sentry, fake_sentry.access(serve), "error_events")
    # The window covers the last five complete buckets, with one error each.
    assert (check_result.value, check_result.window_seconds) == (5, 300)
    assert check_result.as_of
    # The data ends two minutes ago, before the incomplete buckets.
    assert 120 <= time.time() - check_result.as_of.timestamp() < 240
    (query,) = fake_sentry.queries
    assert query["interval"] == ["60"]
    assert query["dataset"] == ["errors"]
    assert query["project"] == ["41"], "older servers accept only numeric project IDs"
    assert query["environment"] == ["production"]


GAPS = {
    "nothing": [],
    "too few buckets": [build_bucket(9, 0)],
    "only incomplete buckets": [build_bucket(minute, 0, incomplete=True) for minute in range(10)],
    "nulls": [build_bucket(minute, None) for minute in range(10)],
    "NaN": [build_bucket(minute, "NaN") for minute in range(10)],
    "gap": [build_bucket(minute, 0) for minute in (1, 2, 3, 8, 9)],
    "coarser than the window": [build_bucket(minute, 0) for minute in (-109, -49, 11)],
    "yesterday's": [build_bucket(minute - 1440, 0) for minute in range(10)],
}


@pytest.mark.parametrize("values", GAPS.values(), ids=GAPS.keys())
def test_incomplete_window_counts_as_no_data(sentry: Provider, serve: Serve, values: list[Any]) -> None:
    check_result = run_check(sentry, FakeSentry(values).access(serve), "error_events", below=100)
    assert (check_result.passed, check_result.value) == (None, None)


@pytest.mark.parametrize(("daily_count", "holds"), [(3, True), (0, None), (None, None)])
def test_zero_errors_pass_only_if_application_reports_events(
    sentry: Provider, serve: Serve, daily_count: int | None, holds: bool | None
) -> None:
    """Zero errors is inconclusive (None) if the project has had no events all day, or the count is unknown."""
    access = FakeSentry([build_bucket(minute, 0) for minute in range(10)], daily_count=daily_count).access(serve)
    assert run_check(sentry, access, "error_events").passed is holds
    assert run_check(sentry, access, "error_events", below=None, above=5).passed is False


def test_check_passes_when_dropped_event_count_is_unknown(sentry: Provider, serve: Serve) -> None:
    fake_sentry = FakeSentry([build_bucket(minute, 0) for minute in range(10)], stats_status=404)
    check_result = run_check(sentry, fake_sentry.access(serve), "error_events")
    assert check_result.passed is True
    # One (status, text) reading says that the dropped-event count is unknown.
    assert ("unknown", True) in [
        (mark, "whether Sentry dropped errors" in text) for mark, text in check_result.readings
    ]


@pytest.mark.parametrize("body", ['"Too many requests"', "Too many requests", '{"detail": "70 requests in 1 second"}'])
def test_rate_limit_uses_reset_header_regardless_of_body(
    sentry: Provider, serve: Serve, attempt_context: AttemptContext, body: str
) -> None:
    def limited(request: Request, connection: Any) -> None:
        head = f"HTTP/1.1 429 Too Many\r\nX-Sentry-Rate-Limit-Reset: {int(time.time()) + 50}\r\n"
        connection.sendall(f"{head}Content-Length: {len(body)}\r\nConnection: close\r\n\r\n{body}".encode())

    access = ConnectionConfig(serve(limited).url, {"organization": "acme", "project": "shop"}, {"token": "token-123"})
    outcome = sentry.apply(access, ActionCall("release", {"version": "shop@1"}), attempt_context)
    assert outcome.kind is OutcomeKind.RETRY_LATER
    assert 20 < (outcome.retry_after_seconds or 0) <= 50


def test_invalid_query_reports_parse_error(sentry: Provider, access: ConnectionConfig) -> None:
    check_result = run_check(sentry, access, "error_events", query='release:"half')
    assert check_result.passed is None
    assert "Sentry returned 400" in check_result.message
    assert "Parse error" in check_result.message


@pytest.mark.parametrize("version", ["shop@2.31.0+b/7", "portal release 3", "ünï"])
def test_version_with_special_characters_is_url_encoded(
    sentry: Provider, access: ConnectionConfig, attempt_context: AttemptContext, version: str
) -> None:
    release, deploy = ActionCall("release", {"version": version}), ActionCall("deploy", {"version": version})
    assert sentry.apply(access, deploy, attempt_context).kind is OutcomeKind.REJECTED, "the release does not exist yet"
    assert sentry.apply(access, release, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert sentry.observe(access, release).state is ObservedState.DESIRED
    assert sentry.apply(access, deploy, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert sentry.observe(access, deploy, attempt_context).state is ObservedState.DESIRED


@pytest.mark.parametrize("version", [".", "..", " a", "a\nb", "a" * 201])
def test_invalid_version_is_rejected_before_sending(
    sentry: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators, version: str
) -> None:
    assert (
        sentry.apply(access, ActionCall("release", {"version": version}), attempt_context).kind is OutcomeKind.REJECTED
    )
    assert simulators.journal("sentry") == []


def test_creating_release_is_idempotent(
    sentry: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    call = ActionCall("release", {"version": "portal@9.9.9", "commit": "4be02aa"})
    outcomes = [sentry.apply(access, call, attempt_context) for _ in range(2)]
    # Sentry returns 208 (Already Reported) for an existing release.
    assert [(outcome.kind, outcome.status) for outcome in outcomes] == [
        (OutcomeKind.SUCCEEDED, 201),
        (OutcomeKind.SUCCEEDED, 208),
    ]
    assert len(simulators.effects("sentry")) == 1


def test_deploy_lookup_follows_pagination(
    sentry: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    call = ActionCall("deploy", {"version": "portal@2.30.4"})
    assert sentry.apply(access, call, attempt_context).kind is OutcomeKind.SUCCEEDED
    # With one deploy per page, four other steps' deploys push this one off the first page.
    simulators.update_settings("sentry", page=1)
    for number in range(4):
        other_attempt = AttemptContext(f"i{number}", f"a{number}", f"other-{number}", "Another")
        assert sentry.apply(access, call, other_attempt).kind is OutcomeKind.SUCCEEDED
    assert sentry.observe(access, call, attempt_context).state is ObservedState.DESIRED


def test_preflight_reports_missing_token_scopes(
    sentry: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.update_settings("sentry", scopes=["org:read"])
    assert {finding.code for finding in sentry.check_connection(access) if finding.level == "warning"} == {
        "project:releases",
        "webhook-secret",
    }
    assert sentry.apply(access, ActionCall("release", {"version": "x"}), attempt_context).kind is OutcomeKind.REJECTED
    simulators.update_settings("sentry", scopes=["project:releases"])
    assert {finding.level for finding in sentry.check_connection(access)} == {"error"}


def test_another_organizations_project_is_not_visible(sentry: Provider, connect: Connect) -> None:
    findings = sentry.check_connection(connect("sentry", settings={"organization": "pulse"}))
    assert [finding.level for finding in findings] == ["error"]
    findings = sentry.check_connection(connect("sentry", settings={"project": "nobody"}))
    assert "project" in {finding.code for finding in findings if finding.level == "error"}


@pytest.mark.parametrize("operation", [name for name in excerpt.load_operations("sentry") if name.startswith("GET")])
def test_simulator_requires_a_documented_scope(
    operation: str, access: ConnectionConfig, simulators: Simulators
) -> None:
    path_params = {"organization_id_or_slug": access.settings["organization"], "version": "portal@2.30.4"}
    url = access.base_url + operation.removeprefix("GET ").format(**path_params)
    auth_headers = {"Authorization": f"Bearer {access.credentials['token']}"}
    simulators.update_settings("sentry", scopes=["team:read"])
    assert send_request(url, headers=auth_headers).status == 403
    simulators.update_settings("sentry", scopes=excerpt.load_operations("sentry")[operation]["scopes"][:1])
    assert send_request(url, headers=auth_headers).status != 403


@pytest.mark.parametrize("client_error_percent", [0, 60])
def test_failures_without_a_status_code_are_counted(
    sentry: Provider, access: ConnectionConfig, simulators: Simulators, client_error_percent: int
) -> None:
    """Half of the simulated site's 12% of failures have no status code."""
    simulators.update_settings("sentry", client_error_percent=client_error_percent)
    assert run_check(sentry, access, "error_rate").value == pytest.approx(12, abs=0.5)
