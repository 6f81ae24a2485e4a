"""How fresh a playbook is: when it was used, practised and read, and why it is stale."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Any
from uuid import UUID

from django.db import transaction
from django.db.models import Func, Value
from django.db.models.functions import Greatest, Least
from django.utils import timezone

from apps.playbooks import events, library, permissions
from apps.playbooks.definition.drill_dates import next_drill
from apps.playbooks.definition.playbook import Definition
from apps.playbooks.models import Playbook
from apps.timeline.audit_log import record
from apps.timeline.clock import database_now
from apps.timeline.exceptions import Refused, Unacceptable

READ_AFTER_USE_DAYS = 7  # whoever has just used it knows best what it did not say


def used(playbook_id: UUID, *, at: datetime, in_production: bool) -> None:
    """Keep that a run of the playbook ended. In production that makes a review due within a week.

    Called in the transaction that ends the run, whose own event tells of it. The newest time stays, and the earliest
    review: Postgres leaves NULL out of both comparisons.
    """
    newest = "last_used_at" if in_production else "last_drilled_at"
    changes: dict[str, Func] = {newest: Greatest(newest, Value(at))}
    if in_production:
        changes["review_due_at"] = Least("review_due_at", Value(at + timedelta(days=READ_AFTER_USE_DAYS)))
    Playbook.objects.filter(pk=playbook_id).update(**changes)


@transaction.atomic
def confirm(playbook: Playbook, *, by: Any) -> Playbook:
    """Keep that somebody has read the published revision and it is still right. Raises Forbidden or Refused."""
    permissions.may_edit(by, playbook).or_refuse()
    Playbook.objects.select_for_update(no_key=True).get(pk=playbook.pk)
    playbook = Playbook.objects.select_related("published").get(pk=playbook.pk)
    if playbook.published is None:
        raise Refused("Nothing is published yet, so there is nothing to confirm.")
    playbook.review_due_at = next_review(library.definition_of(playbook.published), database_now())
    playbook.save(update_fields=["review_due_at"])
    record(events.CONFIRMED, playbook, by=by, playbook=playbook.name, revision=playbook.published.number)
    return playbook


def next_review(definition: Definition, read_at: datetime) -> datetime | None:
    """Return when a playbook that was read then is to be read again, or None where it does not say."""
    days = definition.review_every_days
    return read_at + timedelta(days=days) if days else None


def stale(playbook: Playbook, definition: Definition, now: datetime) -> dict[str, str]:
    """Return a message for each overdue interval, keyed by the playbook field that sets the interval."""
    found = {}
    if playbook.review_due_at and playbook.review_due_at <= now:
        found["review_every_days"] = f"It should have been read again {_days(now - playbook.review_due_at)}."
    published_at = playbook.published.published_at if playbook.published else None
    day = next_drill(playbook.last_drilled_at or published_at, definition)
    if day and day < now.date():
        last = playbook.last_drilled_at
        practised = f"was last practised {_days(now - last)}" if last else "was never practised"
        found["drill_every_days"] = f"It {practised}; it should be every {definition.drill_every_days} days."
    return found


def why_stale(playbook: Playbook) -> dict[str, str]:
    """Return why the published revision of a playbook may no longer be true now; nothing for a retired one."""
    if playbook.published is None or playbook.retired_at:
        return {}
    return stale(playbook, library.definition_of(playbook.published), timezone.now())


def _days(passed: timedelta) -> str:
    days = passed.days
    return "today" if days < 1 else "yesterday" if days == 1 else f"{days} days ago"


LONGEST_REASON = 500


@transaction.atomic
def retire(playbook: Playbook, *, by: Any, reason: str) -> Playbook:
    """Take a playbook out of every choice. Raises Forbidden, Unacceptable without a reason, Refused the second time."""
    permissions.may_publish(by, playbook).or_refuse()
    reason = reason.strip()
    if not reason or len(reason) > LONGEST_REASON or not reason.isprintable():
        raise Unacceptable(
            f"Say in one line of at most {LONGEST_REASON} characters why it is no longer offered.", field="reason"
        )
    playbook = _locked(playbook)
    if playbook.retired_at:
        raise Refused(f"{playbook.name} is retired already: {playbook.retired_because}", code="already_retired")
    playbook.retired_at, playbook.retired_by_id, playbook.retired_because = database_now(), by.pk, reason
    playbook.save(update_fields=["retired_at", "retired_by", "retired_because"])
    record(events.RETIRED, playbook, by=by, playbook=playbook.name, reason=reason)
    return playbook


@transaction.atomic
def offer_again(playbook: Playbook, *, by: Any) -> Playbook:
    """Put a retired playbook back into the choices, as it was published. Raises Forbidden or Refused."""
    permissions.may_publish(by, playbook).or_refuse()
    playbook = _locked(playbook)
    if not playbook.retired_at:
        raise Refused(f"{playbook.name} is offered already.", code="not_retired")
    playbook.retired_at, playbook.retired_by, playbook.retired_because = None, None, ""
    playbook.save(update_fields=["retired_at", "retired_by", "retired_because"])
    record(events.OFFERED_AGAIN, playbook, by=by, playbook=playbook.name)
    return playbook


def _locked(playbook: Playbook) -> Playbook:
    return Playbook.objects.select_for_update(no_key=True).get(pk=playbook.pk)
