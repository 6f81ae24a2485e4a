"""Reminds approvers who have not voted. Reminders are audited, sent by chat and limited to one a minute."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta
from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet

from apps.accounts.models import Person
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.approvals import events
from apps.approvals.models import ApprovalRequest, ApproverSlot
from apps.approvals.permissions import get_role_names
from apps.approvals.requests.queries import lock_request
from apps.approvals.rules.slots import accepts_any_approver
from apps.core.api.problems import RateLimitError
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.timeline.audit_log import System, record_event
from apps.timeline.clock_corrections import corrected_time
from apps.timeline.models import Event
from rollback_portal.text import join_names

MIN_REMINDER_INTERVAL = timedelta(minutes=1)


@transaction.atomic
def remind_approvers(
    approval_request: ApprovalRequest, *, by: Person, slot_position: int | None = None, has_channel: bool = True
) -> str:
    """Remind the approvers whose votes are missing, and return the names of their roles.

    `slot_position` limits the reminder to one required vote. Without a channel to send it on, nothing is recorded, so
    the attempt neither shows as a reminder nor delays the next. Raises ForbiddenError, ApplicationError (request
    closed), RateLimitError (within a minute) or InvalidInputError.
    """
    may(by, SEE_INTERNAL, approval_request).raise_if_denied()
    approval_request = lock_request(approval_request)
    now = database_now()
    if not approval_request.is_open_at(now):
        raise ApplicationError("This request is closed. No reminder was sent.", state=approval_request.state)
    open_slots = _select_open_slots(approval_request, slot_position)
    if not has_channel:
        return format_slot_roles(approval_request, open_slots)
    last_reminded_at = _get_last_reminder_time(approval_request)
    if last_reminded_at and now - last_reminded_at < MIN_REMINDER_INTERVAL:
        time_left = last_reminded_at + MIN_REMINDER_INTERVAL - now
        retry_after = int(time_left.total_seconds()) + 1  # rounded up
        raise RateLimitError(
            f"A reminder was sent less than a minute ago. Try again in {retry_after}s.", retry_after=retry_after
        )
    return record_reminder(approval_request, open_slots, by=by)


def record_reminder(
    approval_request: ApprovalRequest, open_slots: Sequence[ApproverSlot], *, by: Person | System
) -> str:
    """Record the reminder event, which triggers the notifications, and return the names of the roles."""
    missing_roles = format_slot_roles(approval_request, open_slots)
    record_event(
        events.REMINDER_SENT,
        approval_request,
        by=by,
        incident=approval_request.incident_id,
        title=approval_request.title,
        missing=missing_roles,
        seats=[slot.position for slot in open_slots],  # the stored key for approver slots
    )
    return missing_roles


def get_reminder_times(approval_request: ApprovalRequest) -> dict[int, datetime]:
    """Map the position of each required vote to the time when its approvers were last reminded. One query."""
    reminders = _get_reminder_events(approval_request.organisation_id).filter(subject_id=str(approval_request.pk))
    reminder_times = {}
    for details, occurred_at in reminders.order_by("seq", "pk").values_list("details", corrected_time()):
        for position in events.ReminderDetails.parse(details).slot_positions:
            reminder_times[position] = occurred_at  # a later reminder overwrites an earlier one
    return reminder_times


def _get_reminder_events(organisation_id: UUID) -> QuerySet[Event]:
    # "question" is the stored subject kind of approval requests.
    return Event.objects.filter(
        organisation_id=organisation_id, subject_kind="question", kind=events.REMINDER_SENT.name
    )


def _get_last_reminder_time(approval_request: ApprovalRequest) -> datetime | None:
    """Return the time of the latest reminder for the request, or for any request of its joint approval."""
    decided_together = approval_request.joint.requests.all() if approval_request.joint else [approval_request]
    request_ids = [str(request.pk) for request in decided_together]
    reminder_events = _get_reminder_events(approval_request.organisation_id).filter(subject_id__in=request_ids)
    return max(reminder_events.values_list("occurred_at", flat=True), default=None)


def _select_open_slots(approval_request: ApprovalRequest, position: int | None) -> list[ApproverSlot]:
    """Return the required votes (slots) that have not been cast, or only the one at `position`."""
    filled_slot_ids = set(approval_request.votes.values_list("slot_id", flat=True))
    open_slots = [slot for slot in approval_request.slots.all() if slot.pk not in filled_slot_ids]
    if position is None:
        return open_slots
    matches = [slot for slot in open_slots if slot.position == position]
    if not matches:
        raise InvalidInputError("No pending approval found at this position.", field="approver_slot")
    return matches


def format_slot_roles(approval_request: ApprovalRequest, open_slots: Sequence[ApproverSlot]) -> str:
    """Return the roles that the slots wait for, such as "Founder and CTO or Technical Lead"."""
    names_by_role = get_role_names(approval_request.organisation_id)
    slot_labels = []
    for slot in open_slots:
        role_names = [names_by_role.get(role, role) for role in slot.roles]
        label = join_names(role_names, "or") or "any approver"
        if accepts_any_approver(approval_request.rule, slot.roles):
            label = "any approver"
        if label not in slot_labels:
            slot_labels.append(label)
    return join_names(slot_labels, "and")
