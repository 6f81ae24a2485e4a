"""Production visitor counts from Vercel Web Analytics. Source: REST API reference, web-analytics."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import UTC, datetime, timedelta

from rollback_portal.adapters.vercel import client
from rollback_portal.sdk.check_support import evaluate_measurement, parse_finite
from rollback_portal.sdk.contract import ActionCall, Check, CheckResult, ConnectionConfig
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.timestamps import parse_timestamp

RESOLUTION_SECONDS = 3600.0  # Vercel widens shorter windows
VISITORS = Check("visitors", "Visitors", (), "visitors", RESOLUTION_SECONDS)
PAGE_VIEWS = Check("page_views", "Page views", (), "page views", RESOLUTION_SECONDS)
METRICS_BY_CHECK: Mapping[str, tuple[Check, str]] = {
    VISITORS.name: (VISITORS, "visitors"),
    PAGE_VIEWS.name: (PAGE_VIEWS, "pageviews"),
}


def run_check(access: ConnectionConfig, call: ActionCall) -> CheckResult:
    """Return the count for the window, which Vercel may have widened. Raises ProviderError."""
    check, metric_name = METRICS_BY_CHECK[call.action]
    now = datetime.now(UTC)
    window_start = now - timedelta(minutes=float(call.parameters["window_minutes"]))
    query = {
        "projectId": access.settings.get("project_id"),
        "since": window_start.isoformat(),
        "until": now.isoformat(),
    }
    response = client.API.read(
        access, "/v1/query/web-analytics/visits/count", {**query, **client.get_team_query(access)}
    )
    body = response.json() if response.ok else None
    if not isinstance(dig(body, "data"), dict):
        raise client.API.build_read_error(access, response, "Visitor data (requires Web Analytics)")
    return evaluate_measurement(
        check,
        call.parameters,
        parse_finite(dig(body, "data", metric_name)),
        window_seconds=_get_window_seconds(body),
        as_of=now,
    )


def _get_window_seconds(body: object) -> float | None:
    """Return the length of the window that was actually counted, or None if it is not reported."""
    since = parse_timestamp(str(dig(body, "query", "since") or ""))
    until = parse_timestamp(str(dig(body, "query", "until") or ""))
    if since is None or until is None or until <= since:
        return None
    return (until - since).total_seconds()
