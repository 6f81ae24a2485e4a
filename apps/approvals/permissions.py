"""Says who may vote on a question, and why not.

Pages, API and chat all ask `may_vote`; Postgres counts by the same rule.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from typing import Any

from django.utils import timezone

from apps.accounts.models import Person, Role
from apps.accounts.permission_codes import DEEDS
from apps.approvals.models import Question, Seat
from apps.approvals.rules.seats import listed
from apps.approvals.voters.involvement import why_not_alone
from apps.approvals.voters.unfilled_seats import least_needed
from apps.approvals.voters.voters import Seated, Voter, free_seats, voter
from apps.timeline.clock import database_now
from apps.timeline.exceptions import YES, Answer, no


def may_vote(person: Person | None, question: Question, *, now: datetime) -> Answer:
    """Answer whether `person` could sit in a free seat of `question` at `now` (the database's clock)."""
    return seat_or_why(person, question, now=now)[0]


def seat_or_why(person: Person | None, question: Question, *, now: datetime) -> tuple[Answer, Seated | None]:
    """Return the answer of `may_vote`, and with a yes the free seat and the role that `person` would take it in."""
    because = _why_not(person, question, now)
    if because or person is None:
        return no(because), None
    who = voter(person)
    if seated := least_needed(who, question, seats_of(who, question, now)):
        return YES, seated
    return no(_why_no_seat(who, question)), None


def _why_not(person: Person | None, question: Question, now: datetime) -> str:
    if person is None:
        return "A service token never votes. Ask a person."
    if person.organisation_id != question.organisation_id or not person.active:
        return "You are not one of the people who may vote on this."
    if question.state == "open" and not question.seats.all():
        return "Nobody has to approve this. Open its page to start it."
    if question.requester_id == person.pk:
        return "You cannot approve your own request."
    if question.state != "open":
        return f"This request is closed: {WORDS[question.state]}."
    if now >= question.expires_at:
        return "This request has expired. Submit it again."
    if any(vote.person_id == person.pk for vote in question.votes.all()):
        return f"You approved this. Still needed: {needed_roles(question)}."
    return ""


WORDS = {
    "granted": "approved",
    "rejected": "rejected",
    "expired": "expired",
    "void": "withdrawn",
}


def _why_no_seat(who: Voter, question: Question) -> str:
    """Say what is missing: somebody who is not involved, the time of a substitute, the right of a role, or the role."""
    if because := why_not_alone(who.person, question):
        return because
    free, names = free_seats(question), role_names(question.organisation_id)
    named = [seat for seat in free if who.is_named(seat) and seat.substitutes_from]
    if named and not who.roles_in(question):
        return f"You are a substitute for {_in_words(named, names)}, but may not {DEEDS[question.right]} here."
    if named:
        since = min(seat.substitutes_from for seat in named if seat.substitutes_from)
        time = f"{timezone.localtime(since):%H:%M:%S %Z}"
        return f"You may vote for {_in_words(named, names)} from {time}, if nobody has voted by then."
    wanted = {role for seat in free for role in seat.roles}
    if held := sorted(wanted & who.held):
        return f"{listed([names.get(role, role) for role in held], 'and')} may not {DEEDS[question.right]} here."
    if any(not seat.roles for seat in free):
        return f"You may not {DEEDS[question.right]} here."
    return f"This needs {_in_words(free, names)}, and you hold none of these roles."


def seat_for(person: Person, question: Question, role: str = "", *, now: datetime | None = None) -> Seated | None:
    """Return the free seat that `person` can take now and the role they take it in, or None.

    `role` asks for a seat in that role; a person with several roles otherwise gets the one that others need least.
    """
    who = voter(person)
    return least_needed(who, question, seats_of(who, question, now or database_now(), role))


def seats_of(who: Voter, question: Question, now: datetime, role: str = "") -> list[Seated]:
    """Return every free seat that somebody could take: those of their own roles before those where they stand in."""
    if why_not_alone(who.person, question):
        return []
    could = [seated for seat in free_seats(question) if (seated := who.could_take(question, seat, now, role))]
    return sorted(could, key=lambda seated: seated.standing_in)


def needed_roles(question: Question) -> str:
    """Say which roles still have a free seat, by their names."""
    return _in_words(free_seats(question), role_names(question.organisation_id))


def _in_words(seats: Sequence[Seat], names: dict[str, str]) -> str:
    if not seats:
        return "nobody any more"
    slugs = dict.fromkeys(role for seat in seats for role in seat.roles)
    return listed([names.get(slug, slug) for slug in slugs], "or") or "anybody with the right"


def role_names(organisation_id: Any) -> dict[str, str]:
    """Return slug → name of an organisation's roles."""
    return dict(Role.objects.filter(organisation_id=organisation_id).values_list("slug", "name"))
