"""Read-only connection check: does Prometheus respond, and do the checks' metrics exist?"""

from __future__ import annotations

from apps.providers.adapters.prometheus import expressions
from apps.providers.adapters.prometheus.client import API, query_value
from apps.providers.adapters.prometheus.measurements import ANY_STATUS_PATTERN
from rollback_portal.sdk.contract import ConnectionConfig, Finding, ProviderError
from rollback_portal.sdk.outcomes import dig, sanitise_text

PROBE_PARAMETERS = {"window_minutes": 5}


def run_checks(access: ConnectionConfig) -> list[Finding]:
    """Return one finding per check. Provider errors are reported as findings, not raised."""
    try:
        query_value(access, "vector(1)", "The test query")
        return [
            Finding("ok", f"Connected to Prometheus{_fetch_version_suffix(access)}.", "sign-in"),
            *_check_metrics(access),
        ]
    except ProviderError as error:
        return [Finding.from_error(error, "sign-in")]


def _fetch_version_suffix(access: ConnectionConfig) -> str:
    """Return the version with a leading space, or "". A proxy may block the build info endpoint."""
    response = API.read(access, "/api/v1/status/buildinfo")
    version = dig(response.json_or_none(), "data", "version") if response.ok else ""
    return f" {sanitise_text(version)}" if version else ""


def _check_metrics(access: ConnectionConfig) -> list[Finding]:
    probes = (
        (
            "error_rate",
            expressions.build_request_count(access, PROBE_PARAMETERS, ANY_STATUS_PATTERN),
            "requests with a status label",
        ),
        ("latency_p95", expressions.build_observation_count(access, PROBE_PARAMETERS), "latency samples"),
    )
    findings = []
    for check_name, expression, description in probes:
        if query_value(access, expression, f"The number of {description}").value is None:
            message = (
                f"No {description} found in the last 5 minutes, so “{check_name}” has no data. Check the "
                "metric and label settings."
            )
            findings.append(Finding("warning", message, check_name))
        else:
            findings.append(Finding("ok", f"Found {description}.", check_name))
    return findings
