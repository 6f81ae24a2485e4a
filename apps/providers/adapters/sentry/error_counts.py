"""Counts recent errors from Sentry's time series, and distrusts a low count if Sentry dropped events.

Source: GET …/events-timeseries/ and …/stats_v2/ in the API. The last bucket may be marked `incomplete`.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from itertools import pairwise
from typing import Any

from apps.providers.adapters.sentry.client import get_json, get_project_id, organisation_path
from rollback_portal.sdk.api_client import require_timestamp
from rollback_portal.sdk.check_support import evaluate_measurement, parse_finite, unknown_result
from rollback_portal.sdk.contract import Check, CheckResult, ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import dig

MAX_BUCKETS = 1440
INTERVALS = (60, 300, 900, 1800, 3600, 14400, 86400)  # seconds
MAX_LAG_SECONDS = 300
MAX_INCOMPLETE_BUCKETS = 5  # at the end of the series
DROPPED_OUTCOMES = ("rate_limited", "abuse", "cardinality_limited")


@dataclass(frozen=True)
class WindowTotal:
    """The event total over a window's complete buckets. `until` is the end of the latest bucket."""

    events: float
    seconds: float
    until: datetime


def measure_error_count(check: Check, access: ConnectionConfig, parameters: Mapping[str, Any]) -> CheckResult:
    """Measure the number of error events in the window. Raises ProviderError."""
    counts = fetch_bucket_counts(access, parameters, dataset="errors", search=parameters.get("query") or "")
    total = sum_window(parameters, counts)
    if total is None:
        return evaluate_measurement(check, parameters, value=None)  # reports "no data"

    # A count of zero passes any upper limit ("below"), so make sure that the application still reports errors at all.
    is_zero_against_limit = total.events == 0 and parameters.get("below") is not None
    if is_zero_against_limit and not _has_recent_errors(access, parameters):
        message = "received no errors in the last 24 hours, so the application may have stopped reporting"
        return unknown_result(f"{check.title}: Sentry has {message}.")
    result = evaluate_measurement(
        check, parameters, total.events, samples=int(total.events), window_seconds=total.seconds, as_of=total.until
    )
    return _account_for_dropped_errors(access, parameters, result)


def fetch_bucket_counts(
    access: ConnectionConfig, parameters: Mapping[str, Any], dataset: str, search: str
) -> dict[float, float]:
    """Return each complete bucket's count, keyed by its start in epoch seconds. Raises ProviderError."""
    interval = _choose_interval(parameters)
    # Request extra time, because the latest buckets may be incomplete.
    period_seconds = _get_window_seconds(parameters) + MAX_INCOMPLETE_BUCKETS * interval
    query = {
        "dataset": dataset,
        "yAxis": "count()",
        "statsPeriod": f"{math.ceil(period_seconds / 60)}m",
        "interval": interval,
        "project": get_project_id(access),
        "environment": parameters.get("environment") or access.settings.get("environment"),
        "query": search,
    }
    body = get_json(access, f"{organisation_path(access)}/events-timeseries/", query, "Recent event counts")
    time_series = dig(body, "timeSeries")
    if time_series == []:
        return {}
    buckets = dig(time_series, 0, "values")
    if not isinstance(buckets, list):
        raise ProviderError("Sentry returned an invalid time series.")

    counts = {}
    for bucket in buckets:
        if dig(bucket, "incomplete") is True:
            continue
        start_ms = parse_finite(dig(bucket, "timestamp"))
        count = parse_finite(dig(bucket, "value"))
        if start_ms is not None and count is not None:
            counts[start_ms / 1000] = count
    return counts


