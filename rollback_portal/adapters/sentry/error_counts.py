"""Counts recent events from Sentry's time series, and marks a result as incomplete if Sentry dropped some.

Source: GET …/events-timeseries/ and …/stats_v2/ in the API. The last bucket may be marked `incomplete`.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from itertools import pairwise
from typing import Any

from rollback_portal.adapters.sentry.client import get_json, get_project_id, organisation_path
from rollback_portal.sdk.api_client import require_timestamp
from rollback_portal.sdk.check_support import (
    Coverage,
    evaluate_measurement,
    evaluate_with_coverage,
    parse_finite,
    unknown_result,
)
from rollback_portal.sdk.contract import Check, CheckResult, ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import dig

MAX_BUCKETS = 1440
INTERVALS = (60, 300, 900, 1800, 3600, 14400, 86400)  # seconds
MAX_LAG_SECONDS = 300
INGESTION_DELAY_SECONDS = 90  # Sentry normally marks a bucket as incomplete for this long after its end
MAX_INCOMPLETE_BUCKETS = 5  # at the end of the series
DROPPED_OUTCOMES = ("rate_limited", "abuse", "cardinality_limited")  # not client discards or inbound filters
CATEGORIES_BY_DATASET = {"errors": ("error",), "spans": ("span", "transaction")}


@dataclass(frozen=True)
class Bucket:
    """A time bucket's `events`, which Sentry extrapolates from the `samples` that it stored."""

    events: float
    samples: float


@dataclass(frozen=True)
class WindowTotal:
    """The totals over a window's complete buckets."""

    events: float
    samples: int
    coverage: Coverage


def measure_error_count(check: Check, access: ConnectionConfig, parameters: Mapping[str, Any]) -> CheckResult:
    """Measure the number of error events in the window. Raises ProviderError."""
    total = sum_window(parameters, fetch_buckets(access, parameters, "errors", parameters.get("query") or ""))
    if total is None:
        return evaluate_measurement(check, parameters, value=None)  # reports "no data"

    # A count of zero passes any upper limit ("below"), so make sure that the application still reports errors at all.
    is_zero_against_limit = total.events == 0 and parameters.get("below") is not None
    if is_zero_against_limit and not has_recent_events(access, parameters, "errors"):
        message = "received no errors in the last 24 hours, so the application may have stopped reporting"
        return unknown_result(f"{check.title}: Sentry has {message}.")
    return evaluate_total(check, access, parameters, "errors", total.events, total)


def evaluate_total(
    check: Check,
    access: ConnectionConfig,
    parameters: Mapping[str, Any],
    dataset: str,
    value: float | None,
    total: WindowTotal,
    failures: float | None = None,
) -> CheckResult:
    """Compare `value` with the check's thresholds. The result is incomplete if Sentry dropped the dataset's events."""
    coverage = total.coverage
    notes: Sequence[tuple[str, str]] = ()
    try:
        if dropped_count := count_dropped_events(access, dataset, math.ceil(coverage.window_seconds / 3600)):
            reason = f"Sentry recently dropped {dropped_count:.0f} {dataset} (quota or rate limit)."
            coverage = replace(coverage, incomplete_reason=reason)
    except ProviderError as error:
        notes = (("unknown", f"Could not determine whether Sentry dropped {dataset}: {error}"),)
    requests = total.events if dataset == "spans" else None
    result = evaluate_with_coverage(
        check, parameters, value, coverage, requests=requests, failures=failures, samples=total.samples
    )
    return replace(result, readings=(*result.readings, *notes))


def fetch_buckets(
    access: ConnectionConfig, parameters: Mapping[str, Any], dataset: str, search: str
) -> dict[float, Bucket]:
    """Return each complete bucket, keyed by its start in epoch seconds. Raises ProviderError."""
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
            counts[start_ms / 1000] = Bucket(count, samples=parse_finite(dig(bucket, "sampleCount")) or count)
    return counts


def sum_window(parameters: Mapping[str, object], counts: Mapping[float, Bucket]) -> WindowTotal | None:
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
    lag_seconds = math.ceil((datetime.now(UTC) - until).total_seconds())
    if lag_seconds > MAX_LAG_SECONDS + MAX_INCOMPLETE_BUCKETS * bucket_seconds:
        message = f"Sentry's data is stale. The latest complete data point is from {until:%Y-%m-%d %H:%M} UTC."
        raise ProviderError(message)
    delay_seconds = max(INGESTION_DELAY_SECONDS + bucket_seconds, lag_seconds)
    return WindowTotal(
        events=sum(counts[start].events for start in window_starts),
        samples=round(sum(counts[start].samples for start in window_starts)),
        coverage=Coverage(bucket_count * bucket_seconds, until, bucket_seconds, delay_seconds),
    )


def count_dropped_events(access: ConnectionConfig, dataset: str, hours: int = 1) -> float:
    """Return how many errors or spans Sentry dropped recently (quota, rate limit, abuse). Raises ProviderError."""
    query = {
        "field": "sum(quantity)",
        "groupBy": "outcome",
        "statsPeriod": f"{hours}h",
        "interval": "1h",
        "project": get_project_id(access),
    }
    categories = "&".join(f"category={category}" for category in CATEGORIES_BY_DATASET[dataset])
    body = get_json(access, f"{organisation_path(access)}/stats_v2/?{categories}", query, "Usage statistics")
    groups = dig(body, "groups")
    if not isinstance(groups, list):
        raise ProviderError("Sentry returned invalid usage statistics.")
    dropped_counts = [
        dig(group, "totals", "sum(quantity)") for group in groups if dig(group, "by", "outcome") in DROPPED_OUTCOMES
    ]
    return sum(parse_finite(count) or 0 for count in dropped_counts)


def has_recent_events(access: ConnectionConfig, parameters: Mapping[str, Any], dataset: str, search: str = "") -> bool:
    """Return True if any matching event arrived in the last 24 hours. Sentry reports missing data as zeros."""
    query = {
        "field": "count()",
        "dataset": dataset,
        "query": search,
        "statsPeriod": "24h",
        "project": get_project_id(access),
        "environment": parameters.get("environment") or access.settings.get("environment"),
    }
    body = get_json(access, f"{organisation_path(access)}/events/", query, "The 24-hour event count")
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
