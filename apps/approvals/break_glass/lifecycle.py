"""The record of each use of break-glass, and who is told of it and may acknowledge it."""

from __future__ import annotations

from uuid import UUID

from django.db import transaction
from django.db.models import Q, QuerySet

from apps.accounts.models import Person
from apps.accounts.permission_codes import ADMINISTER, APPROVE, PROPOSE
from apps.accounts.permissions import Scope, get_internal_visibility, get_scope, may
from apps.approvals import events
from apps.approvals.break_glass.rule import EmergencyAction, may_use
from apps.approvals.models import ApprovalRequest, BreakGlass
from apps.approvals.requests import acknowledgements
from apps.core.clock import database_now
from apps.core.exceptions import (
    ALLOWED,
    ApplicationError,
    InvalidInputError,
    PermissionResult,
    deny,
)
from apps.people.users import get_cached_duplicates
from apps.timeline.audit_log import record_event

MAX_TEXT_LENGTH = 2000


@transaction.atomic
def open_use(action: EmergencyAction, *, by: Person, reason: str) -> BreakGlass:
    """Store a use, under which Postgres lets the person grant requests until `close_use`.

    The caller must have reauthenticated the person in a browser. Raises ForbiddenError or InvalidInputError.
    """
    may_use(by, action).raise_if_denied()
    reason = _clean_text(
        reason, "reason", "Enter the reason you cannot wait for approval. The reason will be visible to everyone."
    )
    now = database_now()
    use = BreakGlass.objects.create(
        organisation_id=by.organisation_id,
        person=by,
        environment=action.environment,
        incident_id=action.incident_id,
        reason=reason,
        opened_at=now,
        ends_at=now,  # a placeholder: a database trigger sets both times, which enforces the limit
    )
    use.refresh_from_db()
    record_event(
        events.BREAK_GLASS_OPENED,
        use,
        by=by,
        incident=use.incident_id,
        environment=str(action.environment),
        reason=reason,
        until=use.opened_at,  # a released key, from when a session stayed open
    )
    return use


def close_use(use: BreakGlass) -> None:
    """Call this in the transaction that opened the use, so that it can grant nothing else."""
    use.ends_at = use.opened_at
    use.save(update_fields=["ends_at"])


def get_last_reason(person: Person, action: EmergencyAction) -> str:
    """Return the reason that the person last gave in the action's incident, or ""."""
    if action.incident_id is None:
        return ""
    uses = BreakGlass.objects.filter(person=person, incident_id=action.incident_id)
    return uses.values_list("reason", flat=True).first() or ""


@transaction.atomic
def review(use: BreakGlass, *, by: Person, text: str) -> BreakGlass:
    """Record a written review, which is optional and counts as the reviewer's acknowledgement.

    Raises ForbiddenError (own use, or no permission), ApplicationError (already reviewed) or InvalidInputError.
    """
    use = _lock_use(use)
    may_review(by, use).raise_if_denied()
    if use.reviewed_at:
        raise ApplicationError("This use has already been reviewed. Nothing was changed.", code="already_reviewed")
    use.review = _clean_text(text, "review", "Describe what was done and whether it was justified.")
    now = database_now()
    use.reviewed_at = now
    use.reviewed_by = by
    use.ends_at = min(use.ends_at, now)  # earlier versions left it open for further requests
    use.save(update_fields=["reviewed_at", "reviewed_by", "ends_at", "review"])
    record_event(
        events.BREAK_GLASS_REVIEWED,
        use,
        by=by,
        incident=use.incident_id,
        name=use.person.name,
        environment=str(use.environment),
        review=use.review,
    )
    for acknowledgement in acknowledgements.get_pending_for_person(by).filter(approval_request__break_glass=use):
        acknowledgements.acknowledge(acknowledgement, by=by)
    return get_uses(use.organisation_id).get(pk=use.pk)  # with the new acknowledgements


def may_review(person: Person, use: BreakGlass) -> PermissionResult:
    """Check that the reviewer is a different person who is an administrator or can approve in the environment."""
    if person.pk == use.person_id:
        return deny("You cannot review your own use of break-glass.")
    duplicate_account_pairs = get_cached_duplicates(person)
    if shared_trait := duplicate_account_pairs.get((person.pk, use.person_id)):
        return deny(
            f"Your account may be a duplicate of {use.person.name} ({use.person.email}), who used "
            f"break-glass: both have {shared_trait}. Another user must review it."
        )
    if may(person, ADMINISTER, use):
        return ALLOWED
    return may(person, APPROVE, use.environment)


def get_use_scope(approval_request: ApprovalRequest) -> Scope:
    """An organisation-wide request takes the scope of its use, whose reason is about that environment."""
    return get_scope(approval_request) or get_scope(approval_request.break_glass)


def list_team(approval_request: ApprovalRequest) -> list[Person]:
    """Return whom to tell of break-glass: the users who can propose, approve or administer, and may see the request."""
    permissions = [PROPOSE, APPROVE, ADMINISTER]
    people = Person.objects.filter(
        Q(roles__permission_codes__overlap=permissions) | Q(roles__grants__permission_codes__overlap=permissions),
        organisation_id=approval_request.organisation_id,
        active=True,
    )
    return [
        person
        for person in people.distinct().select_related("user", "organisation")
        if get_internal_visibility(person).includes(get_use_scope(approval_request))
    ]


def get_uses(organisation_id: UUID) -> QuerySet[BreakGlass]:
    """Return all uses, latest first, with the relations that pages display."""
    uses = BreakGlass.objects.filter(organisation_id=organisation_id).prefetch_related(
        "approval_requests__pending_acknowledgements__person"
    )
    return uses.select_related("person", "reviewed_by", "environment__service", "incident")


def _lock_use(use: BreakGlass) -> BreakGlass:
    """Lock the use's row, then reload it with its relations."""
    list(BreakGlass.objects.select_for_update().filter(pk=use.pk))  # evaluated only to take the lock
    return get_uses(use.organisation_id).get(pk=use.pk)


def _clean_text(text: str, field: str, missing_message: str) -> str:
    if not text.strip():
        raise InvalidInputError(missing_message, field=field)
    if len(text.strip()) > MAX_TEXT_LENGTH:
        raise InvalidInputError(f"Enter at most {MAX_TEXT_LENGTH} characters.", field=field)
    return text.strip()
