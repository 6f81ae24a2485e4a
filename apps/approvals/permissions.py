"""Determines who may vote on an approval request, with the reason for a denial.

Pages, the API and chat all use `may_vote`. Postgres counts votes by the same rule.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime
from typing import NamedTuple
from uuid import UUID

from django.utils import timezone

from apps.accounts.models import Person, Role, get_organisation_time_zone
from apps.accounts.permission_codes import PERMISSION_LABELS
from apps.approvals.models import ApprovalRequest, ApprovalState, ApproverSlot
from apps.approvals.rules.slots import accepts_any_approver, join_role_names
from apps.approvals.voters.involvement import (
    describe_conflict,
    get_assignment_denial_reason,
    get_last_slot_denial_reason,
)
from apps.approvals.voters.monitor_owner import is_barred_requester
from apps.approvals.voters.slot_matching import choose_slot, match_slots
from apps.approvals.voters.voters import SlotAssignment, Voter, list_open_slots, load_voter
from apps.core.clock import database_now
from apps.core.exceptions import ALLOWED, PermissionResult, deny


class VoterSlot(NamedTuple):
    """Whether a person may vote and, if so, the slot and role that they would vote in."""

    permission: PermissionResult
    assignment: SlotAssignment | None = None


def may_vote(person: Person | None, approval_request: ApprovalRequest, *, now: datetime) -> PermissionResult:
    """Check whether `person` could fill an open approver slot at `now` (database time)."""
    return resolve_voter_slot(person, approval_request, now=now).permission


def resolve_voter_slot(person: Person | None, approval_request: ApprovalRequest, *, now: datetime) -> VoterSlot:
    """Check whether the person may vote and, if so, choose which of the request's required votes (slots) is theirs."""
    denial_reason = _get_denial_reason(person, approval_request, now)
    if denial_reason or person is None:  # None (a service token) always has a reason; the test narrows the type
        return VoterSlot(deny(denial_reason))
    voter = load_voter(person)
    eligible_slots = list_eligible_slots(voter, approval_request, now)
    assignment = choose_slot(voter, approval_request, eligible_slots)
    if assignment:
        return VoterSlot(ALLOWED, assignment)
    return VoterSlot(deny(_explain_no_slot(voter, approval_request, now)))


def _get_denial_reason(person: Person | None, approval_request: ApprovalRequest, now: datetime) -> str:
    """Return why the person cannot vote on the request whatever their roles are, or ""."""
    if person is None:
        return "Service tokens cannot approve or reject requests."
    if person.organisation_id != approval_request.organisation_id or not person.active:
        return "You are not an eligible approver for this request."
    if approval_request.state == ApprovalState.OPEN and not approval_request.slots.all():  # no votes are required
        return "This request does not need approval. Start it from its page."
    if approval_request.requester_id == person.pk and not approval_request.is_automatic:
        return "You cannot approve your own request."
    if approval_request.state != ApprovalState.OPEN:
        return f"This request is closed ({ApprovalState(approval_request.state).label})."
    if is_barred_requester(person.pk, approval_request):
        return describe_conflict(person, approval_request)
    if now >= approval_request.expires_at:
        return "This request has expired. Submit a new request."
    if any(vote.person_id == person.pk for vote in approval_request.votes.all()):
        return f"You have already approved this request. Waiting for: {format_needed_roles(approval_request)}."
    return ""


