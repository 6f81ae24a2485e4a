"""Bipartite matching of eligible people to the approver slots of a rule."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from typing import NamedTuple
from uuid import UUID

from apps.approvals.models import ApprovalRequest, ApproverSlot
from apps.approvals.rules.slots import find_unfillable_slots
from apps.approvals.voters.voters import (
    SlotAssignment,
    VoteMove,
    Voter,
    get_eligible_assignments,
    list_open_slots,
    load_voter,
)


class SlotCost(NamedTuple):
    """The sort key for choosing a slot. Lower is better."""

    unfillable_count: int
    is_substitute: bool
    eligible_count: int


def match_slots(voter: Voter, approval_request: ApprovalRequest, now: datetime, role: str = "") -> list[SlotAssignment]:
    """Return the open slots that the voter could fill or, failing that, a slot that earlier votes can vacate."""
    open_slots = list_open_slots(approval_request)
    matches = list(
        filter(None, (voter.match_slot(approval_request, slot, now, role) for slot in approval_request.slots.all()))
    )
    open_matches = [match for match in matches if match.slot in open_slots]
    if open_matches or not open_slots:
        return open_matches
    for match in sorted(matches, key=lambda match: match.is_substitute):
        if moves := _find_moves(approval_request, match.slot, open_slots, visited=set()):
            return [match._replace(moves=moves)]
    return []


def list_awaited_roles(approval_request: ApprovalRequest, open_slot: ApproverSlot) -> list[str]:
    """Return the roles whose vote would fill the slot, directly or by moving earlier votes. Empty means any role."""
    roles = list(open_slot.roles)
    for slot in approval_request.slots.all() if roles else ():
        other_roles = [role for role in slot.roles if role not in roles]
        if other_roles and _find_moves(approval_request, slot, [open_slot], visited=set()):
            roles += other_roles
    return roles


def _find_moves(
    approval_request: ApprovalRequest, slot: ApproverSlot, open_slots: Sequence[ApproverSlot], visited: set[UUID]
) -> tuple[VoteMove, ...]:
    """Return the moves that vacate `slot` and fill one of `open_slots` (an augmenting path), or () if none do.

    A vote moves only to a slot that it could have filled when it was cast, so a backup approver's delay still holds.
    """
    visited.add(slot.pk)
    vote = next((vote for vote in approval_request.votes.all() if vote.slot_id == slot.pk), None)
    if vote is None:
        return ()
    voter = load_voter(vote.person)
    for other_slot in [*open_slots, *approval_request.slots.all()]:
        assignment = voter.match_slot(approval_request, other_slot, vote.cast_at)
        if assignment is None or other_slot.pk in visited:
            continue
        if other_slot in open_slots:
            return (VoteMove(vote, assignment),)
        if moves := _find_moves(approval_request, other_slot, open_slots, visited):
            return (*moves, VoteMove(vote, assignment))
    return ()


def choose_slot(
    voter: Voter, approval_request: ApprovalRequest, candidates: Sequence[SlotAssignment]
) -> SlotAssignment | None:
    """Choose which of the request's required votes (slots) this person's vote fills.

    The best slot makes the rest easiest to fill, so that votes rarely have to move. Runs at most one query.
    """
    if not candidates:
        return None
    first_candidate = candidates[0]
    if all(candidate.slot.roles == first_candidate.slot.roles for candidate in candidates):
        return first_candidate  # the slots are interchangeable
    eligible_by_slot = _list_other_eligible_people(voter, approval_request)

    def cost(candidate: SlotAssignment) -> SlotCost:
        people_per_remaining_slot = [
            people for slot_id, people in eligible_by_slot.items() if slot_id != candidate.slot.pk
        ]
        return SlotCost(  # compared field by field, and the lowest wins
            unfillable_count=len(find_unfillable_slots(people_per_remaining_slot)),
            is_substitute=candidate.is_substitute,
            eligible_count=len(set(eligible_by_slot[candidate.slot.pk])),
        )

    return min(candidates, key=cost)


def _list_other_eligible_people(voter: Voter, approval_request: ApprovalRequest) -> dict[UUID, list[UUID]]:
    """Map the ID of each vote that is still needed (a slot) to the other people who could cast it."""
    earlier_voter_ids = {vote.person_id for vote in approval_request.votes.all()}
    assignments = get_eligible_assignments(approval_request)
    other_assignments = assignments.exclude(person__in={voter.person.pk, *earlier_voter_ids})
    holders = list(other_assignments.values_list("role__slug", "person_id"))
    eligible_by_slot = {}
    for slot in list_open_slots(approval_request):
        accepts_any_role = not slot.roles
        eligible_by_slot[slot.pk] = [person_id for role, person_id in holders if accepts_any_role or role in slot.roles]
    return eligible_by_slot
