"""Read an issue's status from the API or a webhook, using Jira's three language-independent status categories.

Sources: “The Jira Cloud platform REST API” (StatusCategory), developer.atlassian.com “Webhooks”.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from rollback_portal.adapters.jira.client import get_json, get_site_url, parse_issue_key
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.shared.trackers import IssueStatus
from rollback_portal.sdk.timestamps import parse_timestamp

STATUS_FIELDS = "status,resolution,resolutiondate,statuscategorychangedate"
DONE_CATEGORY = "done"
# Names of statuses and resolutions that mean the work was not done, most general first. Jira has no flag for this, and
# a status such as Cancelled can have the resolution Done or none.
ABANDONED_NAMES = (
    "won't do",
    "cancelled",
    "canceled",
    "declined",
    "rejected",
    "abandoned",
    "won't fix",
    "obsolete",
    "duplicate",
    "cannot reproduce",
    "incomplete",
    "known error",
)


def normalise_name(status_or_resolution: object) -> str:
    """Return the name of a status or resolution as it is spelled in `ABANDONED_NAMES`."""
    return str(dig(status_or_resolution, "name") or "").replace("’", "'").strip().casefold()


def is_abandoned(status_or_resolution: object) -> bool:
    """Return True if a status or resolution is known to mean that the work was not done."""
    return normalise_name(status_or_resolution) in ABANDONED_NAMES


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


def parse_webhook(payload: Mapping[str, object]) -> Sequence[IssueStatus]:
    """Return the status of the issue in a webhook payload, if it contains one."""
    status = _parse_status(payload.get("issue"))
    return (status,) if status else ()


def _parse_status(issue: object) -> IssueStatus | None:
    key = dig(issue, "key")
    fields = dig(issue, "fields")
    category = dig(fields, "status", "statusCategory", "key")
    if not isinstance(key, str) or not isinstance(category, str):
        return None

    closed_at_text = dig(fields, "resolutiondate") or dig(fields, "statuscategorychangedate")
    closed_at = parse_timestamp(closed_at_text) if isinstance(closed_at_text, str) else None
    status = sanitise_text(dig(fields, "status", "name"))
    is_closed = category == DONE_CATEGORY
    was_abandoned = is_abandoned(dig(fields, "status")) or is_abandoned(dig(fields, "resolution"))
    is_done = is_closed and not was_abandoned
    return IssueStatus(key.upper(), status, is_closed, is_done, closed_at)
