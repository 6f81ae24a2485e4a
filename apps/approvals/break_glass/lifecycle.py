"""Break-glass: one person may act without approval in one environment for 30 minutes, giving a reason.

Another person must review each session before the next can start. Postgres enforces the same rules: see
`break_glass_is_time_limited` and `consume_votes`.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any
from uuid import UUID

from django.db import transaction
from django.db.models import Model, QuerySet

from apps.accounts.baseline_entries import EntryKind, Selector
from apps.accounts.dual_control import SensitiveChange, record_change, request_second_approval
from apps.accounts.models import Organisation, Person
from apps.accounts.permission_codes import ADMINISTER, APPROVE, APPROVE_RESTORES, PROPOSE
from apps.accounts.permissions import PermissionTarget, may
from apps.approvals import events
from apps.approvals.baseline.entries import load_changes
from apps.approvals.models import ApprovalState, BreakGlass, ControlChange
from apps.core.clock import database_now
from apps.core.exceptions import (
    ALLOWED,
    ApplicationError,
    ForbiddenError,
    InvalidInputError,
    PermissionResult,
    deny,
)
from apps.people.users import DISTINCTION_HINT_MESSAGE, get_cached_duplicates
from apps.timeline.audit_log import record_event

DURATION_MINUTES = 30
MAX_TEXT_LENGTH = 2000
ENABLE_ACTION = "break_glass.allow"  # also referenced in SQL
ENABLE_TITLE = "Enable break-glass: one user can act without approval for 30 minutes"
DISABLED_MESSAGE = "Break-glass is disabled for this organisation. An administrator can enable it."


@transaction.atomic
def set_enabled(organisation: Organisation, *, by: Person, allowed: bool) -> Organisation:
    """Enable or disable break-glass. Disabling ends any open session immediately. Idempotent.

    Enabling only takes effect once a second person has approved it, unless there is no one else to ask.
    """
    may(by, ADMINISTER, organisation).raise_if_denied()
    organisation = _lock_organisation(organisation.pk)
    if organisation.break_glass_allowed == allowed:
        return organisation
    change = SensitiveChange(
        action=ENABLE_ACTION,
        subject=organisation,
        title=ENABLE_TITLE,
        arguments={},
        affected_permissions=frozenset({APPROVE, APPROVE_RESTORES}),
    )
    if allowed:
        pending_change = request_second_approval(change, by=by)
        if pending_change:
            return organisation  # unchanged until the approval
    return _save_enabled(organisation, by=by, allowed=allowed)


def apply_approved_enable(by: Person, arguments: Mapping[str, object]) -> None:
    """Enable break-glass after a second person has approved it."""
    may(by, ADMINISTER, by.organisation).raise_if_denied()
    _save_enabled(_lock_organisation(by.organisation_id), by=by, allowed=True)


def _save_enabled(organisation: Organisation, *, by: Person, allowed: bool) -> Organisation:
    organisation.break_glass_allowed = allowed
    organisation.save(update_fields=["break_glass_allowed"])
    record_event(events.BREAK_GLASS_ENABLED if allowed else events.BREAK_GLASS_DISABLED, organisation, by=by)
    if not allowed:
        now = database_now()
        BreakGlass.objects.filter(organisation=organisation, reviewed_at=None, ends_at__gt=now).update(ends_at=now)
    record_change(organisation.pk, by, Selector(EntryKind.BREAK_GLASS))
    return organisation


def may_open(person: Person, environment: PermissionTarget | None, *, allowed: bool | None = None) -> PermissionResult:
    """Check whether the person could open a break-glass session in the environment now.

    `allowed` overrides the organisation's loaded setting, for a caller that has re-read it under a lock.
    """
    is_enabled = person.organisation.break_glass_allowed if allowed is None else allowed
    if not is_enabled:
        return deny(DISABLED_MESSAGE)
    if load_changes(person.organisation_id, [Selector(EntryKind.BREAK_GLASS)]):
        return deny("Break-glass was enabled without a review. It is listed under unreviewed changes.")
    enabler_id = _get_enabler_id(person.organisation_id)
    if person.pk == enabler_id:
        return deny("You cannot use break-glass because you are the user who enabled it.")
    if enabler_id and (person.pk, enabler_id) in get_cached_duplicates(person):
        return deny(f"Your account may be a duplicate of the one that enabled break-glass. {DISTINCTION_HINT_MESSAGE}")
    permission = may(person, PROPOSE, environment)
    if not permission:
        return permission
    unreviewed_session = get_unreviewed(person.organisation_id).first()
    if unreviewed_session:
        return deny(
            "Break-glass is unavailable until another user reviews the session that "
            f"{unreviewed_session.person.name} opened in {unreviewed_session.environment}."
        )
    return ALLOWED


@transaction.atomic
def open_session(environment: Any, *, by: Person, reason: str, incident: Model | UUID | None = None) -> BreakGlass:
    """Open a 30-minute session (database time) for `by` in one environment, and announce it immediately.

    The caller must have reauthenticated the person in a browser. Raises ForbiddenError (no permission, disabled, or
    review outstanding) or InvalidInputError (no reason).
    """
    reason = _clean_text(
        reason, "reason", "Enter the reason you cannot wait for approval. The reason will be visible to everyone."
    )
    organisation = _lock_organisation(by.organisation_id)
    may(by, PROPOSE, environment).raise_if_denied()  # first, so that this denial does not get a break-glass error code
    permission = may_open(by, environment, allowed=organisation.break_glass_allowed)
    if not permission:
        # "review_missing" (an earlier session is unreviewed) also serves as the code for the remaining denials.
        code = "review_missing" if organisation.break_glass_allowed else "break_glass_off"
        raise ForbiddenError(permission.reason, code=code)

    now = database_now()
    session = BreakGlass.objects.create(
        organisation=organisation,
        person=by,
        environment=environment,
        incident_id=incident.pk if isinstance(incident, Model) else incident,
        reason=reason,
        opened_at=now,
        ends_at=now,  # a placeholder: a database trigger sets both times, which enforces the 30-minute limit
    )
    session.refresh_from_db()
    record_event(
        events.BREAK_GLASS_OPENED,
        session,
        by=by,
        incident=session.incident_id,
        environment=str(environment),
        reason=reason,
        until=session.ends_at,
    )
    return session


def get_active_session(person: Person, environment_id: UUID | None) -> BreakGlass | None:
    """Return the person's unexpired, unreviewed session for the environment, or None."""
    if environment_id is None:
        return None
    own_sessions = BreakGlass.objects.filter(person=person, environment_id=environment_id, reviewed_at=None)
    return own_sessions.filter(ends_at__gt=database_now()).first()


