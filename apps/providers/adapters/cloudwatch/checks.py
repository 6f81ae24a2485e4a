"""CloudWatch checks: error rate, p95 latency, any single metric, and alarm states. All raise ProviderError."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from apps.providers.adapters.cloudwatch import client, sources
from apps.providers.adapters.cloudwatch.client import MINUTE, MetricQuery, Series, Window
from rollback_portal.sdk.check_support import evaluate_measurement, unknown_result
from rollback_portal.sdk.contract import Check, CheckResult, ConnectionConfig
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.timestamps import parse_timestamp

MAX_MISSING_MINUTES = 5  # at the end of the window, before the data counts as stale
MARK_BY_ALARM_STATE = {"OK": "done", "ALARM": "failed"}


def measure_error_rate(check: Check, access: ConnectionConfig, parameters: Mapping[str, Any]) -> CheckResult:
    """Evaluate a check against the percentage of requests that failed in the window."""
    source, dimensions = sources.get_resource(access)
    window = client.build_window(parameters["window_minutes"])
    metrics = (source.requests, *source.failures, *source.uncounted_failures)
    queries = [MetricQuery(source.namespace, metric, dimensions) for metric in metrics]
    series = dict(zip(metrics, client.fetch_series(access, window, queries), strict=True))

    # "Uncounted" failures are missing from the service's request metric, so they are added to both totals.
    failure_series = [series[metric] for metric in source.failures]
    uncounted_series = [series[metric] for metric in source.uncounted_failures]
    failures = _add_series(*failure_series, *uncounted_series)  # most services omit the minutes without failures
    reported_requests = _add_series(series[source.requests], *uncounted_series)
    # Count at least one request per failure, because a load balancer without targets reports errors but no requests.
    minutes = {*reported_requests, *failures}
    requests = {minute: max(reported_requests.get(minute, 0), failures.get(minute, 0)) for minute in minutes}
    request_count = sum(requests.values())
    percentage = 100 * sum(failures.values()) / request_count if request_count else None
    return _evaluate(check, parameters, percentage, window, requests)


def measure_latency_p95(check: Check, access: ConnectionConfig, parameters: Mapping[str, object]) -> CheckResult:
    """Return the p95 latency over the whole window, in milliseconds."""
    source, dimensions = sources.get_resource(access)
    query = MetricQuery(source.namespace, source.latency, dimensions, "p95")
    return _measure(check, access, parameters, query, source.milliseconds_per_unit)


def measure_metric(check: Check, access: ConnectionConfig, parameters: Mapping[str, Any]) -> CheckResult:
    """Return a statistic of any metric over the whole window."""
    dimensions = sources.parse_dimensions(parameters.get("dimensions") or "")
    statistic = parameters.get("statistic") or "Average"
    query = MetricQuery(parameters["namespace"], parameters["metric"], dimensions, statistic)
    return _measure(check, access, parameters, query)


def check_alarms(check: Check, access: ConnectionConfig, parameters: Mapping[str, Any]) -> CheckResult:
    """Pass if every alarm is OK, and fail if any is in ALARM. A missing alarm or insufficient data is unknown."""
    names = list(dict.fromkeys(parameters["alarms"]))
    alarms = client.fetch_alarms(access, names)
    readings = []
    for name in names:
        alarm_state = sanitise_text(dig(alarms.get(name), "StateValue"))
        description = f"is in the state {alarm_state}" if alarm_state else "was not found in this region"
        mark = MARK_BY_ALARM_STATE.get(alarm_state, "unknown")  # OK is "done", and ALARM is "failed"
        readings.append((mark, f"“{sanitise_text(name)}” {description}."))

    problems = [text for mark, text in readings if mark != "done"]
    if not problems:
        return CheckResult(True, "All alarms are in the state OK.", readings, is_transient=False)
    is_in_alarm = any(mark == "failed" for mark, _ in readings)
    passed = False if is_in_alarm else None
    # An alarm may clear while the step waits, so that failure is transient.
    return CheckResult(passed, " ".join(problems), readings, is_transient=is_in_alarm)


def _measure(
    check: Check, access: ConnectionConfig, parameters: Mapping[str, Any], query: MetricQuery, factor: float = 1.0
) -> CheckResult:
    """Evaluate a check against the query's statistic over the whole window, multiplied by `factor` to convert units."""
    window = client.build_window(parameters["window_minutes"])
    # The first query returns one value for the window. The second counts samples per minute, to detect stale data.
    queries = [replace(query, period_seconds=window.seconds), replace(query, statistic="SampleCount")]
    aggregate, samples = client.fetch_series(access, window, queries)
    if len(aggregate) > 1:
        return unknown_result(f"{check.title}: CloudWatch returned several values for a single period.")
    value = factor * next(iter(aggregate.values())) if aggregate else None
    return _evaluate(check, parameters, value, window, samples)


def _evaluate(
    check: Check, parameters: Mapping[str, object], value: float | None, window: Window, samples: Series
) -> CheckResult:
    """Compare the value with the thresholds, unless its data is missing or stale.

    `samples` maps the start of each minute, in epoch seconds, to the number of samples in it.
    """
    last_minute = max((minute for minute, count in samples.items() if count), default=None)
    if value is None or last_minute is None:
        return evaluate_measurement(check, parameters, None, window_seconds=window.seconds)
    as_of = last_minute + MINUTE
    missing_minutes = (window.end - as_of) / MINUTE
    if missing_minutes > MAX_MISSING_MINUTES:
        return unknown_result(f"{check.title}: CloudWatch has no data for the last {missing_minutes:.0f} min.")
    return evaluate_measurement(
        check,
        parameters,
        value,
        samples=round(sum(samples.values())),
        window_seconds=window.seconds,
        as_of=parse_timestamp(as_of, allow_epoch=True),
    )


def _add_series(*addends: Series) -> Series:
    return {minute: sum(series.get(minute, 0) for series in addends) for minute in set().union(*addends)}
