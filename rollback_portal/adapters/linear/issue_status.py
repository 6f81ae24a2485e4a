"""Read an issue's status from the API or a webhook, using the workflow state's type instead of its name.

Source: linear/linear packages/sdk/src/schema.graphql (WorkflowState.type, Issue.completedAt, Issue.canceledAt).
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

from rollback_portal.adapters.linear.client import run_query
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.shared.trackers import IssueStatus
from rollback_portal.sdk.timestamps import parse_timestamp

ISSUE_STATUS_QUERY = (
    "query Issue($id: String!) { issue(id: $id) { id identifier url completedAt canceledAt state { id name type } } }"
)
COMPLETED_TYPE, CANCELLED_TYPES = "completed", ("canceled", "duplicate")
ISSUE_URL_RE = re.compile(r"https?://[^/]+/[^/]+/issue/([A-Za-z0-9]{1,12}-[1-9][0-9]{0,8})(?=[/?#]|\Z)")


def parse_issue_url(url: str) -> str:
    """Return the identifier in an issue URL, or "". The trailing slug is ignored, as it changes with the title."""
    match = ISSUE_URL_RE.match(url)
    return match[1].upper() if match else ""


def fetch_status(access: ConnectionConfig, identifier: str) -> IssueStatus:
    """Fetch an issue's current status. Raises ProviderError."""
    issue = dig(run_query(access, ISSUE_STATUS_QUERY, {"id": identifier}, f"Issue {identifier}"), "issue")
    if issue is None:
        raise AccessDeniedError(f"Issue {identifier} not found in Linear, or the token does not have access to it.")
    if (status := _parse_status(issue)) is None:
        raise ProviderError("Linear returned an invalid issue.")
    return status


def parse_webhook(payload: Mapping[str, object]) -> Sequence[IssueStatus]:
    """Return the status of the issue in a webhook payload, if it is an issue event."""
    status = _parse_status(payload.get("data")) if payload.get("type") == "Issue" else None
    return (status,) if status else ()


def _parse_status(issue: object) -> IssueStatus | None:
    identifier = dig(issue, "identifier")
    state_type = dig(issue, "state", "type")
    if not isinstance(identifier, str) or not isinstance(state_type, str):
        return None
    closed_at_text = dig(issue, "completedAt") or dig(issue, "canceledAt")
    closed_at = parse_timestamp(closed_at_text) if isinstance(closed_at_text, str) else None
    status_name = sanitise_text(dig(issue, "state", "name"))
    is_done = state_type == COMPLETED_TYPE
    is_closed = is_done or state_type in CANCELLED_TYPES
    return IssueStatus(identifier.upper(), status_name, is_closed, is_done, closed_at)
