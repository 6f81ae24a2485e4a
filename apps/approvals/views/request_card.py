"""Builds the template context of the approval card."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple
from uuid import UUID

from django.utils import timezone
from django.utils.text import capfirst

from apps.accounts.models import Person
from apps.approvals.models import ApprovalRequest, ApprovalState, ApproverSlot, Vote
from apps.approvals.permissions import get_role_names
from apps.approvals.request_deadlines import list_acknowledgements, list_escalation_levels
from apps.approvals.requests.reminders import get_reminder_times
from apps.approvals.requests.satisfiability import explain_requester_duplicates, list_eligible_ids
from apps.approvals.rules.slots import accepts_any_approver, expand_slots, join_role_names
from apps.approvals.substitutes import get_names_by_slot
from apps.approvals.voters import involvement
from apps.approvals.voters.slot_matching import list_awaited_roles
from apps.approvals.voters.voters import get_eligible_assignments
from rollback_portal.text import join_names

CARD_PREFETCHES = (
    "slots", "votes__person", "escalation_levels", "pending_acknowledgements__person",
    "break_glass__person", "pre_approval__votes__person",
    "pre_approval__slots", "pre_approval__requester",
)  # fmt: skip
MAX_LISTED_ROLES = 3
MAX_LISTED_APPROVERS = 4
CLAUSE_SEPARATOR = re.compile(r"; (?![^“]*”)")  # outside the quoted name of a rule


class RoleHolder(NamedTuple):
    person_id: UUID
    name: str


def build_vote_summary(approval_request: ApprovalRequest) -> dict[str, Any]:
    """Return the part of `build_card` that the approval panel shows. It reads only the slots and the votes."""
    voted_request = approval_request.vote_source
    slot_count = len(voted_request.slots.all())
    approver_names = [vote.person.name for vote in voted_request.votes.all() if vote.decision == "approve"]
    awaits_votes = approval_request.state == ApprovalState.OPEN and slot_count > 0
    return {
        "approval_request": approval_request,
        "approval_count": len(approver_names),
        "approver_names": join_names(approver_names, "and") if approver_names else "",
        "needed": slot_count,
        "pending_requests": [approval_request] if awaits_votes else [],  # `get_unreachable_warnings` takes a list
    }


def build_card(approval_request: ApprovalRequest) -> dict[str, Any]:
    """Return the template context that shows who has approved a request, who still must, and under which rule.

    Costs three queries if `CARD_PREFETCHES` were prefetched, and one more if there are backup approvers.
    """
    voted_request = approval_request.vote_source  # the request itself, unless the votes were cast in advance
    votes_by_slot = {vote.slot_id: vote for vote in voted_request.votes.all()}
    slots = list(voted_request.slots.all())  # one per required vote
    names_by_role = get_role_names(approval_request.organisation_id)
    state_badge = STATE_BADGES.get(approval_request.state, approval_request.state)
    rule_explanation = approval_request.rule.get("because", "")

    return {
        **build_vote_summary(approval_request),
        "names": names_by_role,
        "rows": _build_slot_rows(approval_request, slots, votes_by_slot, names_by_role),
        "requester": approval_request.requester,
        "mark": state_badge,
        "has_substitutes": any(slot.substitutes for slot in slots),
        "rule_sentences": split_explanation(rule_explanation or approval_request.rule_reason),
        "involved": involvement.format_involvement(approval_request),
        "escalation_levels": list_escalation_levels(approval_request, names_by_role),
        "acknowledgements": list_acknowledgements(approval_request, names_by_role),
        "break_glass": approval_request.break_glass,
        "pre_approval": approval_request.pre_approval,
    }


def build_preview_card(unsaved_request: ApprovalRequest, blocker: str = "") -> dict[str, Any]:
    """Return a card with the people who could approve a request, under its `rule`, before it is made."""
    slot_roles = expand_slots(unsaved_request.rule)
    rows = []
    if slot_roles:
        names_by_role = get_role_names(unsaved_request.organisation_id)
        holders = _get_eligible_voters(unsaved_request, slot_roles)
        for roles, person_ids in zip(slot_roles, list_eligible_ids(unsaved_request, slot_roles), strict=True):
            names = dict(holder for role in roles for holder in holders[role] if holder.person_id in person_ids)
            backups = Person.objects.filter(pk__in=() if names else person_ids).values_list("name", flat=True)
            row = _build_unvoted_row(unsaved_request, roles, names_by_role, sorted(names.values()), sorted(backups))
            rows.append({**row, "state": ""})
    explanation = unsaved_request.rule.get("because", "")
    return {
        "approval_request": unsaved_request,
        "is_preview": True,
        "rows": rows,
        "approval_count": 0,
        "needed": len(rows),
        "blocker": blocker,
        "involved": "",
        "duplicates_note": explain_requester_duplicates(unsaved_request),
        "slot_roles": slot_roles,
        "rule_sentences": split_explanation(explanation.partition(": ")[2] or explanation),  # without the approvers
        "pending_requests": [unsaved_request] if rows else [],
    }


def list_pending_approvers(approval_request: ApprovalRequest) -> list[str]:
    """Name who can cast each missing vote, as the card does. It makes no query for a closed request."""
    if approval_request.state != ApprovalState.OPEN:
        return []
    slots = list(approval_request.vote_source.slots.all())
    if not slots:
        return []
    votes_by_slot = {vote.slot_id: vote for vote in approval_request.vote_source.votes.select_related("person")}
    rows = _build_slot_rows(approval_request, slots, votes_by_slot, get_role_names(approval_request.organisation_id))
    return [
        f"{row['name']} ({row['role']})" if "slot_position" in row else f"{row['role']} (no eligible member)"
        for row in rows
        if row["state"] == "waiting"
    ]


# The states that badges support.
STATE_BADGES: dict[str, str] = {ApprovalState.GRANTED: "approved", ApprovalState.VOID: "withdrawn"}


def _build_slot_rows(
    approval_request: ApprovalRequest,
    slots: Sequence[ApproverSlot],
    votes_by_slot: Mapping[UUID, Vote],
    names_by_role: Mapping[str, str],
) -> list[dict[str, object]]:
    """Return one display row per required vote (slot): who cast it, or who still can and when they were reminded."""
    accepts_votes = approval_request.state == ApprovalState.OPEN
    pending_slots = [slot for slot in slots if accepts_votes and slot.pk not in votes_by_slot]
    awaited_roles = {slot.pk: list_awaited_roles(approval_request, slot) for slot in pending_slots}
    voters_by_role = _get_eligible_voters(approval_request, list(awaited_roles.values()))
    voted_ids = {vote.person_id for vote in votes_by_slot.values()}
    reminder_times = get_reminder_times(approval_request) if pending_slots else {}
    backup_approvers_by_slot = get_names_by_slot(approval_request, pending_slots)
    rows = []
    for slot in slots:
        if slot.pk in votes_by_slot:
            rows.append(_build_vote_row(votes_by_slot[slot.pk], names_by_role))
            continue
        roles = awaited_roles.get(slot.pk, slot.roles)
        names = dict(voter for role in roles for voter in voters_by_role[role] if voter.person_id not in voted_ids)
        backups = backup_approvers_by_slot.get(slot.pk, [])
        row = _build_unvoted_row(approval_request, roles, names_by_role, sorted(names.values()), backups)
        has_recipient = names or backups or not slot.roles
        if slot in pending_slots and has_recipient:  # add the fields of the reminder button
            row["slot_position"] = slot.position
            row["candidate_ids"] = set(names)
            row["reminded"] = reminder_times.get(slot.position)
        if names and backups and slot.substitutes_from:
            row["substitutes"] = join_names(backups, "or")
            row["substitutes_from"] = slot.substitutes_from
            row["substitutes_now"] = timezone.now() >= slot.substitutes_from
        rows.append(row)
    return rows


def _get_eligible_voters(
    approval_request: ApprovalRequest, slot_roles: Sequence[Sequence[str]]
) -> dict[str, list[RoleHolder]]:
    """Map each role that the missing votes accept to its eligible members. One query."""
    role_slugs = {role for roles in slot_roles for role in roles}
    holders: dict[str, list[RoleHolder]] = defaultdict(list)
    if not role_slugs:
        return holders
    assignments = get_eligible_assignments(approval_request, sorted(role_slugs)).order_by("person__name")
    for role, person_id, name in assignments.values_list("role__slug", "person_id", "person__name"):
        holders[role].append(RoleHolder(person_id, name))
    return holders


def _build_unvoted_row(
    approval_request: ApprovalRequest,
    roles: Sequence[str],
    names_by_role: Mapping[str, str],
    holder_names: Sequence[str],
    backup_names: Sequence[str],
) -> dict[str, object]:
    """Return the approval card's row for a required vote that has not been cast. `roles` may cast it.

    The template shows `name` as the heading and `role` as its caption.
    """
    role_label = join_role_names(roles, names_by_role, "or") or "Any approver"
    if accepts_any_approver(approval_request.rule, roles):
        role_label = "any approver"
    elif len(roles) > MAX_LISTED_ROLES:
        role_label = f"any of {len(roles)} roles"
    if approval_request.state != ApprovalState.OPEN:
        status_label = "Bypassed" if approval_request.break_glass_id else "No response"
        return {
            "state": "cannot",
            "name": capfirst(role_label),
            "role": "no decision submitted",
            "status_label": status_label,
        }

    if roles and not holder_names and not backup_names:  # the role can have ineligible members, such as the requester
        return {"state": "waiting", "name": "No eligible member", "role": role_label}
    names_label = join_names(holder_names or backup_names, "or", limit=MAX_LISTED_APPROVERS)
    if backup_names and not holder_names:
        role_label = f"backup for {role_label}"
    return {"state": "waiting", "name": names_label or "Anyone but the requester", "role": role_label}


def _build_vote_row(vote: Vote, names_by_role: Mapping[str, str]) -> dict[str, object]:
    return {
        "state": "approved" if vote.decision == "approve" else "rejected",
        "name": vote.person.name,
        "role": names_by_role.get(vote.role, vote.role),
        "at": vote.cast_at,
        "note": vote.note,
    }


def split_explanation(explanation: str) -> list[str]:
    """Return each clause of a rule's explanation as a sentence. The stored text is part of hashed plans."""
    return [f"{capfirst(clause.rstrip('.'))}." for clause in CLAUSE_SEPARATOR.split(explanation) if clause]
