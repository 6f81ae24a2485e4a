"""Datadog metric checks: error rate, p95 latency and custom queries."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import Any

from apps.providers.adapters.datadog.client import QueryWindow, build_window, query_points
from rollback_portal.sdk.check_support import evaluate_measurement, unknown_result
from rollback_portal.sdk.contract import Check, CheckResult, ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import sanitise_text
from rollback_portal.sdk.timestamps import parse_timestamp

DEFAULT_OPERATION = "http.request"
MAX_MISSING_POINTS = 5  # recent points that may be missing before the data counts as stale
NAME_RE = re.compile(r"[A-Za-z0-9_./-]{1,200}")
Points = list[tuple[float, float]]
AGGREGATORS: dict[str, Callable[[list[float]], float]] = {
    "avg": lambda values: sum(values) / len(values),
    "max": max,
    "min": min,
    "sum": sum,
    "last": lambda values: values[-1],
}


def measure_error_rate(check: Check, access: ConnectionConfig, parameters: Mapping[str, Any]) -> CheckResult:
    """Return the percentage of failed requests. Raises ProviderError.

    A service without failures reports no error points, which means 0. One that reports no requests has no data.
    """
    time_window = build_window(float(parameters["window_minutes"]))
    hits = query_points(access, time_window, build_count_query(access, "hits", time_window), "The request count")
    request_count = sum(value for _, value in hits)
    if not request_count or _is_stale(time_window, hits):
        return _build_no_data_result(check, parameters, time_window, hits)
    errors = query_points(access, time_window, build_count_query(access, "errors", time_window), "The error count")
    error_count = sum(value for _, value in errors)
    percentage = 100 * error_count / request_count
    return _build_result(check, parameters, percentage, time_window, hits, samples=round(request_count))


def measure_latency_p95(check: Check, access: ConnectionConfig, parameters: Mapping[str, Any]) -> CheckResult:
    """Return the highest p95 latency of any point in the window, in milliseconds.

    The maximum is used because percentiles cannot be aggregated. Raises ProviderError.
    """
    time_window = build_window(float(parameters["window_minutes"]))
    query = f"p95:trace.{_get_operation(access)}{_build_scope(access)}.rollup({time_window.interval})"
    series = query_points(access, time_window, query, "The p95 latency")
    if not series or _is_stale(time_window, series):
        return _build_no_data_result(check, parameters, time_window, series)
    highest_ms = 1000 * max(seconds for _, seconds in series)
    return _build_result(check, parameters, highest_ms, time_window, series, samples=None)


def measure_custom_query(check: Check, access: ConnectionConfig, parameters: Mapping[str, Any]) -> CheckResult:
    """Return a custom metric query aggregated over the window. Raises ProviderError."""
    time_window = build_window(float(parameters["window_minutes"]))
    series = query_points(access, time_window, parameters["query"], "The query")
    if not series or _is_stale(time_window, series):
        return _build_no_data_result(check, parameters, time_window, series)
    aggregate = AGGREGATORS[parameters.get("aggregation") or "avg"]
    values = [value for _, value in series]
    return _build_result(check, parameters, aggregate(values), time_window, series, samples=None)


def build_count_query(access: ConnectionConfig, metric: str, time_window: QueryWindow) -> str:
    """Return the query that counts the service's `hits` or `errors`. Raises ProviderError."""
    return (
        f"sum:trace.{_get_operation(access)}.{metric}{_build_scope(access)}.as_count().rollup(sum, "
        f"{time_window.interval})"
    )


def _get_operation(access: ConnectionConfig) -> str:
    return _get_name_setting(access, "operation", DEFAULT_OPERATION)


def _build_scope(access: ConnectionConfig) -> str:
    tags = [f"{name}:{_get_name_setting(access, name)}" for name in ("service", "env") if access.settings.get(name)]
    return "{" + (",".join(tags) or "*") + "}"


def _get_name_setting(access: ConnectionConfig, setting: str, default: str = "") -> str:
    name = access.settings.get(setting) or default
    if not NAME_RE.fullmatch(name):
        raise ProviderError(
            f"Invalid Datadog name “{sanitise_text(name)}”: use only letters, digits, “_”, “.”, “/” and “-”."
        )
    return name


def _is_stale(time_window: QueryWindow, series: Points) -> bool:
    return not series or time_window.until - series[-1][0] > (MAX_MISSING_POINTS + 1) * time_window.interval


def _build_result(
    check: Check,
    parameters: Mapping[str, object],
    measured_value: float,
    time_window: QueryWindow,
    series: Points,
    samples: int | None,
) -> CheckResult:
    last_point_start, _ = series[-1]
    last_point_end = min(last_point_start + time_window.interval, time_window.until)
    as_of = parse_timestamp(last_point_end, allow_epoch=True)
    window_seconds = time_window.until - time_window.since
    return evaluate_measurement(
        check, parameters, measured_value, samples=samples, window_seconds=window_seconds, as_of=as_of
    )


def _build_no_data_result(
    check: Check, parameters: Mapping[str, object], time_window: QueryWindow, series: Points
) -> CheckResult:
    """Return an unknown result for missing or stale data."""
    if not series:
        return evaluate_measurement(check, parameters, None, window_seconds=time_window.until - time_window.since)
    last_timestamp, _ = series[-1]
    age_minutes = (time_window.until - last_timestamp) / 60
    message = (
        f"{check.title}: no current data. The latest data point in Datadog is {age_minutes:.0f} min old or "
        "has no requests."
    )
    return unknown_result(message)
