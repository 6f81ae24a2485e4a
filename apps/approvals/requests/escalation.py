"""Escalation of approval requests that stay undecided."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta
from functools import partial
from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet
from django.db.models.functions import Now

from apps.approvals import events
from apps.approvals.models import ApprovalRequest, ApprovalState, EscalationLevel
from apps.approvals.permissions import get_role_names
from apps.approvals.requests.audit import record_request_event
from apps.approvals.rules.slots import EscalationTerms
from apps.approvals.voters.monitor_owner import get_barred_requester_id
from apps.core.clock import database_now
from apps.core.task_isolation import process_each
from apps.people.on_call import get_role_contacts
from apps.timeline.audit_log import SYSTEM
from rollback_portal.text import join_names

BATCH_SIZE = 100


def create_levels(
    approval_request: ApprovalRequest, escalation_policy: Sequence[EscalationTerms], requested_at: datetime
) -> None:
    """Create one escalation level per policy entry, timed from `requested_at`."""
    sorted_levels = sorted(escalation_policy, key=lambda level: level["minutes"])
    EscalationLevel.objects.bulk_create(
        EscalationLevel(
            organisation_id=approval_request.organisation_id,
            approval_request=approval_request,
            position=position,
            roles=list(level["roles"]),
            at=requested_at + timedelta(minutes=level["minutes"]),
        )
        for position, level in enumerate(sorted_levels, start=1)
    )


def get_due_levels(now: datetime | None = None) -> QuerySet[EscalationLevel]:
    levels = EscalationLevel.objects.filter(approval_request__state=ApprovalState.OPEN, reached_at=None)
    return levels.filter(approval_request__expires_at__gt=now or Now(), at__lte=now or Now())


def escalate_due() -> int:
    """Mark each due escalation level of an open request as reached, once, and return the count."""
    now = database_now()
    request_ids = get_due_levels(now).order_by("at").values_list("approval_request_id", flat=True)
    unique_request_ids = dict.fromkeys(request_ids)
    escalations_per_request = process_each(unique_request_ids, partial(_escalate_request, now=now), limit=BATCH_SIZE)
    return sum(escalations_per_request)


@transaction.atomic
def _escalate_request(request_id: UUID, now: datetime) -> int:
    """Mark the due escalation levels as reached and return how many: 0 if the request is closed or row-locked."""
    approval_request = (
        ApprovalRequest.objects.select_for_update(skip_locked=True)
        .filter(pk=request_id, state=ApprovalState.OPEN)
        .first()
    )
    if approval_request is None:
        return 0
    due_levels = list(approval_request.escalation_levels.filter(at__lte=now, reached_at=None))
    for level in due_levels:
        level.reached_at = now
        level.save(update_fields=["reached_at"])
        _record_escalation(approval_request, level)
    return len(due_levels)


def _record_escalation(approval_request: ApprovalRequest, level: EscalationLevel) -> None:
    """Record the escalated roles and people. This event triggers their notifications.

    For a role with an on-call rotation, only the person on call is notified.
    """
    names_by_role = get_role_names(approval_request.organisation_id)
    contacts_by_role = get_role_contacts(
        approval_request.organisation_id, level.roles, excluded_person_id=get_barred_requester_id(approval_request)
    )
    role_labels = []
    person_ids: set[str] = set()
    for role, contacts in contacts_by_role.items():
        label = names_by_role.get(role, role)
        if contacts.from_rotation:
            on_call_names = join_names([person.name for person in contacts.people], "and")
            label += f" ({on_call_names})"
        role_labels.append(label)
        person_ids.update(str(person.pk) for person in contacts.people)
    record_request_event(
        events.ESCALATED,
        approval_request,
        by=SYSTEM,
        roles=join_names(role_labels, "and"),
        rung=level.position,  # the stored key for the escalation level
        url=approval_request.url,
        minutes=round((level.at - approval_request.requested_at).total_seconds() / 60),
        people=sorted(person_ids),
    )
