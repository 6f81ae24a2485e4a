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


def explain_blocking_duplicates(
    approval_request: ApprovalRequest, eligible_ids: Sequence[Sequence[UUID]], requester_ids: Iterable[UUID]
) -> str:
    """Name two accounts that, marked as different people, would let one of `requester_ids` get approval, or return "".

    `eligible_ids` must still include the requesters' possible duplicates.
    """
    if not eligible_ids:
        return ""
    duplicates = get_cached_duplicates(approval_request.requester)
    approver_ids = set(eligible_ids[0]).difference(approval_request.involved_ids)  # see `exclude_requester`
    blocked_ids = find_blocked_requesters(approval_request, eligible_ids, requester_ids) if duplicates else set()
    for (requester_id, other_id), match_label in sorted(duplicates.items()):
        if requester_id not in blocked_ids or other_id not in approver_ids:
            continue
        first_slot, *other_slots = exclude_requester(approval_request, eligible_ids, requester_id)
        if not find_unfillable_slots([[*first_slot, other_id], *other_slots]):
            people = Person.objects.filter(pk__in=[requester_id, other_id]).order_by("name")
            return (
                f"{' and '.join(person.name for person in people)} cannot approve each other's requests, because their "
                f"accounts have {match_label}. If they are different people, an administrator can select "
                "“Mark as different people” under Settings → Users."
            )
    return ""


def get_duplicate_ids(member: Person, requester_id: UUID) -> set[UUID]:
    """Return the IDs of the accounts that may belong to the same person as `requester_id`.

    `member` is anyone in the organisation, and caches its duplicates.
    """
    return {other_id for person_id, other_id in get_cached_duplicates(member) if person_id == requester_id}
