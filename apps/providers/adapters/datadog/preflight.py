"""Read-only connection check: the Datadog keys can read metrics and events."""

from __future__ import annotations

from apps.providers.adapters.datadog import measurements
from apps.providers.adapters.datadog.client import build_window, get_json, iter_events, query_points
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import ConnectionConfig, ErrorCategory, Finding, ProviderError
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.webhook_signatures import check_webhook_secret

LOOKBACK_MINUTES = 15


def check_connection(access: ConnectionConfig) -> list[Finding]:
    """Return one finding per check. Never raises."""
    try:
        validation = get_json(access, "/api/v1/validate", None, "The API key")
        if dig(validation, "valid") is not True:
            message = "Datadog rejected the API key as invalid."
            return [Finding("error", message, "api-key", category=ErrorCategory.CREDENTIALS)]
        return [
            Finding("ok", "The API key is valid and can post events.", "api-key"),
            _check_metrics(access),
            _check_events(access),
            *check_webhook_secret(access.credentials, "Datadog"),
        ]
    except ProviderError as error:
        message = f"{error} Check that the API URL matches the Datadog site that issued the keys."
        return [Finding("error", message, "api-key", category=error.category)]


def _check_metrics(access: ConnectionConfig) -> Finding:
    time_window = build_window(LOOKBACK_MINUTES)
    try:
        hits = query_points(
            access, time_window, measurements.build_count_query(access, "hits", time_window), "The request count"
        )
    except AccessDeniedError as error:
        message = f"{error} The application key needs the “timeseries_query” scope."
        return Finding("error", message, "timeseries_query", category=error.category)
    if not hits:
        message = (
            f"No requests found in the last {LOOKBACK_MINUTES} minutes. Check the service, environment and operation."
        )
        return Finding("warning", message, "requests")
    return Finding("ok", "Request metrics are available for the service.", "timeseries_query")


def _check_events(access: ConnectionConfig) -> Finding:
    try:
        next(iter_events(access, "rollback-portal:preflight"), None)
    except AccessDeniedError as error:
        message = f"{error} Without the “events_read” scope, events can be posted but not verified."
        return Finding("warning", message, "events_read")
    return Finding("ok", "The application key can read events.", "events_read")
