"""Periodic handling of overdue and expired approval requests."""

from __future__ import annotations

from datetime import datetime
from functools import partial
from uuid import UUID

from django.db import transaction
from django.db.models import Q, QuerySet
from django.db.models.functions import Now

from apps.approvals import events, permissions, substitutes
from apps.approvals.models import ApprovalRequest, ApprovalState
from apps.approvals.requests import acknowledgements, escalation, lapsed_votes
from apps.approvals.requests.audit import record_request_event
from apps.approvals.requests.handlers import DECISION_HANDLERS, close_request
from apps.core.clock import database_now
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each, run_phases
from apps.timeline.audit_log import SYSTEM


def get_open_requests() -> QuerySet[ApprovalRequest]:
    """Return the open requests. Only these can expire, become overdue, lose a vote or escalate."""
    return ApprovalRequest.objects.filter(state=ApprovalState.OPEN)


def get_due_requests() -> QuerySet[ApprovalRequest]:
    """Return the open requests that have reached a deadline, or have a vote, which can lapse at any time."""
    is_newly_overdue = Q(due_at__lte=Now(), overdue_recorded_at=None)
    return get_open_requests().filter(Q(expires_at__lte=Now()) | is_newly_overdue | Q(votes__isnull=False))


BATCH_SIZE = 100


@periodic_task(
    "expire approval requests",
    interval_seconds=5,
    due=[get_due_requests, escalation.get_due_levels, acknowledgements.get_newly_overdue],
)
def process_deadlines() -> int:
    """Act on every approval deadline that has passed, and return the total number of changes."""
    now = database_now()
    return sum(
        run_phases(
            partial(_expire_requests, now),
            partial(_mark_overdue_requests, now),
            lapsed_votes.withdraw_all,
            escalation.escalate_due,
            acknowledgements.record_overdue,
        )
    )


def _expire_requests(now: datetime) -> int:
    expired_ids = get_open_requests().filter(expires_at__lte=now).values_list("pk", flat=True)
    return sum(process_each(expired_ids, _expire_request, limit=BATCH_SIZE))


def _mark_overdue_requests(now: datetime) -> int:
    overdue = get_open_requests().filter(due_at__lte=now, overdue_recorded_at=None, expires_at__gt=now)
    return sum(process_each(overdue.values_list("pk", flat=True), _mark_overdue, limit=BATCH_SIZE))


@transaction.atomic
def _expire_request(request_id: UUID) -> int:
    """Expire an open request and run its handler. Return 1, or 0 if it is locked or already closed."""
    approval_request = (
        ApprovalRequest.objects.select_for_update(skip_locked=True)
        .filter(pk=request_id, state=ApprovalState.OPEN)
        .first()
    )
    if approval_request is None:
        return 0
    close_request(approval_request, ApprovalState.EXPIRED)
    record_request_event(events.EXPIRED, approval_request, by=SYSTEM)
    handlers = DECISION_HANDLERS.get(approval_request.kind)
    if handlers and handlers.expired:
        handlers.expired(approval_request)
    return 1


@transaction.atomic
def _mark_overdue(request_id: UUID) -> int:
    """Record once that an open request is overdue. Return 1 if recorded, or 0 if it is locked or already handled."""
    unreported = ApprovalRequest.objects.select_for_update(skip_locked=True).filter(
        pk=request_id, state=ApprovalState.OPEN, overdue_recorded_at=None
    )
    approval_request = unreported.first()
    if approval_request is None:
        return 0
    approval_request.overdue_recorded_at = database_now()
    approval_request.save(update_fields=["overdue_recorded_at"])
    missing_roles = permissions.format_needed_roles(approval_request)
    backup_approvers = substitutes.describe_available(approval_request)
    # The event's message appends this directly to its previous sentence, hence the leading full stop.
    backup_sentence = f". {backup_approvers.description}" if backup_approvers.description else ""
    record_request_event(
        events.OVERDUE,
        approval_request,
        by=SYSTEM,
        missing=missing_roles,
        standing_in=backup_sentence,
        substitutes=backup_approvers.person_ids,
        url=approval_request.url,
    )
    return 1
