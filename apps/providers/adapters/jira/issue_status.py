"""Read an issue's status from the API or a webhook, using Jira's three language-independent status categories.

Sources: “The Jira Cloud platform REST API” (StatusCategory), developer.atlassian.com “Webhooks”.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from apps.providers.adapters.jira.client import get_json, get_site_url, parse_issue_key
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.declarations import parse_timestamp
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.shared.trackers import IssueStatus

STATUS_FIELDS = "status,resolution,resolutiondate,statuscategorychangedate"
DONE_CATEGORY = "done"
# Resolutions that mean the work was not done. Any other resolution, including custom ones, counts as done.
NOT_DONE_RESOLUTIONS = (
    "won't do",
    "won't fix",
    "declined",
    "duplicate",
    "cannot reproduce",
    "incomplete",
    "known error",
    "canceled",
)


def parse_issue_url(access: ConnectionConfig, url: str) -> str:
    """Return the issue key in an issue URL of this site, or "" for any other URL."""
    browse_prefix = f"{get_site_url(access)}/browse/"
    return parse_issue_key(url.removeprefix(browse_prefix)) if url.startswith(browse_prefix) else ""


def fetch_status(access: ConnectionConfig, key: str) -> IssueStatus:
    """Fetch an issue's current status. Raises ProviderError."""
    status = _parse_status(get_json(access, f"/issue/{key}", {"fields": STATUS_FIELDS}, f"Issue {key}"))
    if status is None:
        raise ProviderError(f"Jira returned an invalid response for issue {key}.")
    return status


def parse_webhook(payload: Mapping[str, Any]) -> Sequence[IssueStatus]:
    """Return the status of the issue in a webhook payload, if it contains one."""
    status = _parse_status(payload.get("issue"))
    return (status,) if status else ()


def _parse_status(issue: Any) -> IssueStatus | None:
    key, category = dig(issue, "key"), dig(issue, "fields", "status", "statusCategory", "key")
    if not isinstance(key, str) or not isinstance(category, str):
        return None
    resolution = str(dig(issue, "fields", "resolution", "name") or "").replace("’", "'").lower()
    closed_at_text = dig(issue, "fields", "resolutiondate") or dig(issue, "fields", "statuscategorychangedate")
    closed_at = parse_timestamp(closed_at_text) if isinstance(closed_at_text, str) else None
    status = sanitise_text(dig(issue, "fields", "status", "name"))
    is_closed = category == DONE_CATEGORY
    is_done = is_closed and resolution not in NOT_DONE_RESOLUTIONS
    return IssueStatus(key.upper(), status, is_closed, is_done, closed_at)
