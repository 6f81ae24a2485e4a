"""How an issue stands at GitHub: open, or closed for a reason. The names of other trackers' statuses are understood."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from rollback_portal.sdk.api_client import Denied
from rollback_portal.sdk.contract import Access
from rollback_portal.sdk.declarations import moment
from rollback_portal.sdk.outcomes import dig, quoted
from rollback_portal.sdk.shared.trackers import Standing


@dataclass(frozen=True)
class State:
    """A state that an issue can have; `reason` is GitHub's word for why it is closed, empty for an open one."""

    words: str
    reason: str = ""

    @property
    def closed(self) -> bool:
        """Whether nobody works on it any more."""
        return bool(self.reason)


OPEN, DONE = State("open"), State("done", "completed")
NOT_PLANNED, DUPLICATE = State("not planned", "not_planned"), State("duplicate", "duplicate")
STATES = (OPEN, DONE, NOT_PLANNED, DUPLICATE)
KNOWN = tuple(state.words for state in STATES)
# What is called so elsewhere, so that a playbook for Linear or Jira works here too.
MEANT = {
    **{state.words: state for state in STATES},
    **dict.fromkeys(("to do", "todo", "backlog", "triage", "selected for development", "reopened"), OPEN),
    **dict.fromkeys(("in progress", "in review", "started", "doing", "blocked"), OPEN),
    **dict.fromkeys(("closed", "completed", "resolved", "fixed"), DONE),
    **dict.fromkeys(("canceled", "cancelled", "declined", "won't do", "won't fix", "wontfix", "rejected"), NOT_PLANNED),
}
_PAGE = re.compile(r"https?://.+?/([^/]+/[^/]+)/issues/([1-9][0-9]{0,9})\Z")


def problem(status: Any) -> str:
    """Return why a status is none that an issue can have, or an empty text."""
    if _plain(status) in MEANT:
        return ""
    return f"GitHub knows no status “{quoted(status)}”. An issue there is {', '.join(KNOWN[:-1])} or {KNOWN[-1]}."


def wanted(status: Any) -> State:
    """Return the state that a status means. Raises Denied."""
    if text := problem(status):
        raise Denied(text)
    return MEANT[_plain(status)]


def state_of(issue: Any) -> State:
    """Return the state of an issue that GitHub has told; closed without a reason is done, as it was before reasons."""
    if dig(issue, "state") != "closed":
        return OPEN
    return next((state for state in STATES[1:] if state.reason == dig(issue, "state_reason")), DONE)


def name_at(access: Access, page: str) -> str:
    """Return the name of the issue whose page this is, such as acme/portal#12; empty for another repository's."""
    found, own = _PAGE.match(page), access.settings.get("repository", "").strip().lower()
    return f"{own}#{found[2]}" if found and found[1].lower() == own else ""


def standing_of(repository: Any, issue: Any) -> Standing:
    """Return how an issue stands that GitHub has told."""
    state, at = state_of(issue), dig(issue, "closed_at")
    closed_at = moment(at) if isinstance(at, str) else None
    name = f"{str(repository).lower()}#{dig(issue, 'number')}"
    return Standing(name, state.words, state.closed, state == DONE, closed_at)


def told(delivery: Mapping[str, Any]) -> tuple[Standing, ...]:
    """Return how the issue of a delivery stands, if it is about one; a pull request is none."""
    issue, repository = delivery.get("issue"), dig(delivery.get("repository"), "full_name")
    if not isinstance(dig(issue, "number"), int) or not isinstance(repository, str) or dig(issue, "pull_request"):
        return ()
    return (standing_of(repository, issue),)


def _plain(status: Any) -> str:
    return " ".join(str(status).replace("_", " ").replace("-", " ").replace("’", "'").casefold().split())
