"""Prometheus checks: error rate, p95 latency and custom expressions."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from apps.providers.adapters.prometheus import expressions
from apps.providers.adapters.prometheus.client import Reading, query_value
from rollback_portal.sdk.check_support import evaluate_measurement, unknown_result
from rollback_portal.sdk.contract import Check, CheckResult, ConnectionConfig

ANY_STATUS_PATTERN, SERVER_ERROR_PATTERN = '".+"', '"5.."'


def measure_error_rate(check: Check, access: ConnectionConfig, parameters: Mapping[str, object]) -> CheckResult:
    """Measure the percentage of failed requests. Raises ProviderError.

    Totals and failures are queried separately. A service that never failed has no failure series, which counts as 0
    rather than missing data, provided that there are requests with the status label.
    """
    total = query_value(
        access, expressions.build_request_count(access, parameters, ANY_STATUS_PATTERN), "The request count"
    )
    if not total.value:
        return _no_data_result(check, parameters, total, "no requests recorded")
    failures = query_value(
        access,
        expressions.build_request_count(access, parameters, SERVER_ERROR_PATTERN),
        "The error count",
        same_time_as=total,
    )
    if failures.value is None and failures.as_of is not None:  # the series exists, but its value is NaN or infinite
        return _no_data_result(check, parameters, failures, default_reason="")
    percentage = 100 * (failures.value or 0) / total.value
    return _build_result(check, parameters, percentage, total, samples=round(total.value))


def measure_latency_p95(check: Check, access: ConnectionConfig, parameters: Mapping[str, object]) -> CheckResult:
    """Measure the p95 request latency in milliseconds. Raises ProviderError."""
    observations = query_value(
        access, expressions.build_observation_count(access, parameters), "The latency sample count"
    )
    if not observations.value:
        return _no_data_result(check, parameters, observations, "no latency samples recorded")
    p95 = query_value(
        access,
        expressions.build_duration_quantile(access, parameters, 0.95),
        "The p95 latency",
        same_time_as=observations,
    )
    if p95.value is None:
        return _no_data_result(check, parameters, p95, default_reason="")  # the reading has its own reason
    milliseconds = p95.value * expressions.get_milliseconds_factor(access)
    return _build_result(check, parameters, milliseconds, p95, samples=round(observations.value))


def measure_expression(check: Check, access: ConnectionConfig, parameters: Mapping[str, Any]) -> CheckResult:
    """Evaluate a custom expression. Raises ProviderError."""
    expression = parameters["query"].replace(expressions.WINDOW_PLACEHOLDER, expressions.format_window(parameters))
    reading = query_value(access, expression, "The expression")
    if reading.value is None:
        return _no_data_result(check, parameters, reading, default_reason="")  # the reading has its own reason
    return _build_result(check, parameters, reading.value, reading, samples=None)


def _build_result(
    check: Check, parameters: Mapping[str, object], measured_value: float, reading: Reading, samples: int | None
) -> CheckResult:
    """Compare the value with the check's limits, and append Prometheus's warnings as lines of "unknown" status."""
    result = evaluate_measurement(check, parameters, measured_value, samples=samples, as_of=reading.as_of)
    warnings = tuple(("unknown", f"Prometheus warning: {warning}") for warning in reading.warnings)
    return replace(result, readings=(*result.readings, *warnings))


def _no_data_result(check: Check, parameters: Mapping[str, Any], reading: Reading, default_reason: str) -> CheckResult:
    """Return an unknown result with its reason. Missing data and NaN never count as healthy."""
    reason = reading.no_value_reason or default_reason
    return unknown_result(
        f"{check.title}: no data in Prometheus for the last {float(parameters['window_minutes']):g} min ({reason})."
    )
