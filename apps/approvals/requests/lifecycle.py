"""Creates and voids approval requests, independently of their subject.

This module is also the entry point for other apps: it has `cast_vote`, and re-exports `withdraw_vote`,
`register_decision_handlers` and related names.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any
from uuid import UUID

from django.db import models, transaction
from django.urls import reverse

from apps.accounts.models import Organisation, Person
from apps.approvals import events
from apps.approvals.models import ApprovalRequest, ApprovalState, ApproverSlot, JointApproval, Vote
from apps.approvals.permissions import get_role_names
from apps.approvals.requests.acknowledgements import require_from_roles
from apps.approvals.requests.audit import record_request_event
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.escalation import create_levels
from apps.approvals.requests.handlers import (
    close_request,
)
from apps.approvals.requests.joint_votes import vote_jointly
from apps.approvals.requests.self_approval import start_without_approvers
from apps.approvals.requests.votes import StaleRequestError, vote_on_request
from apps.approvals.rules.evaluation import DEFAULT_EXPIRES_MINUTES
from apps.approvals.rules.self_approval import may_self_approve_request
from apps.approvals.rules.slots import (
    ApprovalRequirement,
    EscalationTerms,
    describe_requirement,
    expand_slots,
    get_slot_permissions,
)
from apps.approvals.substitutes import list_substitute_ids
from apps.approvals.voters.monitor_owner import find_monitor_owner_id
from apps.approvals.voters.voters import get_eligible_assignments
from apps.core.clock import database_now
from apps.timeline.audit_log import EventActor, System, get_subject_kind, record_event

NO_APPROVAL_MESSAGE = "No approval was required in advance."


def hash_content(content: bytes | Mapping[str, object]) -> str:
    """Return the SHA-256 hex digest of the content. A mapping is serialized as canonical JSON first."""
    if not isinstance(content, bytes):
        content = json.dumps(content, sort_keys=True, separators=(",", ":"), ensure_ascii=False).encode()
    return hashlib.sha256(content).hexdigest()


@transaction.atomic
def request_approval(
    *,
    organisation: Organisation,
    kind: str,
    title: str,
    url: str = "",
    subject: models.Model,
    requester: Person,
    content: bytes | Mapping[str, object],
    rule: ApprovalRequirement,
    due_minutes: float | None = None,
    expires_minutes: float = DEFAULT_EXPIRES_MINUTES,
    incident: models.Model | UUID | None = None,
    losses: Sequence[str] = (),
    risks: Sequence[str] = (),
    confirmation_text: str = "",
    rule_reason: str = "",
    request_reason: str = "",
    service: models.Model | UUID | None = None,
    environment: Any = None,
    required_permission: str = "approve",
    escalation_policy: Sequence[EscalationTerms] = (),
    acknowledgement_roles: Sequence[str] = (),
    acknowledgement_minutes: float = 60,
    by: System | None = None,
    waits: bool = False,
    involvement_by_person: Mapping[str, str] | None = None,
    joint: JointApproval | None = None,
    via_assistant: bool = False,
) -> ApprovalRequest:
    """Ask for the votes that `rule` requires on `content`, and return the new request.

    If the rule requires none, the request is granted immediately without calling its decision handler. The holders of
    `acknowledgement_roles` must then acknowledge it within `acknowledgement_minutes`.

    - `due_minutes` sets the countdown that people see; `expires_minutes` closes the request.
    - Voters need `required_permission` in `environment`, in its service or organisation-wide. Without a scope, only
      organisation-wide permissions count.
    - `waits` keeps a request that requires no votes open until a person starts it.
    - Approvers must accept each of `losses` and `risks`, and type `confirmation_text` if it is set.
    - `request_reason` tells approvers why the requester asks. It is not part of `content`.
    - `by` is the portal if it makes the request for the requester. `url` defaults to the request's own page.
    - `involvement_by_person` maps the IDs of involved people to their involvement, such as “reported it”.
    - `joint` is a group of requests that are approved or rejected together. It requires `waits`.
    - `via_assistant` marks a request that the requester's AI assistant made. It implies `waits`.
    """
    slot_roles = expand_slots(rule)  # for each required vote, the roles that may cast it
    approval_request = ApprovalRequest(
        organisation=organisation,
        kind=kind,
        title=title,
        url=url,
        incident_id=_get_id(incident),
        environment=environment,
        service_id=environment.service_id if environment else _get_id(service),
        required_permission=required_permission,
        joint=joint,
        via_assistant=via_assistant,
        is_automatic=by is not None,
        requester=requester,
        involvement_by_person=dict(involvement_by_person or {}),
        content_hash=hash_content(content),
        rule=dict(rule),
        rule_reason=rule_reason,
        request_reason=request_reason,
        losses=list(losses),
        risks=list(risks),
        confirmation_text=confirmation_text,
        state=ApprovalState.OPEN if slot_roles or waits or via_assistant else ApprovalState.GRANTED,
    )
    _set_deadlines(approval_request, due_minutes if slot_roles else None, expires_minutes)
    _insert_with_slots(approval_request, subject, slot_roles)
    _record_requested_event(approval_request, by=by or requester, incident=incident)
    _schedule_follow_ups(approval_request, escalation_policy, acknowledgement_roles, acknowledgement_minutes)
    return approval_request


def _set_deadlines(approval_request: ApprovalRequest, due_minutes: float | None, expires_minutes: float) -> None:
    now = database_now()
    approval_request.requested_at = now
    approval_request.due_at = now + timedelta(minutes=due_minutes) if due_minutes else None
    approval_request.expires_at = now + timedelta(minutes=expires_minutes)


def _get_id(row: models.Model | UUID | None) -> UUID | None:
    return row.pk if isinstance(row, models.Model) else row


def _insert_with_slots(
    approval_request: ApprovalRequest, subject: models.Model, slot_roles: Sequence[Sequence[str]]
) -> None:
    """Insert the request and its required votes. `slot_roles` lists, for each vote, the roles that may cast it."""
    approval_request.subject_kind = get_subject_kind(subject)
    approval_request.subject_id = str(subject.pk)
    # A sole approver could use prompt injection to make the requester's AI assistant ask, and then approve alone.
    # To prevent that, the requester must confirm such a request.
    required_vote_count = len(slot_roles)
    approval_request.needs_confirmation = approval_request.via_assistant and required_vote_count < 2
    approval_request.url = approval_request.url or reverse("approvals:detail", args=[approval_request.pk])
    if approval_request.is_self_approval:
        # A step's terms are those of its plan, which was checked when the run started.
        if "decided_by" in approval_request.rule and not may_self_approve_request(approval_request):
            raise StaleRequestError("Self-approval does not apply to you. The request was not created. Try again.")
        approval_request.involvement_by_person = {}  # there is no one else to ask
    approval_request.involved_ids = [UUID(person_id) for person_id in approval_request.involvement_by_person]
    if approval_request.is_automatic:
        approval_request.monitor_owner_id = find_monitor_owner_id(approval_request.involvement_by_person)
    if approval_request.state == ApprovalState.GRANTED:
        approval_request.decided_at = approval_request.requested_at
    approval_request.save(force_insert=True)
    _create_slots(approval_request, slot_roles, approval_request.requested_at)


def _create_slots(approval_request: ApprovalRequest, slot_roles: Sequence[Sequence[str]], now: datetime) -> None:
    """Create one slot per required vote, with a snapshot of its substitutes (backup approvers)."""
    permissions = get_slot_permissions(approval_request.rule)
    slots = [
        ApproverSlot(
            organisation_id=approval_request.organisation_id,
            approval_request=approval_request,
            position=position,
            roles=list(roles),
            permission=permissions.get(position - 1, ""),
        )
        for position, roles in enumerate(slot_roles, start=1)
    ]

    if approval_request.due_at:  # substitutes step in at the due time, so they need one
        _assign_substitutes(approval_request, slots, now)
    ApproverSlot.objects.bulk_create(slots)


def _assign_substitutes(approval_request: ApprovalRequest, slots: Sequence[ApproverSlot], now: datetime) -> None:
    """Set who may cast each required vote (slot) in place of its regular approvers, and from when. Does not save."""
    substitutes_per_slot = list_substitute_ids(approval_request, [slot.roles for slot in slots])
    if not any(substitutes_per_slot):
        return
    for slot, substitute_ids in zip(slots, substitutes_per_slot, strict=True):
        if substitute_ids:
            has_regular_approver = get_eligible_assignments(
                approval_request, slot.roles, slot.get_permission(approval_request)
            ).exists()
            slot.substitutes = substitute_ids
            slot.substitutes_from = approval_request.due_at if has_regular_approver else now


def _record_requested_event(
    approval_request: ApprovalRequest, *, by: Person | System, incident: models.Model | UUID | None
) -> None:
    requirement = describe_requirement(approval_request.rule, get_role_names(approval_request.organisation_id))
    record_event(
        events.APPROVAL_REQUESTED,
        approval_request,
        by=by,
        incident=incident,
        title=approval_request.title,
        who=f"({requirement})",
        url=approval_request.url,
    )


def _schedule_follow_ups(
    approval_request: ApprovalRequest,
    escalation_policy: Sequence[EscalationTerms],
    acknowledging_roles: Sequence[str],
    within_minutes: float,
) -> None:
    """Schedule escalation for a request that awaits votes, or acknowledgements for one granted without approval."""
    now = approval_request.requested_at
    if approval_request.state == ApprovalState.OPEN:
        required_votes = expand_slots(approval_request.rule)
        if required_votes:  # otherwise it only waits for someone to start it, so there is nothing to escalate
            create_levels(approval_request, escalation_policy, now)
    elif acknowledging_roles:  # it was granted on creation, so these roles review it afterwards
        explanation = str(approval_request.rule.get("because") or NO_APPROVAL_MESSAGE)
        require_from_roles(approval_request, acknowledging_roles, within_minutes=within_minutes, reason=explanation)


def cast_vote(approval_request: ApprovalRequest, ballot: Ballot, *, by: Person) -> Vote | None:
    """Approve or reject the request, or all requests that are decided together with it (a joint approval).

    Returns None if the decision only confirmed requests that need no votes. See `vote_on_request` for the errors.
    """
    if approval_request.joint_id:
        return vote_jointly(approval_request, ballot, by=by)
    if approval_request.is_self_approval and ballot.is_approval:
        start_without_approvers(approval_request, ballot, by=by)
        return None
    return vote_on_request(approval_request, ballot, by=by)


@transaction.atomic
def void_request(approval_request: ApprovalRequest, *, by: EventActor, reason: str) -> None:
    """Cancel an open request and its votes, because the subject has changed or is no longer wanted."""
    approval_request = ApprovalRequest.objects.select_for_update(no_key=True).get(pk=approval_request.pk)
    if approval_request.state != ApprovalState.OPEN:
        return
    close_request(approval_request, ApprovalState.VOID)
    record_request_event(events.VOIDED, approval_request, by=by, reason=reason)