def sum_window(parameters: Mapping[str, object], counts: Mapping[float, float]) -> WindowTotal | None:
    """Sum the latest time buckets that cover the check's window. `counts` is keyed by bucket start in epoch seconds.

    Return None if the buckets are too few, too coarse or not contiguous. Raises ProviderError if they are stale.
    """
    window_seconds = _get_window_seconds(parameters)
    bucket_starts = sorted(counts)
    # Take the bucket length from the data. With fewer than two buckets, assume the length that was requested.
    spacings = [later - earlier for earlier, later in pairwise(bucket_starts)]
    bucket_seconds = min(spacings, default=_choose_interval(parameters))
    bucket_count = math.ceil(window_seconds / bucket_seconds)
    if bucket_seconds > window_seconds or len(bucket_starts) < bucket_count:
        return None

    window_starts = bucket_starts[-bucket_count:]
    span_seconds = window_starts[-1] - window_starts[0]
    contiguous_span_seconds = (bucket_count - 1) * bucket_seconds
    tolerance_seconds = bucket_seconds / 2
    if span_seconds > contiguous_span_seconds + tolerance_seconds:
        return None  # the series has gaps, so the total is unknown

    until = require_timestamp(window_starts[-1] + bucket_seconds, "Sentry")
    max_age = timedelta(seconds=MAX_LAG_SECONDS + MAX_INCOMPLETE_BUCKETS * bucket_seconds)
    if datetime.now(UTC) - until > max_age:
        message = f"Sentry's data is stale. The latest complete data point is from {until:%Y-%m-%d %H:%M} UTC."
        raise ProviderError(message)
    events = sum(counts[start] for start in window_starts)
    return WindowTotal(events, seconds=bucket_count * bucket_seconds, until=until)


def count_dropped_errors(access: ConnectionConfig, hours: int = 1) -> float:
    """Return how many errors Sentry dropped recently (quota, rate limit, abuse). Raises ProviderError."""
    query = {
        "field": "sum(quantity)",
        "groupBy": "outcome",
        "category": "error",
        "statsPeriod": f"{hours}h",
        "interval": "1h",
        "project": get_project_id(access),
    }
    body = get_json(access, f"{organisation_path(access)}/stats_v2/", query, "Usage statistics")
    groups = dig(body, "groups")
    if not isinstance(groups, list):
        raise ProviderError("Sentry returned invalid usage statistics.")
    dropped_counts = [
        dig(group, "totals", "sum(quantity)") for group in groups if dig(group, "by", "outcome") in DROPPED_OUTCOMES
    ]
    return sum(parse_finite(count) or 0 for count in dropped_counts)


def _has_recent_errors(access: ConnectionConfig, parameters: Mapping[str, Any]) -> bool:
    """Return True if any error arrived in the last 24 hours. Sentry reports missing data as zeros."""
    query = {
        "field": "count()",
        "dataset": "errors",
        "statsPeriod": "24h",
        "project": get_project_id(access),
        "environment": parameters.get("environment") or access.settings.get("environment"),
    }
    body = get_json(access, f"{organisation_path(access)}/events/", query, "The 24-hour error count")
    return bool(parse_finite(dig(body, "data", 0, "count()")))


def _get_window_seconds(parameters: Mapping[str, Any]) -> float:
    return float(parameters["window_minutes"]) * 60


def _choose_interval(parameters: Mapping[str, object]) -> int:
    """Return the shortest bucket length in seconds that covers the window with at most `MAX_BUCKETS` buckets."""
    window_seconds = _get_window_seconds(parameters)
    for interval in INTERVALS:
        if window_seconds / interval <= MAX_BUCKETS:
            return interval
    return max(INTERVALS)


def _account_for_dropped_errors(
    access: ConnectionConfig, parameters: Mapping[str, Any], result: CheckResult
) -> CheckResult:
    """Add a note to the result if Sentry dropped errors, which makes its count too low.

    A check that passed an upper limit ("below") can then not be trusted, so it becomes unknown (`passed=None`).
    """
    window_hours = math.ceil(float(parameters["window_minutes"]) / 60)
    try:
        dropped_count = count_dropped_errors(access, hours=max(1, window_hours))
    except ProviderError as error:
        message = f"Could not determine whether Sentry dropped errors: {error}"
        return replace(result, readings=(*result.readings, ("unknown", message)))
    if not dropped_count:
        return result
    message = (
        f"Sentry recently dropped {dropped_count:.0f} errors (quota or rate limit), so the actual count is higher."
    )
    passed_upper_limit = result.passed and parameters.get("below") is not None
    passed = None if passed_upper_limit else result.passed
    return replace(
        result, passed=passed, message=f"{result.message} {message}", readings=(*result.readings, ("unknown", message))
    )
