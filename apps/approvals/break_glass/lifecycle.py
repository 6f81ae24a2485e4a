"""Break-glass: one person may act alone in one environment for 30 minutes, with a reason.

Somebody else must review it before the next time. Postgres keeps these rules too: see `break_glass_is_short` and
`consume_votes`.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from django.db import transaction
from django.db.models import QuerySet

from apps.accounts.dual_control import Loosening, agreement_needed
from apps.accounts.models import Organisation, Person
from apps.accounts.people.duplicate_accounts import alike_around
from apps.accounts.permission_codes import ADMINISTER, APPROVE, APPROVE_RESTORES, PROPOSE
from apps.accounts.permissions import may
from apps.approvals import events
from apps.approvals.models import BreakGlass, ControlChange
from apps.timeline.audit_log import record
from apps.timeline.clock import database_now
from apps.timeline.exceptions import YES, Answer, Forbidden, Refused, Unacceptable, no

MINUTES = 30
LONGEST = 2000
ALLOW = "break_glass.allow"  # the deed, as Postgres knows it too
ALLOWING = "Allow break-glass: one person may act alone for 30 minutes"
OFF = "Break-glass is switched off here. An administrator can allow it."


@transaction.atomic
def allow(organisation: Organisation, *, by: Person, allowed: bool) -> Organisation:
    """Switch break-glass on or off; switching it off ends what is open at once. Repeating it changes nothing.

    One more person has to agree that it is allowed (`controls.waiting_about` tells). Who allowed it does not use it.
    """
    may(by, ADMINISTER, organisation).or_refuse()
    organisation = _lock(organisation.pk)
    if organisation.break_glass_allowed == allowed:
        return organisation
    wider = Loosening(ALLOW, organisation, ALLOWING, {}, frozenset({APPROVE, APPROVE_RESTORES}))
    if allowed and agreement_needed(wider, by=by):
        return organisation
    return _switch(organisation, by=by, allowed=allowed)


def allow_agreed(by: Any, said: Mapping[str, Any]) -> None:
    """Allow it, as somebody else has agreed."""
    may(by, ADMINISTER, by.organisation).or_refuse()
    _switch(_lock(by.organisation_id), by=by, allowed=True)


def _switch(organisation: Organisation, *, by: Any, allowed: bool) -> Organisation:
    organisation.break_glass_allowed = allowed
    organisation.save(update_fields=["break_glass_allowed"])
    record(events.BREAK_GLASS_ALLOWED if allowed else events.BREAK_GLASS_FORBIDDEN, organisation, by=by)
    if not allowed:
        now = database_now()
        BreakGlass.objects.filter(organisation=organisation, reviewed_at=None, ends_at__gt=now).update(ends_at=now)
    return organisation


def may_open(person: Person, environment: Any, *, allowed: bool | None = None) -> Answer:
    """Answer whether a person could open it in an environment now, and why not."""
    if not (person.organisation.break_glass_allowed if allowed is None else allowed):
        return no(OFF)
    if person.pk == _allowed_by(person.organisation_id):
        return no("You allowed break-glass here, so somebody else has to use it.")
    answer = may(person, PROPOSE, environment)
    if not answer:
        return answer
    last = not_reviewed(person.organisation_id).first()
    if last:
        return no(
            f"{last.person.name} used it in {last.environment} and nobody has reviewed that yet. "
            "It cannot be used again before somebody else has."
        )
    return YES


@transaction.atomic
def open_glass(environment: Any, *, by: Person, reason: str, incident: Any = None) -> BreakGlass:
    """Let `by` act alone in one environment for 30 minutes of the database's clock. Everybody reads it at once.

    The caller has made sure that the person has just proved who they are, in a browser. Raises Forbidden
    (no right, switched off, not reviewed yet) or Unacceptable (no reason).
    """
    reason = _words(reason, "reason", "Say why nobody can be waited for: everybody will read it.")
    organisation = _lock(by.organisation_id)
    may(by, PROPOSE, environment).or_refuse()
    answer = may_open(by, environment, allowed=organisation.break_glass_allowed)
    if not answer:
        raise Forbidden(answer.because, code="break_glass_off" if answer.because == OFF else "review_missing")
    now = database_now()
    row = BreakGlass.objects.create(
        organisation=organisation, person=by, environment=environment, incident_id=getattr(incident, "pk", incident),
        reason=reason, opened_at=now, ends_at=now,
    )  # fmt: skip
    row.refresh_from_db()  # Postgres has set the times
    record(
        events.BREAK_GLASS_OPENED, row, by=by, incident=row.incident_id, environment=str(environment), reason=reason,
        until=row.ends_at,
    )  # fmt: skip
    return row


def open_now(person: Person, environment_id: Any) -> BreakGlass | None:
    """Return the person's own break-glass for the environment while its time lasts."""
    mine = BreakGlass.objects.filter(person=person, environment_id=environment_id, reviewed_at=None)
    return mine.filter(ends_at__gt=database_now()).first()


