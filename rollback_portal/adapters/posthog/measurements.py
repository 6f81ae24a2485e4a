"""PostHog metrics: active users, event counts, sessions with exceptions and web vitals.

Every query also counts all events in the window. If there are none, reporting is down and the value is unknown.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from rollback_portal.adapters.posthog.client import query_row
from rollback_portal.sdk.check_support import evaluate_measurement, parse_finite
from rollback_portal.sdk.contract import Check, CheckResult, ConnectionConfig
from rollback_portal.sdk.timestamps import parse_timestamp

EXCEPTION_EVENT, WEB_VITALS_EVENT = "$exception", "$web_vitals"
VITAL_NAMES = ("LCP", "FCP", "INP")


def measure_active_users(check: Check, access: ConnectionConfig, parameters: Mapping[str, object]) -> CheckResult:
    """Measure the number of distinct users with an event in the window. Raises ProviderError."""
    user_count, *window_stats = _query_window(access, parameters, "uniq(person_id)")
    total_events, _ = window_stats
    return _build_result(check, parameters, user_count, window_stats, samples=total_events)


def measure_event_count(check: Check, access: ConnectionConfig, parameters: Mapping[str, object]) -> CheckResult:
    """Measure how often an event occurred. Raises ProviderError."""
    count, *window_stats = _query_window(access, parameters, "countIf(event = {event})", event=parameters["event"])
    total_events, _ = window_stats
    return _build_result(check, parameters, count, window_stats, samples=total_events)


def measure_failed_sessions(check: Check, access: ConnectionConfig, parameters: Mapping[str, object]) -> CheckResult:
    """Measure the percentage of sessions with an exception. Raises ProviderError."""
    select_sql = "uniqIf($session_id, event = {event}), uniq($session_id)"
    failed_count, session_count, *window_stats = _query_window(access, parameters, select_sql, event=EXCEPTION_EVENT)
    percentage = None
    if failed_count is not None and session_count:
        percentage = 100 * failed_count / session_count
    return _build_result(check, parameters, percentage, window_stats, session_count)


def measure_web_vital_p95(check: Check, access: ConnectionConfig, parameters: Mapping[str, object]) -> CheckResult:
    """Measure the p95 of a web vital in milliseconds. Raises ProviderError."""
    vital = parameters.get("vital") or "LCP"
    property_name = f"$web_vitals_{vital}_value"
    select_sql = f"quantileIf(0.95)(toFloat(properties.{property_name}), event = {{event}}), countIf(event = {{event}})"
    p95, page_loads, *window_stats = _query_window(access, parameters, select_sql, event=WEB_VITALS_EVENT)
    measured_p95 = p95 if page_loads else None
    return _build_result(check, parameters, measured_p95, window_stats, page_loads)


def _query_window(
    access: ConnectionConfig, parameters: Mapping[str, Any], select_sql: str, **values: object
) -> list[Any]:
    """Aggregate the recent events, and return `[*selected numbers, total event count, latest event time]`.

    PostHog binds `values` to the query's `{name}` placeholders.
    """
    window_seconds = round(float(parameters["window_minutes"]) * 60)
    where = f"timestamp > now() - interval {window_seconds} second and timestamp <= now()"
    if host := access.settings.get("host"):
        where += " and properties.$host = {host}"
        values["host"] = host
    hogql = f"select {select_sql}, count(), max(timestamp) from events where {where}"  # noqa: S608 # constant SQL; values are bound
    result_row = query_row(access, hogql, values)
    *numbers, latest_event_at = result_row
    return [*(parse_finite(number) for number in numbers), latest_event_at]


def _build_result(
    check: Check,
    parameters: Mapping[str, object],
    value: float | None,
    window_stats: Sequence[object],
    samples: float | None,
) -> CheckResult:
    """Evaluate a measured value. A window without any events means that reporting is down, so the value is unknown."""
    total_events, latest_event_at = window_stats
    reported_value = value if total_events else None
    return evaluate_measurement(
        check,
        parameters,
        reported_value,
        samples=int(samples or 0),
        as_of=parse_timestamp(str(latest_event_at)) if total_events else None,
    )