def _explain_no_slot(voter: Voter, approval_request: ApprovalRequest, now: datetime) -> str:
    """Explain why the voter cannot cast any of the votes that the request still needs. Each slot is one such vote."""
    # The final vote has extra rules, such as that at least one approver must be independent of the request.
    if final_vote_denial := get_last_slot_denial_reason(voter.person, approval_request):
        return final_vote_denial
    for assignment in match_slots(voter, approval_request, now):
        if denial := get_assignment_denial_reason(voter.person, approval_request, assignment):
            return denial
    missing_permissions = voter.list_missing_read_permissions(approval_request)
    open_slots = list_open_slots(approval_request)
    if missing_permissions and any(voter.get_permitted_roles(approval_request, slot) for slot in open_slots):
        return (
            "You cannot approve a request that you cannot read. "
            f"Ask an administrator for permission to {PERMISSION_LABELS[missing_permissions[0]]} here."
        )
    for slot in open_slots:
        unreviewed_roles = replace(voter, grants=voter.unreviewed_grants).get_permitted_roles(approval_request, slot)
        if unreviewed_roles.intersection(slot.roles or unreviewed_roles):
            return (
                "You cannot approve until a second user has reviewed your role, under "
                "Settings → Approval rules → Unreviewed changes."
            )
    names = get_role_names(approval_request.organisation_id)
    own_slot = next((slot for slot in open_slots if voter.role_slugs.intersection(slot.roles)), None)
    permission = own_slot.get_permission(approval_request) if own_slot else approval_request.required_permission

    # A backup approver may vote in place of the required role, but only from the time in `substitutes_from`.
    backup_slots = [slot for slot in open_slots if voter.is_substitute_for(slot) and slot.substitutes_from]
    if backup_slots:
        backup_roles = _format_slot_roles(backup_slots, names)
        if not any(voter.get_permitted_roles(approval_request, slot) for slot in backup_slots):
            action = PERMISSION_LABELS[backup_slots[0].get_permission(approval_request)]
            return f"You are a backup approver for {backup_roles}, but you do not have permission to {action} here."
        earliest_time = min(slot.substitutes_from for slot in backup_slots if slot.substitutes_from)
        zone = get_organisation_time_zone(approval_request.organisation)  # a denial's reason goes into the audit log
        time_text = f"{timezone.localtime(earliest_time, zone):%-d %b %Y, %H:%M:%S %Z}"
        return f"You can act as backup approver for {backup_roles} from {time_text} if no one has responded by then."
    return _explain_missing_role_or_permission(voter, open_slots, names, PERMISSION_LABELS[permission])


def _explain_missing_role_or_permission(
    voter: Voter, open_slots: Sequence[ApproverSlot], names: dict[str, str], action: str
) -> str:
    """Tell an ineligible voter what they lack. `names` maps role slugs to display names."""
    needed_slugs = {role for slot in open_slots for role in slot.roles}
    held_slugs = sorted(needed_slugs & voter.role_slugs)
    if held_slugs:  # they have a required role, so it must be the permission that is missing
        held_names = join_role_names(held_slugs, names, "and")
        return f"As {held_names}, you do not have permission to {action} here."
    accepts_any_role = any(not slot.roles for slot in open_slots)
    if accepts_any_role:
        return f"You do not have permission to {action} here."
    return f"You do not have a required role. This request needs approval from {_format_slot_roles(open_slots, names)}."


def find_slot(
    person: Person, approval_request: ApprovalRequest, role: str = "", *, now: datetime | None = None
) -> SlotAssignment | None:
    """Return the missing vote (slot) that `person` can cast now and the role to cast it in, or None.

    `role` restricts the search to that role. Of several slots, the one that other approvers need least is chosen.
    """
    voter = load_voter(person)
    eligible_slots = list_eligible_slots(voter, approval_request, now or database_now(), role)
    return choose_slot(voter, approval_request, eligible_slots)


def list_eligible_slots(
    voter: Voter, approval_request: ApprovalRequest, now: datetime, role: str = ""
) -> list[SlotAssignment]:
    """Return the outstanding votes (slots) that the voter could cast: in their own roles first, then as a backup."""
    assignments = match_slots(voter, approval_request, now, role)
    # The final vote has extra rules, such as that at least one approver must be independent of the request.
    if assignments and get_last_slot_denial_reason(voter.person, approval_request):
        return []
    assignments = [
        assignment
        for assignment in assignments
        if not get_assignment_denial_reason(voter.person, approval_request, assignment)
    ]
    return sorted(assignments, key=lambda assignment: assignment.is_substitute)


def format_needed_roles(approval_request: ApprovalRequest) -> str:
    """Return the names of the roles that still have an open slot."""
    return _format_slot_roles(list_open_slots(approval_request), get_role_names(approval_request.organisation_id))


def _format_slot_roles(slots: Sequence[ApproverSlot], names: dict[str, str]) -> str:
    if not slots:
        return "no one"
    if any(accepts_any_approver(slot.approval_request.rule, slot.roles) for slot in slots):
        return "any approver"
    slugs = dict.fromkeys(role for slot in slots for role in slot.roles)
    return join_role_names(slugs, names, "or") or "any approver"


def get_role_names(organisation_id: UUID) -> dict[str, str]:
    return dict(Role.objects.filter(organisation_id=organisation_id).values_list("slug", "name"))
