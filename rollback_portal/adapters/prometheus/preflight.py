"""Read-only connection check: does Prometheus respond, and do the checks' metrics exist?"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace

from rollback_portal.adapters.prometheus import expressions, measurements
from rollback_portal.adapters.prometheus.client import API, query_value
from rollback_portal.sdk.check_support import CONNECTION_CHECK_PARAMETERS, build_measurement_finding
from rollback_portal.sdk.contract import Check, ConnectionConfig, Field, Finding, ProviderError
from rollback_portal.sdk.outcomes import dig, sanitise_text

# The names that common exporters use. The README says which exporter each belongs to.
COMMON_REQUEST_SETTINGS = tuple(
    {"requests_metric": metric, "status_label": label}
    for metric, label in (
        ("http_requests_total", "code"),
        ("http_requests_total", "status"),
        ("http_requests_total", "status_code"),
        ("django_http_responses_total_by_status_total", "status"),
        ("http_server_request_duration_seconds_count", "http_response_status_code"),
        ("http_server_requests_seconds_count", "status"),
        ("traefik_service_requests_total", "code"),
        ("nginx_ingress_controller_requests", "status"),
    )
)
COMMON_DURATION_SETTINGS = tuple(
    {"duration_metric": metric}
    for metric in (
        "http_request_duration_seconds_bucket",
        "django_http_requests_latency_seconds_by_view_method_bucket",
        "http_server_request_duration_seconds_bucket",
        "http_server_requests_seconds_bucket",
        "traefik_service_request_duration_seconds_bucket",
        "nginx_ingress_controller_request_duration_seconds_bucket",
    )
)


def run_checks(access: ConnectionConfig, error_rate: Check, latency: Check, fields: Sequence[Field]) -> list[Finding]:
    """Return one finding per check. Provider errors are reported as findings, not raised."""
    try:
        query_value(access, "vector(1)", "The test query")
        findings = [Finding("ok", f"Connected to Prometheus{_fetch_version_suffix(access)}.", "sign-in")]
        for check, measure, select, candidates in (
            (error_rate, measurements.measure_error_rate, expressions.select_requests, COMMON_REQUEST_SETTINGS),
            (latency, measurements.measure_latency_p95, expressions.select_durations, COMMON_DURATION_SETTINGS),
        ):
            result = measure(check, access, CONNECTION_CHECK_PARAMETERS)
            advice = _suggest_settings(access, select, candidates, fields) if result.requests is None else ""
            findings.append(build_measurement_finding(check, result, advice))
    except ProviderError as error:
        return [Finding.from_error(error, "sign-in")]
    return findings


def _fetch_version_suffix(access: ConnectionConfig) -> str:
    """Return the version with a leading space, or "". A proxy may block the build info endpoint."""
    response = API.read(access, "/api/v1/status/buildinfo")
    version = dig(response.json_or_none(), "data", "version") if response.ok else ""
    return f" {sanitise_text(version)}" if version else ""


def _suggest_settings(
    access: ConnectionConfig,
    select: Callable[[ConnectionConfig, Mapping[str, object]], expressions.Metric],
    candidates: Sequence[Mapping[str, str]],
    fields: Sequence[Field],
) -> str:
    """Return advice that names the first of the `candidates` for which the server has series."""
    for settings in candidates:
        metric = select(replace(access, settings={**access.settings, **settings}), {})
        if metric != select(access, {}) and query_value(access, f"count({metric.counter})", "The series count").value:
            changes = " and ".join(
                f"“{field.label}” to “{settings[field.name]}”" for field in fields if field.name in settings
            )
            return f"Prometheus has a similar metric. To use it, set {changes}."
    return "Check the metric names and labels, and that the target is up and has served a request."
