"""Put planned work before everybody: the row, the parts that it touches, and its place in the record."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass
from datetime import datetime
from typing import Any
from uuid import UUID

from apps.accounts.models import Organisation
from apps.communications import events
from apps.communications.models import Maintenance, MaintenancePart
from apps.communications.time_words import clock
from apps.deployments.models import ReleaseWindow
from apps.timeline.audit_log import record


@dataclass(frozen=True)
class Announcement:
    """What is announced: the words, from when until when, and the ids of the parts of the status page it touches."""

    title: str
    text: str
    starts_at: datetime
    ends_at: datetime
    parts: tuple[UUID, ...]


def publish(
    organisation: Organisation, given: Announcement, *, by: Any, window: ReleaseWindow | None = None
) -> Maintenance:
    """Put what may be announced onto the status page. The caller has checked it."""
    made = Maintenance.objects.create(organisation=organisation, author_id=by.pk, window=window, **columns(given))
    _touch(made, given.parts)
    record(events.MAINTENANCE_ANNOUNCED, made, by=by, visibility="public", **_told(made, given))
    return made


def reword(maintenance: Maintenance, given: Announcement, *, by: Any) -> Maintenance:
    """Give an announcement its new wording. The caller has checked it and holds the row."""
    for name, value in columns(given).items():
        setattr(maintenance, name, value)
    maintenance.revision += 1
    maintenance.save()
    _touch(maintenance, given.parts)
    record(events.MAINTENANCE_CHANGED, maintenance, by=by, visibility="public", **_told(maintenance, given))
    return maintenance


def columns(given: Announcement) -> dict[str, Any]:
    """Return the wording as the row keeps it."""
    return {name: getattr(given, name) for name in ("title", "text", "starts_at", "ends_at")}


def _touch(maintenance: Maintenance, parts: Collection[UUID]) -> None:
    maintenance.parts.exclude(component__in=parts).delete()
    rows = [
        MaintenancePart(organisation_id=maintenance.organisation_id, maintenance=maintenance, component_id=one)
        for one in parts
    ]
    MaintenancePart.objects.bulk_create(rows, ignore_conflicts=True)


def _told(maintenance: Maintenance, given: Announcement) -> dict[str, Any]:
    organisation = maintenance.organisation
    return {
        "title": given.title, "text": given.text,
        "since": clock(organisation, given.starts_at), "until": clock(organisation, given.ends_at),
    }  # fmt: skip
