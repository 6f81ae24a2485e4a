"""GitHub issue states: open, or closed with a reason. Status names of other trackers are mapped too."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass

from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import ConnectionConfig
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.shared.trackers import IssueStatus
from rollback_portal.sdk.timestamps import parse_timestamp
from rollback_portal.text import join_names


@dataclass(frozen=True)
class IssueState:
    """An issue state. `reason` is GitHub's `state_reason`, empty for an open issue."""

    label: str
    reason: str = ""

    @property
    def is_closed(self) -> bool:
        return bool(self.reason)


OPEN, DONE = IssueState("open"), IssueState("done", "completed")
NOT_PLANNED, DUPLICATE = IssueState("not planned", "not_planned"), IssueState("duplicate", "duplicate")
STATES = (OPEN, DONE, NOT_PLANNED, DUPLICATE)
STATE_LABELS = tuple(state.label for state in STATES)
# Includes other trackers' names, so that a playbook written for Linear or Jira also works here.
STATE_BY_STATUS_NAME = {
    **{state.label: state for state in STATES},
    **dict.fromkeys(("to do", "todo", "backlog", "triage", "selected for development", "reopened"), OPEN),
    **dict.fromkeys(("in progress", "in review", "started", "doing", "blocked"), OPEN),
    **dict.fromkeys(("closed", "completed", "resolved", "fixed"), DONE),
    **dict.fromkeys(("canceled", "cancelled", "declined", "won't do", "won't fix", "wontfix", "rejected"), NOT_PLANNED),
}
_ISSUE_URL_RE = re.compile(r"https?://.+?/(?P<repository>[^/]+/[^/]+)/issues/(?P<number>[1-9][0-9]{0,9})\Z")


def get_status_error(status: object) -> str:
    """Return an error message if the status name is unknown, otherwise an empty string."""
    if _normalize_status(status) in STATE_BY_STATUS_NAME:
        return ""
    return f"Unknown GitHub issue status “{sanitise_text(status)}”. Use {join_names(STATE_LABELS, 'or')}."


def parse_status(status: object) -> IssueState:
    """Return the state for a status name. Raises AccessDeniedError if it is unknown."""
    if error := get_status_error(status):
        raise AccessDeniedError(error)
    return STATE_BY_STATUS_NAME[_normalize_status(status)]


def get_state(issue: object) -> IssueState:
    """Return the state of an issue payload. Closed without a reason counts as done, as for older issues."""
    if dig(issue, "state") != "closed":
        return OPEN
    reason = dig(issue, "state_reason")
    return next((state for state in STATES if state.is_closed and state.reason == reason), DONE)


def parse_issue_url(access: ConnectionConfig, url: str) -> str:
    """Return a reference such as acme/portal#12 for an issue URL; empty for another repository."""
    match = _ISSUE_URL_RE.match(url)
    repository_name = access.settings.get("repository", "").strip().lower()
    if not match or match["repository"].lower() != repository_name:
        return ""
    return f"{repository_name}#{match['number']}"


def build_issue_status(repository: object, issue: object) -> IssueStatus:
    """Return the tracker status of an issue payload."""
    state = get_state(issue)
    closed_text = dig(issue, "closed_at")
    closed_at = parse_timestamp(closed_text) if isinstance(closed_text, str) else None
    reference = f"{str(repository).lower()}#{dig(issue, 'number')}"
    return IssueStatus(reference, status=state.label, closed=state.is_closed, done=state == DONE, closed_at=closed_at)


def parse_webhook(payload: Mapping[str, object]) -> tuple[IssueStatus, ...]:
    """Return the status of the issue in a webhook payload, if any. Pull requests are ignored."""
    issue = payload.get("issue")
    repository = dig(payload.get("repository"), "full_name")
    is_issue = isinstance(dig(issue, "number"), int) and not dig(issue, "pull_request")
    if not is_issue or not isinstance(repository, str):
        return ()
    return (build_issue_status(repository, issue),)


def _normalize_status(status: object) -> str:
    return " ".join(str(status).replace("_", " ").replace("-", " ").replace("’", "'").casefold().split())