@transaction.atomic
def review(session: BreakGlass, *, by: Person, text: str) -> BreakGlass:
    """Record the review, which ends the session immediately and makes break-glass available again.

    Raises ForbiddenError (own session, or no permission), ApplicationError (already reviewed) or InvalidInputError.
    """
    session = _lock_session(session)
    may_review(by, session).raise_if_denied()
    if session.reviewed_at:
        raise ApplicationError("This session has already been reviewed. Nothing was changed.", code="already_reviewed")
    session.review = _clean_text(text, "review", "Describe what was done and whether it was justified.")
    now = database_now()
    session.reviewed_at = now
    session.reviewed_by = by
    session.ends_at = min(session.ends_at, now)
    session.save(update_fields=["reviewed_at", "reviewed_by", "ends_at", "review"])
    record_event(
        events.BREAK_GLASS_REVIEWED,
        session,
        by=by,
        incident=session.incident_id,
        name=session.person.name,
        environment=str(session.environment),
        review=session.review,
    )
    return session


def may_review(person: Person, session: BreakGlass) -> PermissionResult:
    """Check that the reviewer is a different person who is an administrator or can approve in the environment."""
    if person.pk == session.person_id:
        return deny("You cannot review your own break-glass session.")
    duplicate_account_pairs = get_cached_duplicates(person)
    if shared_trait := duplicate_account_pairs.get((person.pk, session.person_id)):
        return deny(
            f"Your account may be a duplicate of {session.person.name} ({session.person.email}), who opened "
            f"this session: both have {shared_trait}. Another user must review it."
        )
    if may(person, ADMINISTER, session):
        return ALLOWED
    return may(person, APPROVE, session.environment)


def get_unreviewed(organisation_id: UUID) -> QuerySet[BreakGlass]:
    """Return the sessions awaiting review. There is at most one."""
    return get_sessions(organisation_id).filter(reviewed_at=None)


def get_sessions(organisation_id: UUID) -> QuerySet[BreakGlass]:
    """Return all sessions, latest first, with the relations that pages display."""
    sessions = BreakGlass.objects.filter(organisation_id=organisation_id).prefetch_related("approval_requests")
    return sessions.select_related("person", "reviewed_by", "environment__service", "incident")


def _get_enabler_id(organisation_id: UUID) -> UUID | None:
    """Return the ID of the person who last enabled break-glass through an approved request, and so may not use it."""
    changes = ControlChange.objects.filter(
        organisation_id=organisation_id, action=ENABLE_ACTION, approval_request__state=ApprovalState.GRANTED
    )
    return (
        changes.order_by("-approval_request__decided_at")
        .values_list("approval_request__requester_id", flat=True)
        .first()
    )


def _lock_organisation(organisation_id: UUID) -> Organisation:
    """Serialize enabling, disabling and opening break-glass within an organisation."""
    return Organisation.objects.select_for_update(no_key=True).get(pk=organisation_id)


def _lock_session(session: BreakGlass) -> BreakGlass:
    """Lock the session's row, then reload it with its relations."""
    list(BreakGlass.objects.select_for_update().filter(pk=session.pk))  # evaluated only to take the lock
    return get_sessions(session.organisation_id).get(pk=session.pk)


def _clean_text(text: str, field: str, missing_message: str) -> str:
    if not text.strip():
        raise InvalidInputError(missing_message, field=field)
    if len(text.strip()) > MAX_TEXT_LENGTH:
        raise InvalidInputError(f"Enter at most {MAX_TEXT_LENGTH} characters.", field=field)
    return text.strip()
