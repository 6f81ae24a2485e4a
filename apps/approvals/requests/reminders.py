"""Ask again those whose vote is missing: recorded, told through the chat, and at most once a minute."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

from django.db import transaction

from apps.accounts.models import Person
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.accounts.rest_api.problems import TooOften
from apps.approvals import events
from apps.approvals.models import Question, Seat
from apps.approvals.permissions import role_names
from apps.approvals.rules.seats import listed
from apps.timeline.audit_log import record
from apps.timeline.clock import database_now
from apps.timeline.exceptions import Refused, Unacceptable
from apps.timeline.models import Event

AGAIN_AFTER = timedelta(minutes=1)
_ways: list[Callable[[Question, int | None], list[str]]] = []
_looks: list[Callable[..., Unreached | None]] = []


@dataclass(frozen=True)
class Unreached:
    """That people who must approve cannot be told: the fact, and whom to call. `nobody`: none of them can be."""

    fact: str
    text: str
    nobody: bool = False


def offer_ways(ask: Callable[[Question, int | None], list[str]], look: Callable[..., Unreached | None]) -> None:
    """Register who knows by which ways people are asked again, and who of them cannot be.

    Called once, from an app's ready().
    """
    _ways.append(ask)
    _looks.append(look)


def ways_to(question: Question, seat: int | None = None) -> list[str]:
    """Return by which ways people are asked again, or those of one seat; nothing where nobody can be reached."""
    return [way for ask in _ways for way in ask(question, seat)]


def unreached(question: Question, needed: Sequence[Sequence[str]] | None = None) -> Unreached | None:
    """Return who must be called because no message reaches them. `needed`: the seats of what is not asked yet."""
    return next((found for look in _looks if (found := look(question, needed))), None)


@transaction.atomic
def remind(question: Question, *, by: Person, seat: int | None = None) -> str:
    """Ask those who could take the silent seats again, or one seat by its position; returns their roles in words.

    Raises Forbidden, Refused (nobody is missing any more), TooOften within a minute, or Unacceptable.
    """
    may(by, SEE_INTERNAL, question).or_refuse()
    question = Question.objects.select_for_update().get(pk=question.pk, organisation_id=question.organisation_id)
    now = database_now()
    if question.state != "open" or now >= question.expires_at:
        raise Refused("This request is closed, so nobody was reminded.", state=question.state)
    silent = _silent(question, seat)
    last = max(reminded(question).values(), default=None)
    if last and now - last < AGAIN_AFTER:
        wait = int((AGAIN_AFTER - (now - last)).total_seconds()) + 1
        raise TooOften(f"They were reminded a moment ago. You can remind them again in {wait} s.", retry_after=wait)
    return ask_again(question, silent, by=by)


def ask_again(question: Question, silent: Sequence[Seat], *, by: Any) -> str:
    """Record that whoever could take these seats is asked again, which tells them; returns their roles in words."""
    missing = _in_words(question, silent)
    record(
        events.ASKED_AGAIN, question, by=by, incident=question.incident_id, title=question.title, missing=missing,
        seats=[each.position for each in silent],
    )  # fmt: skip
    return missing


def reminded(question: Question) -> dict[int, datetime]:
    """Return when each seat, by its position, was last asked again. One query."""
    told = Event.objects.filter(
        organisation_id=question.organisation_id, subject_kind="question", subject_id=str(question.pk),
        kind=events.ASKED_AGAIN.name,
    )  # fmt: skip
    asked = told.order_by("occurred_at").values_list("details", "occurred_at")
    return {position: at for details, at in asked for position in details["seats"]}


def _silent(question: Question, position: int | None) -> list[Seat]:
    """Return the seats without a vote, or the one at `position`."""
    taken = set(question.votes.values_list("seat_id", flat=True))
    silent = [seat for seat in question.seats.all() if seat.pk not in taken]
    if position is None:
        return silent
    found = [seat for seat in silent if seat.position == position]
    if not found:
        raise Unacceptable("There is no such seat without a vote.", field="seat")
    return found


def _in_words(question: Question, silent: Sequence[Seat]) -> str:
    """Return the roles of the seats, by their names."""
    names = role_names(question.organisation_id)
    words = [listed([names.get(role, role) for role in seat.roles], "or") or "anybody" for seat in silent]
    return listed(list(dict.fromkeys(words)), "and")
