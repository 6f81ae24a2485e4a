"""Says whether those who must approve something can be told of it at all, and whom to call where they cannot."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from apps.accounts.models import Person
from apps.approvals.models import Question
from apps.approvals.requests.reminders import Unreached
from apps.approvals.rules.seats import listed
from apps.approvals.voters.unfilled_seats import unfilled
from apps.approvals.voters.voters import free_seats, holders_of
from apps.communications.models import Notice
from apps.communications.notifications.personal_messages import Ways
from apps.communications.notifications.scoped_channels import connections_of
from rollback_portal.sdk.shared.phone_numbers import dialled

NO_WAY = "No chat, mail server or phone is set up for this."
NAMED = 3
SHOWN = 20


def voters(question: Question, needed: Sequence[Sequence[str]] | None = None) -> dict[Person, frozenset[str]]:
    """Return who could still vote, with their roles. `needed` has the roles of each seat of what is not asked yet."""
    seats = [seat.roles for seat in free_seats(question)] if needed is None else needed
    if not seats:
        return {}
    roles = [] if any(not each for each in seats) else sorted({role for each in seats for role in each})
    voted = {vote.person_id for vote in question.votes.all()}
    held = holders_of(question, roles).exclude(person__in=voted).order_by("person__name")
    found: dict[Person, frozenset[str]] = {}
    for holding in held.select_related("role", "person__user", "person__organisation"):
        found[holding.person] = found.get(holding.person, frozenset()) | {holding.role.slug}
    return found


def unreached(question: Question, needed: Sequence[Sequence[str]] | None = None) -> Unreached | None:
    """Return who has to be called because no message can reach them, or None where messages are enough.

    Once something was sent, what became of it counts. Costs two queries where people are asked in a chat.
    """
    sent = _sent(question) if needed is None else []
    arriving = {person for person, state, error in sent if state == "delivered" or not error}
    about = question.incident or question
    if None in arriving or (not sent and connections_of("chat", about, question.organisation_id)):
        return None  # they are asked where everybody reads
    people = voters(question, needed)
    if not people:
        return None
    if sent and not arriving:
        return Unreached("Nobody was told.", f"No message has arrived: {sent[0][2]} {_call(list(people))}", nobody=True)
    ways = None if sent else Ways(people, about, question.organisation_id)
    able = {one: roles for one, roles in people.items() if (ways.of(one) if ways else one.pk in arriving)}
    if ways and not able:
        return Unreached("Nobody can be told.", f"{NO_WAY} {_call(list(people))}", nobody=True)
    seats = [seat.roles for seat in free_seats(question)] if needed is None else needed
    silent = [seats[at] for at in unfilled([_fitting(able, roles) for roles in seats])]
    missing = [one for one in people if one not in able and any(_fits(people[one], roles) for roles in silent)]
    if not missing:
        return None
    names = listed([one.name for one in missing[:NAMED]], "and")
    return Unreached(f"No message has reached {names}." if sent else f"{names} cannot be told.", _call(missing))


def _sent(question: Question) -> list[tuple[Any, str, str]]:
    """Return (person or None for a channel, state, what went wrong last) of each message about a question."""
    return list(Notice.objects.filter(question=question).values_list("person_id", "state", "last_error"))


def _fitting(people: Mapping[Person, frozenset[str]], roles: Sequence[str]) -> list[Any]:
    return [person.pk for person, held in people.items() if _fits(held, roles)]


def _fits(held: frozenset[str], roles: Sequence[str]) -> bool:
    return not roles or bool(held & set(roles))


def _call(people: Sequence[Person]) -> str:
    """Say whom to call, with their numbers where they are kept; those first who have one."""
    ordered = sorted(people, key=lambda person: not person.phone)[:NAMED]
    return f"Call {listed([f'{one.name} ({one.phone})' if one.phone else one.name for one in ordered], 'or')}."


def told(question: Question) -> dict[str, Any]:
    """Return who was told of a request and how that went: in channels, each person alone, and who was not told."""
    rows = Notice.objects.filter(question=question).select_related("connection", "device", "person")
    sent = list(rows.order_by("created_at"))
    alone: dict[Person, list[Notice]] = {person: [] for person in voters(question)} if question.state == "open" else {}
    for notice in sent:
        if notice.person:
            alone.setdefault(notice.person, []).append(notice)
    return {"channels": [one for one in sent if one.person is None], "people": list(alone.items())}


def of_person(person: Person) -> dict[str, Any]:
    """Return the ways to somebody wherever something is asked of them, and the last messages to them."""
    ways = Ways([person], None, person.organisation_id)
    sent = Notice.objects.filter(person=person).select_related("connection", "device", "person")
    return {
        "reached_by": ways.of(person),
        "woken_by": [str(way.label) for way in ways.by_telephone(person)],
        "calls_leave": ways.telephone is not None,
        "needs_number": ways.telephone is not None and not dialled(person.phone),
        "mail_leaves": bool(ways.mail or ways.by_portal),
        "channels": [chat.name for chat, _ in ways.chats],
        "sent": sent.order_by("-created_at")[:SHOWN],  # read only where it is shown
    }
