"""Finds out whether enough people could fill the seats of a rule, and who they are."""

from __future__ import annotations

from collections.abc import Hashable, Mapping, Sequence
from typing import Any

from apps.accounts.models import RoleHolding
from apps.approvals.models import Question
from apps.approvals.rules.seats import seats
from apps.approvals.voters.voters import Seated, Voter, free_seats, holders_of
from apps.timeline.exceptions import Refused


def refuse_alone(organisation_id: Any, demand: Mapping[str, Any], *, by: Any, advice: str) -> None:
    """Raise Refused when nobody but `by` holds any role that `demand` names, or it names none.

    `advice` says what would help.
    """
    wanted = {role for roles in seats(demand) for role in roles}
    held = RoleHolding.objects.filter(organisation_id=organisation_id, role__slug__in=wanted, person__active=True)
    if not held.exclude(person=by).exists():
        raise Refused(f"Nobody else here may approve: {advice}", code="nobody_else")


def least_needed(who: Voter, question: Question, could: Sequence[Seated]) -> Seated | None:
    """Return which of the seats that somebody could take leaves the others to be filled: no vote moves later.

    Of several it is one in their own role, and then the one that fewest others could take. One query, and none where
    there is nothing to choose.
    """
    if len({tuple(seated.seat.roles) for seated in could}) < 2:
        return next(iter(could), None)
    voted = {who.person.pk, *(vote.person_id for vote in question.votes.all())}
    held = list(holders_of(question, ()).exclude(person__in=voted).values_list("role__slug", "person_id"))
    others = {
        seat.pk: [person for role, person in held if not seat.roles or role in seat.roles]
        for seat in free_seats(question)
    }

    def cost(seated: Seated) -> tuple[int, bool, int]:
        rest = [people for seat, people in others.items() if seat != seated.seat.pk]
        return len(unfilled(rest)), seated.standing_in, len(set(others[seated.seat.pk]))

    return min(could, key=cost)


def unfilled(able: Sequence[Sequence[Hashable]]) -> list[int]:
    """Return the positions (from 0) of seats that stay empty however people are placed; each person sits once.

    `able` has, for each seat, who could take it. Seats that cannot be filled at all are named first.
    """
    taken: dict[Hashable, int] = {}
    order = sorted(range(len(able)), key=lambda seat: len(able[seat]))
    return sorted(seat for seat in order if not _place(seat, able, taken, set()))


def _place(seat: int, able: Sequence[Sequence[Hashable]], taken: dict[Hashable, int], tried: set[Hashable]) -> bool:
    """Seat somebody, moving others where that helps (augmenting paths)."""
    for person in able[seat]:
        if person in tried:
            continue
        tried.add(person)
        if person not in taken or _place(taken[person], able, taken, tried):
            taken[person] = seat
            return True
    return False
