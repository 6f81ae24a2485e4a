"""Decides who cannot approve a request that is not saved yet, given who would make it."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from uuid import UUID

from apps.accounts.models import Person
from apps.approvals.models import ApprovalRequest
from apps.approvals.rules.slots import find_unfillable_slots, get_slot_permissions
from apps.people.users import get_cached_duplicates


def find_blocked_requesters(
    approval_request: ApprovalRequest, eligible_ids: Sequence[Sequence[UUID]], requester_ids: Iterable[UUID]
) -> set[UUID]:
    """Return those of `requester_ids` whose own request could not be approved by the people in `eligible_ids`."""
    return {
        requester_id
        for requester_id in requester_ids
        if find_unfillable_slots(exclude_requester(approval_request, eligible_ids, requester_id))
    }


def exclude_requester(
    approval_request: ApprovalRequest, eligible_ids: Sequence[Sequence[UUID]], requester_id: UUID
) -> list[list[UUID]]:
    """Remove the requester from the candidates for each required vote."""
    excluded_ids = [{requester_id} for _ in eligible_ids]
    needs_single_vote = len(eligible_ids) - len(get_slot_permissions(approval_request.rule)) == 1
    if needs_single_vote:  # with the request's permission, which the first slot always needs
        # Also exclude the requester's suspected other accounts, with which they could approve their own request.
        excluded_ids[0] |= get_duplicate_ids(approval_request.requester, requester_id)
        excluded_ids[0].update(approval_request.involved_ids)
    return [
        [person_id for person_id in slot_ids if person_id not in excluded]
        for slot_ids, excluded in zip(eligible_ids, excluded_ids, strict=True)
    ]


def get_duplicate_ids(member: Person, requester_id: UUID) -> set[UUID]:
    """Return the IDs of the accounts that may belong to the same person as `requester_id`.

    `member` is anyone in the organisation, and caches its duplicates.
    """
    return {other_id for person_id, other_id in get_cached_duplicates(member) if person_id == requester_id}
