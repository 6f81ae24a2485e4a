"""What people say of an incident, checked: each function returns what is kept, or raises Unacceptable."""

from __future__ import annotations

from datetime import datetime

from apps.deployments import validation
from apps.incidents.plain_text import plain
from apps.timeline.clock import database_now
from apps.timeline.exceptions import Unacceptable

TEXT_LIMIT = 4000  # characters


def title(text: str) -> str:
    """Return the title on one line."""
    text = " ".join(text.split())
    if not text:
        raise Unacceptable("Say in a few words what is broken.", field="title")
    return plain(text, "title", limit=200)


def summary(text: str) -> str:
    """Return what is known; it may be nothing."""
    return plain(text, "summary", limit=TEXT_LIMIT, required=False)


def beginning(moment: datetime | None) -> datetime:
    """Return when it began: now where nobody says, and never in the future."""
    now = database_now()
    return now if moment is None else min(validation.moment(moment, "started_at"), now)


def share_of_users(value: float | None) -> float | None:
    """Return which share of the users is affected, in percent; None where nobody knows."""
    if value is not None and not 0 <= value <= 100:
        raise Unacceptable("The affected users are a share from 0 to 100 percent.", field="affected_users_percent")
    return value


def because(reason: str) -> str:
    """Return a reason as the end of a sentence; nothing where none was given."""
    reason = plain(reason, "reason", limit=TEXT_LIMIT, required=False)
    return f": {reason}" if reason else ""