@transaction.atomic
def review(row: BreakGlass, *, by: Person, text: str) -> BreakGlass:
    """Close it, with some words about what was done: it ends at once, and may be used again afterwards.

    Raises Forbidden (one's own, or no right to approve there), Refused (reviewed already) or Unacceptable.
    """
    row = _locked(row)
    may_review(by, row).or_refuse()
    if row.reviewed_at:
        raise Refused("This has been reviewed already. Nothing was changed.", code="already_reviewed")
    row.review = _words(text, "review", "Say what was done and whether it was right.")
    now = database_now()
    row.reviewed_at, row.reviewed_by, row.ends_at = now, by, min(row.ends_at, now)
    row.save(update_fields=["reviewed_at", "reviewed_by", "ends_at", "review"])
    record(
        events.BREAK_GLASS_REVIEWED, row, by=by, incident=row.incident_id, name=row.person.name,
        environment=str(row.environment), review=row.review,
    )  # fmt: skip
    return row


def may_review(person: Person, row: BreakGlass) -> Answer:
    """Answer whether somebody may review it: another person, who may approve there or administers."""
    if person.pk == row.person_id:
        return no("You used it, so someone else must review it.")
    if same := alike_around(person).get((person.pk, row.person_id)):
        return no(
            f"{row.person.name} ({row.person.email}) used it and may be you: {same}. Someone else must review it."
        )
    return YES if may(person, ADMINISTER, row) else may(person, APPROVE, row.environment)


def not_reviewed(organisation_id: Any) -> QuerySet[BreakGlass]:
    """Return what still has to be reviewed: at most one row."""
    return told(organisation_id).filter(reviewed_at=None)


def told(organisation_id: Any) -> QuerySet[BreakGlass]:
    """Return every use with what a page tells of it, the newest first."""
    rows = BreakGlass.objects.filter(organisation_id=organisation_id).prefetch_related("questions")
    return rows.select_related("person", "reviewed_by", "environment__service", "incident")


def _allowed_by(organisation_id: Any) -> Any:
    """Return the id of who wanted it allowed, where somebody else could agree. Postgres asks the same."""
    changes = ControlChange.objects.filter(organisation_id=organisation_id, deed=ALLOW, question__state="granted")
    return changes.order_by("-question__decided_at").values_list("question__requester_id", flat=True).first()


def _lock(organisation_id: Any) -> Organisation:
    """Let only one switch or opening of an organisation go on at a time."""
    return Organisation.objects.select_for_update(no_key=True).get(pk=organisation_id)


def _locked(row: BreakGlass) -> BreakGlass:
    rows: Iterable[BreakGlass] = BreakGlass.objects.select_for_update().filter(pk=row.pk)
    list(rows)
    return told(row.organisation_id).get(pk=row.pk)


def _words(text: str, field: str, missing: str) -> str:
    if not text.strip():
        raise Unacceptable(missing, field=field)
    if len(text.strip()) > LONGEST:
        raise Unacceptable(f"At most {LONGEST} characters.", field=field)
    return text.strip()
