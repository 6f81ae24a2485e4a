"""What happens to planned work: it is announced, worded anew, and called off. Each is told to whoever subscribed."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import asdict
from datetime import timedelta
from typing import Any

from django.db import transaction
from django.utils import timezone

from apps.accounts.models import Organisation
from apps.accounts.permission_codes import COMMUNICATE
from apps.accounts.permissions import may
from apps.approvals.models import Question
from apps.approvals.outdated_questions import hold_rules
from apps.communications import events
from apps.communications.maintenance import approval
from apps.communications.maintenance.publishing import Announcement, columns, publish, reword
from apps.communications.models import Component, Maintenance
from apps.deployments.models import ReleaseWindow
from apps.incidents.plain_text import plain
from apps.timeline.audit_log import record
from apps.timeline.exceptions import Refused, Unacceptable

LONGEST = timedelta(days=14)
FARTHEST = timedelta(days=366)  # beyond it a year was mistyped
TEXT_LIMIT = 4000


@transaction.atomic
def announce(
    organisation: Organisation, announcement: Announcement, *, by: Any, window: ReleaseWindow | None = None
) -> Maintenance | Question:
    """Tell everybody of planned work; a release window is published by giving it.

    Where others must agree to words to the outside, the question is returned, and nobody reads it before. The same
    announced twice is one. Raises Forbidden or Unacceptable.
    """
    hold_rules(organisation.pk)
    Organisation.objects.select_for_update(no_key=True).get(pk=organisation.pk)
    given, parts = _checked(organisation, announcement, by=by)
    if given.ends_at <= timezone.now():
        raise Unacceptable("This time is over already. Nothing was announced.", field="ends_at")
    if same := _open(organisation).filter(**columns(given)).first():
        return same
    if ruling := approval.ruling_about(parts):
        return approval.ask(organisation, asdict(given), parts, by=by, ruling=ruling, window=window)
    return publish(organisation, given, by=by, window=window)


@transaction.atomic
def change(maintenance: Maintenance, announcement: Announcement, *, by: Any) -> Maintenance | Question:
    """Word it anew, or move it. The earlier wording stays in the record; the same again changes nothing.

    Raises Forbidden, Unacceptable, or Refused for what was called off or is over.
    """
    hold_rules(maintenance.organisation_id)
    maintenance = _lock(maintenance)
    given, parts = _checked(maintenance.organisation, announcement, by=by)
    _refuse_ended(maintenance)
    if wording_of(maintenance) == given:
        return maintenance
    if ruling := approval.ruling_about(parts):
        return approval.ask(
            maintenance.organisation, asdict(given), parts, by=by, ruling=ruling, maintenance=maintenance
        )
    return reword(maintenance, given, by=by)


@transaction.atomic
def cancel(maintenance: Maintenance, *, by: Any) -> Maintenance:
    """Call it off; whoever heard of it hears that. Twice changes nothing. Raises Forbidden, or Refused once over."""
    maintenance = _lock(maintenance)
    _refuse_strangers(by, [part.component for part in maintenance.parts.select_related("component__environment")])
    if maintenance.cancelled_at is None:
        _refuse_ended(maintenance)
        maintenance.cancelled_at = timezone.now()
        maintenance.revision += 1
        maintenance.save(update_fields=["cancelled_at", "changed_at", "revision"])
        record(events.MAINTENANCE_CANCELLED, maintenance, by=by, visibility="public", title=maintenance.title)
    return maintenance


def wording_of(maintenance: Maintenance) -> Announcement:
    """Return what is announced now."""
    parts = tuple(sorted(maintenance.parts.values_list("component_id", flat=True)))
    return Announcement(maintenance.title, maintenance.text, maintenance.starts_at, maintenance.ends_at, parts)


def _checked(organisation: Organisation, given: Announcement, *, by: Any) -> tuple[Announcement, list[Component]]:
    """Return what can be kept, and its parts. Raises Forbidden or Unacceptable."""
    rows = Component.objects.filter(organisation=organisation, pk__in=given.parts)
    parts = list(rows.select_related("environment__service"))
    if not parts or len(parts) != len(set(given.parts)):
        raise Unacceptable("Say which parts of the status page are affected.", field="parts")
    _refuse_strangers(by, parts)
    if abs(given.starts_at - timezone.now()) > FARTHEST:
        raise Unacceptable("That is more than a year away.", field="starts_at")
    if not given.starts_at < given.ends_at <= given.starts_at + LONGEST:
        raise Unacceptable("Maintenance ends after it begins, at most two weeks later.", field="ends_at")
    return Announcement(
        title=" ".join(plain(given.title, "title", limit=200).split()),
        text=plain(given.text, "text", limit=TEXT_LIMIT, required=False),
        starts_at=given.starts_at, ends_at=given.ends_at, parts=tuple(sorted(part.pk for part in parts)),
    ), parts  # fmt: skip


def _refuse_strangers(by: Any, parts: Collection[Component]) -> None:
    for part in parts:
        may(by, COMMUNICATE, part.environment).or_refuse()
    if not parts:
        may(by, COMMUNICATE).or_refuse()


def _refuse_ended(maintenance: Maintenance) -> None:
    stage = maintenance.stage(timezone.now())
    if stage in ("cancelled", "over"):
        word = "was cancelled" if stage == "cancelled" else "is over"
        raise Refused(f"“{maintenance.title}” {word}. Nothing was changed. Announce it anew.", code=stage)


def _open(organisation: Organisation) -> Any:
    return Maintenance.objects.filter(organisation=organisation, cancelled_at=None)


def _lock(maintenance: Maintenance) -> Maintenance:
    return Maintenance.objects.select_for_update(of=("self",)).select_related("organisation").get(pk=maintenance.pk)
