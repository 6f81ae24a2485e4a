"""Read-only connection check: the Datadog keys can read metrics and events."""

from __future__ import annotations

from rollback_portal.adapters.datadog import measurements
from rollback_portal.adapters.datadog.client import get_json, iter_events
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.check_support import CONNECTION_CHECK_PARAMETERS, build_measurement_finding
from rollback_portal.sdk.contract import Check, ConnectionConfig, ErrorCategory, Finding, ProviderError
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.webhook_signatures import check_webhook_secret


def check_connection(access: ConnectionConfig, error_rate: Check, latency: Check) -> list[Finding]:
    """Return one finding per check. Never raises."""
    try:
        validation = get_json(access, "/api/v1/validate", None, "The API key")
        if dig(validation, "valid") is not True:
            message = "Datadog rejected the API key as invalid."
            return [Finding("error", message, "api-key", category=ErrorCategory.CREDENTIALS)]
        return [
            Finding("ok", "The API key is valid and can post events.", "api-key"),
            *_check_metrics(access, error_rate, latency),
            _check_events(access),
            *check_webhook_secret(access.credentials, "Datadog"),
        ]
    except ProviderError as error:
        message = f"{error} Check that the API URL matches the Datadog site that issued the keys."
        return [Finding("error", message, "api-key", category=error.category)]


def _check_metrics(access: ConnectionConfig, error_rate: Check, latency: Check) -> list[Finding]:
    """Read the metrics that release verification uses, over its shortest window."""
    try:
        results = {
            error_rate: measurements.measure_error_rate(error_rate, access, CONNECTION_CHECK_PARAMETERS),
            latency: measurements.measure_latency_p95(latency, access, CONNECTION_CHECK_PARAMETERS),
        }
    except AccessDeniedError as error:
        message = f"{error} The application key needs the “timeseries_query” scope."
        return [Finding("error", message, "timeseries_query", category=error.category)]
    advice = "Check the service, environment and operation."
    findings = [build_measurement_finding(check, result, advice) for check, result in results.items()]
    return [
        Finding("ok", "The application key can read metrics.", "timeseries_query"),
        *findings,
        _check_operation(access),
    ]


def _check_operation(access: ConnectionConfig) -> Finding:
    """Warn if the measured operation is, or may be, the service's outgoing calls."""
    operation = measurements.choose_operation(access)
    if operation in measurements.CLIENT_OPERATIONS:
        if server_operation := measurements.find_active_operation(access, measurements.SERVER_OPERATIONS):
            message = (
                f"“{operation}” measures this service's outgoing calls. To measure its incoming requests, set the "
                f"operation to “{server_operation}”."
            )
            return Finding("warning", message, "operation")
        if access.settings.get("operation") != measurements.FALLBACK_OPERATION:  # a deliberate choice, as for Go
            message = f"“{operation}” may measure outgoing calls. Set the operation of the service's incoming requests."
            return Finding("warning", message, "operation")
    return Finding("ok", f"Measuring the operation “{operation}”.", "operation")


def _check_events(access: ConnectionConfig) -> Finding:
    try:
        next(iter_events(access, "rollback-portal:preflight"), None)
    except AccessDeniedError as error:
        message = f"{error} Without the “events_read” scope, events can be posted but not verified."
        return Finding("warning", message, "events_read")
    return Finding("ok", "The application key can read events.", "events_read")
