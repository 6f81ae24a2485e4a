"""Lets designated substitutes vote for a role once the approval request is overdue."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from itertools import chain
from typing import NamedTuple
from uuid import UUID

from django.db.models import Exists, OuterRef, TextField
from django.db.models.functions import Cast

from apps.accounts.baseline_entries import EntryKind
from apps.accounts.models import Substitute
from apps.approvals.models import ApprovalRequest, ApproverSlot, BaselineEntry
from apps.approvals.permissions import get_role_names
from apps.approvals.rules.slots import join_role_names
from apps.approvals.voters.voters import (
    get_roles_with_permission,
    list_barred_ids,
    list_open_slots,
    list_slot_permissions,
    match_readers,
)
from rollback_portal.text import join_names


def list_substitute_ids(approval_request: ApprovalRequest, slot_roles: Sequence[Sequence[str]]) -> list[list[UUID]]:
    """Return the IDs of the backup approvers for each slot, which is one vote that the request needs. One query.

    `slot_roles` has the roles that may vote in each slot. The requester and anyone without the permission to approve
    are excluded.
    """
    role_slugs = {role for roles in slot_roles for role in roles}
    is_never_due = approval_request.rule.get("due_minutes", 0) is None and not approval_request.due_at
    if not role_slugs or is_never_due:  # backup approvers step in at the due time
        return [[] for _ in slot_roles]
    baseline_entries = BaselineEntry.objects.filter(
        organisation_id=approval_request.organisation_id,
        kind=EntryKind.SUBSTITUTE,
        subject_id=OuterRef("role_id"),
        part=Cast(OuterRef("person_id"), TextField()),
    )
    substitutes = Substitute.objects.filter(
        Exists(baseline_entries),
        match_readers(approval_request),
        organisation_id=approval_request.organisation_id,
        role__slug__in=role_slugs,
        person__active=True,
    )
    if approval_request.requester_id != approval_request.monitor_owner_id:  # who may be exempt when they vote
        substitutes = substitutes.exclude(person=approval_request.requester_id)
    permissions = list_slot_permissions(approval_request, len(slot_roles))
    ids_by_role_and_permission: dict[tuple[str, str], list[UUID]] = defaultdict(list)
    for permission in set(permissions):
        permitted = substitutes.filter(person__roles__in=get_roles_with_permission(approval_request, permission))
        for slug, person_id in permitted.order_by("position", "pk").values_list("role__slug", "person_id"):
            ids_by_role_and_permission[slug, permission].append(person_id)
    ids_by_slot = []
    for roles, permission in zip(slot_roles, permissions, strict=True):
        person_ids = chain.from_iterable(ids_by_role_and_permission[role, permission] for role in roles)
        ids_by_slot.append(list(dict.fromkeys(person_ids)))
    return ids_by_slot


def get_names_by_slot(approval_request: ApprovalRequest, slots: Sequence[ApproverSlot]) -> dict[UUID, list[str]]:
    """Map the ID of each required vote (slot) to the names of its backup approvers who have not voted yet.

    A person must have been a backup approver when the request was made, and must still be one. At most one query.
    """
    substitute_ids = {person_id for slot in slots for person_id in slot.substitutes}
    if not substitute_ids:
        return {}
    substitute_ids -= {vote.person_id for vote in approval_request.votes.all()}
    substitute_ids -= set(list_barred_ids(approval_request))
    substitutes = Substitute.objects.filter(
        organisation_id=approval_request.organisation_id, person__in=substitute_ids, person__active=True
    ).select_related("person", "role")
    substitutes_by_role: dict[str, dict[UUID, str]] = defaultdict(dict)
    for substitute in substitutes:
        substitutes_by_role[substitute.role.slug][substitute.person_id] = substitute.person.name

    names_by_slot = {}
    for slot in slots:
        if names := _list_slot_substitutes(slot, substitutes_by_role):
            names_by_slot[slot.pk] = names
    return names_by_slot


def _list_slot_substitutes(slot: ApproverSlot, substitutes_by_role: dict[str, dict[UUID, str]]) -> list[str]:
    names_by_id = {person_id: name for role in slot.roles for person_id, name in substitutes_by_role[role].items()}
    return [names_by_id[person_id] for person_id in slot.substitutes if person_id in names_by_id]


class AvailableSubstitutes(NamedTuple):
    """The backup approvers who can approve now, and a sentence that names them and their roles."""

    person_ids: list[UUID]
    description: str


def describe_available(approval_request: ApprovalRequest) -> AvailableSubstitutes:
    """Return the backup approvers who can cast the request's missing votes, with a sentence that names them."""
    open_slots = list_open_slots(approval_request)
    names_by_slot = get_names_by_slot(approval_request, open_slots)
    names_by_role = get_role_names(approval_request.organisation_id) if names_by_slot else {}
    barred_ids = list_barred_ids(approval_request) if names_by_slot else []
    person_ids = []
    clauses = []
    for slot in open_slots:
        if slot.pk in names_by_slot:
            people = join_names(names_by_slot[slot.pk], "or")
            roles = join_role_names(slot.roles, names_by_role, "or")
            clauses.append(f"{people} can now approve as backup for {roles}")
            person_ids += [person_id for person_id in slot.substitutes if person_id not in barred_ids]
    return AvailableSubstitutes(list(dict.fromkeys(person_ids)), join_names(clauses, "and"))
