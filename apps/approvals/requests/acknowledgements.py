"""Pending acknowledgements: the people who must acknowledge an action taken without their approval."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from datetime import timedelta
from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet
from django.db.models.functions import Now
from django.http import HttpRequest

from apps.accounts.models import Person, RoleAssignment
from apps.approvals import events
from apps.approvals.models import ApprovalRequest, PendingAcknowledgement
from apps.approvals.requests.audit import record_request_event
from apps.core.clock import database_now
from apps.core.exceptions import ForbiddenError
from apps.core.task_isolation import process_each
from apps.timeline.audit_log import SYSTEM, record_event
from apps.web.rest_api import get_or_404
from rollback_portal.text import join_names

BATCH_SIZE = 100
MAX_REASON_LENGTH = 300


def require_from_roles(
    approval_request: ApprovalRequest, roles: Sequence[str], *, within_minutes: float, reason: str
) -> list[PendingAcknowledgement]:
    """Require an acknowledgement within `within_minutes` from each active holder of `roles` but the requester.

    A person with several of the roles gets only one.
    """
    assignments = RoleAssignment.objects.filter(
        organisation_id=approval_request.organisation_id, role__slug__in=list(roles), person__active=True
    )
    holders = assignments.exclude(person_id=approval_request.requester_id).select_related("person", "role")
    return require_from_holders(approval_request, holders, within_minutes=within_minutes, reason=reason)


def require_from_holders(
    approval_request: ApprovalRequest, holders: Iterable[RoleAssignment], *, within_minutes: float, reason: str
) -> list[PendingAcknowledgement]:
    """Require each person in `holders` to acknowledge the action, and record a single event that lists them."""
    sorted_holders = sorted(holders, key=lambda holder: (holder.person.name, holder.role.name))
    holders_by_person = {holder.person_id: holder for holder in sorted_holders}  # keeps one role per person
    due_at = database_now() + timedelta(minutes=within_minutes)
    acknowledgements = PendingAcknowledgement.objects.bulk_create(
        PendingAcknowledgement(
            organisation_id=approval_request.organisation_id,
            approval_request=approval_request,
            incident_id=approval_request.incident_id,
            person=holder.person,
            role=holder.role.slug,
            reason=reason[:MAX_REASON_LENGTH],
            due_at=due_at,
        )
        for holder in holders_by_person.values()
    )
    if acknowledgements:
        names = join_names([acknowledgement.person.name for acknowledgement in acknowledgements], "and")
        record_request_event(
            events.ACKNOWLEDGEMENT_REQUIRED,
            approval_request,
            by=approval_request.requester,
            names=names,
            people=[acknowledgement.person_id for acknowledgement in acknowledgements],
            until=due_at,
            because=reason,
            url=approval_request.url,
        )
    return acknowledgements


@transaction.atomic
def acknowledge(acknowledgement: PendingAcknowledgement, *, by: Person) -> PendingAcknowledgement:
    """Acknowledge an action, and any others that were approved jointly with it. Idempotent."""
    if acknowledgement.person_id != by.pk:
        raise ForbiddenError("You cannot acknowledge on behalf of another user.")
    own_acknowledgements = PendingAcknowledgement.objects.filter(
        organisation_id=acknowledgement.organisation_id, person=by
    ).select_related("approval_request")
    joint_id = acknowledgement.approval_request.joint_id
    if joint_id:
        to_acknowledge = own_acknowledgements.filter(approval_request__joint=joint_id)
    else:
        to_acknowledge = own_acknowledgements.filter(pk=acknowledgement.pk)

    for pending in to_acknowledge.filter(acknowledged_at=None).select_for_update(of=["self"]).order_by("pk"):
        pending.acknowledged_at = database_now()
        pending.save(update_fields=["acknowledged_at"])
        approval_request = pending.approval_request
        record_event(
            events.ACKNOWLEDGED, approval_request, by=by, incident=pending.incident_id, title=approval_request.title
        )
    return own_acknowledgements.get(pk=acknowledgement.pk)


def get_pending_for_person(person: Person) -> QuerySet[PendingAcknowledgement]:
    """Return the person's pending acknowledgements, most urgent first."""
    pending_acknowledgements = PendingAcknowledgement.objects.filter(person=person, acknowledged_at=None)
    return pending_acknowledgements.select_related("approval_request__requester", "incident", "person").order_by(
        "due_at"
    )


def get_acknowledgement_or_404(request: HttpRequest, person: Person, pk: UUID | str) -> PendingAcknowledgement:
    """Return an acknowledgement by ID. The person's own pending ones are returned without a visibility check."""
    for acknowledgement in get_pending_for_person(person):
        if str(acknowledgement.pk) == str(pk):
            return acknowledgement
    return get_or_404(PendingAcknowledgement, request, pk=pk)


def list_person_names(acknowledgements: Iterable[PendingAcknowledgement]) -> list[str]:
    """Return the names of the people concerned, each person once."""
    names_by_person = {acknowledgement.person_id: acknowledgement.person.name for acknowledgement in acknowledgements}
    return list(names_by_person.values())


def get_newly_overdue() -> QuerySet[PendingAcknowledgement]:
    """Return the overdue acknowledgements of active users that have no event yet."""
    return PendingAcknowledgement.objects.filter(
        acknowledged_at=None, overdue_recorded_at=None, person__active=True, due_at__lte=Now()
    )


def record_overdue() -> int:
    """Record one event per overdue acknowledgement and return the count. Deactivated people are skipped."""
    overdue_ids = get_newly_overdue().values_list("pk", flat=True)
    return sum(process_each(overdue_ids, _mark_overdue, limit=BATCH_SIZE))


@transaction.atomic
def _mark_overdue(pk: UUID) -> int:
    """Record once that an acknowledgement is overdue. Return 1, or 0 if it is locked or already handled."""
    queryset = PendingAcknowledgement.objects.select_for_update(skip_locked=True, of=["self"]).select_related(
        "person", "approval_request"
    )
    acknowledgement = queryset.filter(pk=pk, acknowledged_at=None, overdue_recorded_at=None).first()
    if acknowledgement is None:
        return 0
    acknowledgement.overdue_recorded_at = database_now()
    acknowledgement.save(update_fields=["overdue_recorded_at"])
    record_event(
        events.ACKNOWLEDGEMENT_OVERDUE,
        acknowledgement.approval_request,
        by=SYSTEM,
        incident=acknowledgement.incident_id,
        title=acknowledgement.approval_request.title,
        name=acknowledgement.person.name,
        person=acknowledgement.person_id,
        url=acknowledgement.approval_request.url,
    )
    return 1
