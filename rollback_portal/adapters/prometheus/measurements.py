"""Prometheus checks: error rate, p95 latency and custom expressions."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from rollback_portal.adapters.prometheus import expressions
from rollback_portal.adapters.prometheus.client import query_value, run_query
from rollback_portal.adapters.prometheus.scrapes import fit_window
from rollback_portal.sdk.check_support import evaluate_measurement, evaluate_with_coverage, unknown_result
from rollback_portal.sdk.contract import Check, CheckResult, ConnectionConfig

NO_TARGET_REASON = "no matching series, or the last scrape failed"
SCRAPE_GAP_REASON = "too few samples since scraping resumed"


def measure_error_rate(check: Check, access: ConnectionConfig, parameters: Mapping[str, object]) -> CheckResult:
    """Measure the percentage of requests with a 5xx status. Raises ProviderError."""
    metric = expressions.select_requests(access, parameters)
    window = fit_window(access, parameters, metric)
    if window is None:
        return _no_data_result(check, parameters, NO_TARGET_REASON)
    label = expressions.get_status_label(access)
    increase = expressions.build_increase(metric, metric.selector, window.seconds, window.scrape_seconds)
    by_status = f"sum by ({expressions.format_label(label)}) ({increase})"
    response = run_query(access, by_status, "The request count", at=window.query_time)
    counts = {series.labels[label]: series.values[-1] for series in response.parse_series()}
    if not counts and window.has_series:
        return _no_data_result(check, parameters, SCRAPE_GAP_REASON)
    requests = sum(counts.values())
    failures = sum(count for status, count in counts.items() if status.startswith("5") and len(status) == 3)
    percent = 100 * failures / requests if requests else None
    result = evaluate_with_coverage(check, parameters, percent, window.coverage, requests=requests, failures=failures)
    return _add_warnings(result, response.warnings)


def measure_latency_p95(check: Check, access: ConnectionConfig, parameters: Mapping[str, object]) -> CheckResult:
    """Measure the p95 request latency in milliseconds. Raises ProviderError."""
    metric = expressions.select_durations(access, parameters)
    window = fit_window(access, parameters, metric)
    if window is None:
        return _no_data_result(check, parameters, NO_TARGET_REASON)
    total = f"sum({expressions.build_increase(metric, metric.counter, window.seconds, window.scrape_seconds)})"
    count_query = f"histogram_count({total})" if metric.is_native_histogram else total
    requests = query_value(access, count_query, "The latency sample count", at=window.query_time).value
    if requests is None and window.has_series:
        return _no_data_result(check, parameters, SCRAPE_GAP_REASON)
    if not requests:
        return evaluate_with_coverage(check, parameters, None, window.coverage, requests=0)

    buckets = expressions.build_increase(metric, metric.selector, window.seconds, window.scrape_seconds)
    # `sum by (le)` also works for native histograms, which have no such label.
    quantile = f"histogram_quantile(0.95, sum by (le) ({buckets}))"
    p95 = query_value(access, quantile, "The p95 latency", at=window.query_time)
    if p95.value is None:
        return _no_data_result(check, parameters, p95.no_value_reason)
    milliseconds = p95.value * expressions.get_milliseconds_factor(access)
    result = evaluate_with_coverage(check, parameters, milliseconds, window.coverage, requests=requests)
    return _add_warnings(result, p95.warnings)


def measure_expression(check: Check, access: ConnectionConfig, parameters: Mapping[str, Any]) -> CheckResult:
    """Evaluate a custom expression. Raises ProviderError."""
    expression = parameters["query"].replace(expressions.WINDOW_PLACEHOLDER, expressions.format_window(parameters))
    reading = query_value(access, expression, "The expression")
    if reading.value is None:
        return _no_data_result(check, parameters, reading.no_value_reason)
    return _add_warnings(evaluate_measurement(check, parameters, reading.value, as_of=reading.as_of), reading.warnings)


def _add_warnings(result: CheckResult, warnings: Sequence[str]) -> CheckResult:
    """Append Prometheus's warnings as lines of "unknown" status."""
    lines = (("unknown", f"Prometheus warning: {warning}") for warning in warnings)
    return replace(result, readings=(*result.readings, *lines))


def _no_data_result(check: Check, parameters: Mapping[str, Any], reason: str) -> CheckResult:
    """Return an unknown result with its reason. Missing data and NaN never count as healthy."""
    return unknown_result(
        f"{check.title}: no data in Prometheus for the last {float(parameters['window_minutes']):g} min ({reason})."
    )
