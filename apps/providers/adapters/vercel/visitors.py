"""Count who came to production, as Vercel Web Analytics tells it. Source: REST API reference, web-analytics."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from typing import Any

from apps.providers.adapters.vercel import client
from rollback_portal.sdk.check_support import finite, measured
from rollback_portal.sdk.contract import Access, Call, Check, CheckResult
from rollback_portal.sdk.declarations import moment
from rollback_portal.sdk.outcomes import dig

FINEST_SECONDS = 3600.0  # Vercel widens a shorter window by itself
VISITORS = Check("visitors", "Visitors", (), "visitors", FINEST_SECONDS)
PAGE_VIEWS = Check("page_views", "Page views", (), "page views", FINEST_SECONDS)
COUNTED: Mapping[str, tuple[Check, str]] = {
    VISITORS.name: (VISITORS, "visitors"),
    PAGE_VIEWS.name: (PAGE_VIEWS, "pageviews"),
}


def examine(access: Access, call: Call) -> CheckResult:
    """Return how many came in the window, which Vercel may have widened. Raises ProviderError."""
    (check, name), now = COUNTED[call.action], datetime.now(UTC)
    since = now - timedelta(minutes=float(call.parameters["window_minutes"]))
    query = {"projectId": access.settings.get("project_id"), "since": since.isoformat(), "until": now.isoformat()}
    answer = client.API.read(access, "/v1/query/web-analytics/visits/count", {**query, **client.scope(access)})
    body = answer.json() if answer.ok else None
    if not isinstance(dig(body, "data"), dict):
        raise client.API.unreadable(access, answer, "The visits (Web Analytics has to be on for the project)")
    return measured(check, call.parameters, finite(dig(body, "data", name)), window_seconds=_window(body), as_of=now)


def _window(body: Any) -> float | None:
    """Return how many seconds were really counted, or None where Vercel does not say."""
    since, until = (moment(str(dig(body, "query", name) or "")) for name in ("since", "until"))
    return (until - since).total_seconds() if since and until and until > since else None
