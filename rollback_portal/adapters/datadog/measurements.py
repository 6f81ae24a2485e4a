"""Datadog metric checks: error rate, p95 latency and custom queries."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from rollback_portal.adapters.datadog.client import (
    INGESTION_DELAY_SECONDS,
    QueryWindow,
    build_window,
    find_query_with_data,
    query_points,
)
from rollback_portal.sdk.check_support import Coverage, evaluate_measurement, evaluate_with_coverage, unknown_result
from rollback_portal.sdk.contract import Check, CheckResult, ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import sanitise_text
from rollback_portal.sdk.timestamps import parse_timestamp

# The names that Datadog's tracers give to incoming requests, in order of preference.
SERVER_OPERATIONS = (
    "http.server.request",
    "web.request",
    "express.request",
    "fastify.request",
    "koa.request",
    "next.request",
    "django.request",
    "flask.request",
    "fastapi.request",
    "rack.request",
    "servlet.request",
    "netty.request",
    "aspnet_core.request",
    "laravel.request",
    "symfony.request",
)
FALLBACK_OPERATION = "http.request"  # incoming requests in Go, but outgoing calls in Node.js and others
CLIENT_OPERATIONS = (FALLBACK_OPERATION, "http.client.request", "requests.request", "okhttp.request")
HISTORY_MINUTES = 24 * 60  # a service with requests in this period is idle, not misconfigured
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

    A service without failures reports no error points, which means 0.
    """
    time_window = build_window(float(parameters["window_minutes"]))
    operation = choose_operation(access)
    hits = _query_count(access, operation, "hits", time_window)
    requests = sum(value for _, value in hits)
    if not requests or _is_stale(time_window, hits):
        return _build_no_requests_result(check, access, parameters, operation, time_window, hits)
    failures = sum(value for _, value in _query_count(access, operation, "errors", time_window))
    coverage = _get_coverage(time_window, hits)
    percent = 100 * failures / requests
    return evaluate_with_coverage(check, parameters, percent, coverage, requests=requests, failures=failures)


def measure_latency_p95(check: Check, access: ConnectionConfig, parameters: Mapping[str, Any]) -> CheckResult:
    """Return the highest p95 latency of any point in the window, in milliseconds.

    The maximum is used because percentiles cannot be aggregated. Raises ProviderError.
    """
    time_window = build_window(float(parameters["window_minutes"]))
    operation = choose_operation(access)
    hits = _query_count(access, operation, "hits", time_window)
    requests = sum(value for _, value in hits)
    if not requests or _is_stale(time_window, hits):
        return _build_no_requests_result(check, access, parameters, operation, time_window, hits)
    query = f"p95:trace.{operation}{_build_scope(access)}.rollup({time_window.interval})"
    series = query_points(access, time_window, query, "The p95 latency")
    if _is_stale(time_window, series):
        return _build_no_data_result(check, parameters, time_window, series)
    highest_ms = 1000 * max(seconds for _, seconds in series)
    return evaluate_with_coverage(check, parameters, highest_ms, _get_coverage(time_window, hits), requests=requests)


def measure_custom_query(check: Check, access: ConnectionConfig, parameters: Mapping[str, Any]) -> CheckResult:
    """Return a custom metric query aggregated over the window. Raises ProviderError."""
    time_window = build_window(float(parameters["window_minutes"]))
    series = query_points(access, time_window, parameters["query"], "The query")
    if not series or _is_stale(time_window, series):
        return _build_no_data_result(check, parameters, time_window, series)
    aggregate = AGGREGATORS[parameters.get("aggregation") or "avg"]
    values = [value for _, value in series]
    last_point_start, _ = series[-1]
    as_of = parse_timestamp(min(last_point_start + time_window.interval, time_window.until), allow_epoch=True)
    window_seconds = time_window.until - time_window.since
    return evaluate_measurement(check, parameters, aggregate(values), window_seconds=window_seconds, as_of=as_of)


def choose_operation(access: ConnectionConfig) -> str:
    """Return the configured operation, or else the one under which the service reports incoming requests."""
    if access.settings.get("operation"):
        return _get_name_setting(access, "operation")
    return find_active_operation(access, SERVER_OPERATIONS) or FALLBACK_OPERATION


def find_active_operation(access: ConnectionConfig, operations: Sequence[str]) -> str | None:
    """Return the first of the operations that the service reported in the last day. Raises ProviderError."""
    history = replace(build_window(HISTORY_MINUTES), interval=3600)
    queries = [_build_count_query(access, operation, "hits", history) for operation in operations]
    index = find_query_with_data(access, history, queries)
    return None if index is None else operations[index]


def _query_count(access: ConnectionConfig, operation: str, metric: str, time_window: QueryWindow) -> Points:
    query = _build_count_query(access, operation, metric, time_window)
    return query_points(access, time_window, query, f"The number of {metric}")


def _build_count_query(access: ConnectionConfig, operation: str, metric: str, time_window: QueryWindow) -> str:
    """Return the query that counts the operation's `hits` or `errors`. Raises ProviderError."""
    return f"sum:trace.{operation}.{metric}{_build_scope(access)}.as_count().rollup(sum, {time_window.interval})"


def _build_scope(access: ConnectionConfig) -> str:
    tags = [f"{name}:{_get_name_setting(access, name)}" for name in ("service", "env") if access.settings.get(name)]
    return "{" + (",".join(tags) or "*") + "}"


def _get_name_setting(access: ConnectionConfig, setting: str) -> str:
    name = access.settings[setting]
    if not NAME_RE.fullmatch(name):
        raise ProviderError(
            f"Invalid Datadog name “{sanitise_text(name)}”: use only letters, digits, “_”, “.”, “/” and “-”."
        )
    return name


def _is_stale(time_window: QueryWindow, series: Points) -> bool:
    return not series or time_window.until - series[-1][0] > (MAX_MISSING_POINTS + 1) * time_window.interval


def _get_coverage(time_window: QueryWindow, hits: Points) -> Coverage:
    delay_seconds = INGESTION_DELAY_SECONDS + time_window.interval
    return Coverage.from_counts(dict(hits), time_window.since, time_window.until, time_window.interval, delay_seconds)


def _build_no_requests_result(
    check: Check,
    access: ConnectionConfig,
    parameters: Mapping[str, object],
    operation: str,
    time_window: QueryWindow,
    hits: Points,
) -> CheckResult:
    """Return the result for a service that is idle, or whose data is missing or stale."""
    if not any(count for _, count in hits) and find_active_operation(access, [operation]):
        return evaluate_with_coverage(check, parameters, None, _get_coverage(time_window, hits), requests=0)
    return _build_no_data_result(check, parameters, time_window, hits)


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
