"""CloudWatch checks: error rate, p95 latency, any single metric, and alarm states. All raise ProviderError."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from rollback_portal.adapters.cloudwatch import client, sources
from rollback_portal.adapters.cloudwatch.client import MINUTE, MetricQuery, Series, Window
from rollback_portal.sdk.check_support import Coverage, evaluate_measurement, evaluate_with_coverage, unknown_result
from rollback_portal.sdk.contract import Check, CheckResult, ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.timestamps import parse_timestamp

MAX_MISSING_MINUTES = 5  # at the end of the window, before the data counts as stale
HISTORY_MINUTES = 24 * 60  # a resource with requests in this period is idle, not misconfigured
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
    failure_count = sum(failures.values())
    percentage = 100 * failure_count / request_count if request_count else None
    return _evaluate_requests(check, access, parameters, percentage, window, requests, failure_count)


def measure_latency_p95(check: Check, access: ConnectionConfig, parameters: Mapping[str, Any]) -> CheckResult:
    """Return the p95 latency over the whole window, in milliseconds."""
    source, dimensions = sources.get_resource(access)
    query = MetricQuery(source.namespace, source.latency, dimensions, "p95")
    window = client.build_window(parameters["window_minutes"])
    p95, requests = _fetch_statistic(access, window, query)
    milliseconds = None if p95 is None else p95 * source.milliseconds_per_unit
    return _evaluate_requests(check, access, parameters, milliseconds, window, requests)


def measure_metric(check: Check, access: ConnectionConfig, parameters: Mapping[str, Any]) -> CheckResult:
    """Return a statistic of any metric over the whole window."""
    dimensions = sources.parse_dimensions(parameters.get("dimensions") or "")
    statistic = parameters.get("statistic") or "Average"
    query = MetricQuery(parameters["namespace"], parameters["metric"], dimensions, statistic)
    window = client.build_window(parameters["window_minutes"])
    value, samples = _fetch_statistic(access, window, query)
    return _evaluate(check, parameters, value, window, samples)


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


def _fetch_statistic(access: ConnectionConfig, window: Window, query: MetricQuery) -> tuple[float | None, Series]:
    """Return the query's statistic over the whole window, and the samples in each minute, which reveal stale data."""
    queries = [replace(query, period_seconds=window.seconds), replace(query, statistic="SampleCount")]
    aggregate, samples = client.fetch_series(access, window, queries)
    if len(aggregate) > 1:
        raise ProviderError("CloudWatch returned several values for a single period.")
    return next(iter(aggregate.values()), None), samples


def _evaluate_requests(
    check: Check,
    access: ConnectionConfig,
    parameters: Mapping[str, object],
    value: float | None,
    window: Window,
    requests: Series,
    failures: float | None = None,
) -> CheckResult:
    """Like `_evaluate`, but state what was measured, and tell an idle resource from one without data."""
    result = _evaluate(check, parameters, value, window, requests)
    request_count = sum(requests.values())
    is_idle = not request_count and _has_recent_requests(access)
    if result.value is None and not is_idle:
        return result
    coverage = Coverage.from_counts(requests, window.start, window.end, MINUTE, client.INGESTION_DELAY_SECONDS + MINUTE)
    return evaluate_with_coverage(check, parameters, result.value, coverage, requests=request_count, failures=failures)


def _has_recent_requests(access: ConnectionConfig) -> bool:
    source, dimensions = sources.get_resource(access)
    query = MetricQuery(source.namespace, source.requests, dimensions, period_seconds=60 * MINUTE)
    (requests,) = client.fetch_series(access, client.build_window(HISTORY_MINUTES), [query])
    return any(requests.values())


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
