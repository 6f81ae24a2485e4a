"""Playbook maintenance: last use, drills, periodic reviews, staleness and retirement."""

from __future__ import annotations

from datetime import datetime, timedelta
from uuid import UUID

from django.db import transaction
from django.db.models import Func, Value
from django.db.models.functions import Greatest, Least
from django.utils import timezone

from apps.accounts.models import Person
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.playbooks import events, library, permissions
from apps.playbooks.definition.drill_dates import get_next_drill_date
from apps.playbooks.definition.playbook import Definition
from apps.playbooks.models import Playbook
from apps.timeline.audit_log import System, record_event
from apps.web.pre_approval_tracking import track_pre_approvals

REVIEW_AFTER_USE_DAYS = 7  # its gaps are best remembered just after use


def record_use(playbook_id: UUID, *, ended_at: datetime, in_production: bool) -> None:
    """Record that a run of the playbook ended. A production run makes a review due within a week.

    Called in the transaction that ends the run, which writes the audit event. Keeps the latest use and the earliest
    review date; Postgres ignores NULL in GREATEST and LEAST.
    """
    field_name = "last_used_at" if in_production else "last_drilled_at"
    updates: dict[str, Func] = {field_name: Greatest(field_name, Value(ended_at))}
    if in_production:
        updates["review_due_at"] = Least("review_due_at", Value(ended_at + timedelta(days=REVIEW_AFTER_USE_DAYS)))
    Playbook.objects.filter(pk=playbook_id).update(**updates)


@transaction.atomic
def confirm(playbook: Playbook, *, by: Person) -> Playbook:
    """Record that the published revision was reviewed and is still correct, and schedule the next review.

    Raises `ForbiddenError` or `ApplicationError`.
    """
    permissions.may_edit(by, playbook).raise_if_denied()
    _lock_playbook(playbook)
    playbook = Playbook.objects.select_related("published").get(pk=playbook.pk)  # reload under the lock
    if playbook.published is None:
        raise ApplicationError("This playbook has no published revision to review.")
    playbook.review_due_at = get_next_review_at(library.get_definition(playbook.published), database_now())
    playbook.save(update_fields=["review_due_at"])
    record_event(events.CONFIRMED, playbook, by=by, playbook=playbook.name, revision=playbook.published.number)
    return playbook


def get_next_review_at(definition: Definition, reviewed_at: datetime) -> datetime | None:
    """Return when the next review is due, or None if the playbook has no review interval."""
    days = definition.review_every_days
    return reviewed_at + timedelta(days=days) if days else None


def list_stale_reasons(playbook: Playbook, definition: Definition, now: datetime) -> dict[str, str]:
    """Return why the playbook may be out of date, keyed by the YAML field at which the linter shows each warning."""
    reasons = {}
    if playbook.file_deleted_at:
        reasons["slug"] = "Its file was deleted in Git. Restore the file, or retire or unlink the playbook."
    if playbook.review_due_at and playbook.review_due_at <= now:
        reasons["review_every_days"] = f"Review was due {_format_days_ago(now - playbook.review_due_at)}."
    published_at = playbook.published.published_at if playbook.published else None
    drill_due = get_next_drill_date(playbook.last_drilled_at or published_at, definition)
    if drill_due and drill_due < now.date():
        last_drilled_at = playbook.last_drilled_at
        drill_status = f"Last drilled {_format_days_ago(now - last_drilled_at)}" if last_drilled_at else "Never drilled"
        reasons["drill_every_days"] = f"{drill_status}. A drill is due every {definition.drill_every_days} days."
    return reasons


def list_current_stale_reasons(playbook: Playbook) -> dict[str, str]:
    """Return why the published revision may be out of date now. Empty for a retired or unpublished playbook."""
    if playbook.published is None or playbook.retired_at:
        return {}
    return list_stale_reasons(playbook, library.get_definition(playbook.published), timezone.now())


def _format_days_ago(elapsed: timedelta) -> str:
    if elapsed.days < 1:
        return "today"
    return "yesterday" if elapsed.days == 1 else f"{elapsed.days} days ago"


MAX_REASON_LENGTH = 500


@transaction.atomic
@track_pre_approvals
def retire(playbook: Playbook, *, by: Person | System, reason: str) -> Playbook:
    """Retire a playbook so that it can no longer be selected.

    Raises `ForbiddenError`, `InvalidInputError` without a reason, or `ApplicationError` if it is already retired.
    """
    permissions.may_publish(by, playbook).raise_if_denied()
    reason = reason.strip()
    if not reason or len(reason) > MAX_REASON_LENGTH or not reason.isprintable():
        raise InvalidInputError(
            f"Enter a reason on a single line of at most {MAX_REASON_LENGTH} characters.", field="reason"
        )
    playbook = _lock_playbook(playbook)
    if playbook.retired_at:
        raise ApplicationError(
            f"{playbook.name} is already retired: {playbook.retirement_reason}", code="already_retired"
        )
    playbook.retired_at = database_now()
    playbook.retired_by_id = by.pk
    playbook.retirement_reason = reason
    playbook.save(update_fields=["retired_at", "retired_by", "retirement_reason"])
    record_event(events.RETIRED, playbook, by=by, playbook=playbook.name, reason=reason)
    return playbook


@transaction.atomic
def reinstate(playbook: Playbook, *, by: Person) -> Playbook:
    """Make a retired playbook available again as last published. Raises `ForbiddenError` or `ApplicationError`."""
    permissions.may_publish(by, playbook).raise_if_denied()
    playbook = _lock_playbook(playbook)
    if not playbook.retired_at:
        raise ApplicationError(f"{playbook.name} is not retired.", code="not_retired")
    playbook.retired_at = None
    playbook.retired_by = None
    playbook.retirement_reason = ""
    playbook.save(update_fields=["retired_at", "retired_by", "retirement_reason"])
    record_event(events.REINSTATED, playbook, by=by, playbook=playbook.name)
    return playbook


def _lock_playbook(playbook: Playbook) -> Playbook:
    return Playbook.objects.select_for_update(no_key=True).get(pk=playbook.pk)
