"""Writes a maintenance announcement: its row, its affected components and its audit event."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass
from datetime import datetime
from uuid import UUID

from apps.accounts.models import Organisation
from apps.accounts.permissions import Principal
from apps.deployments.models import ReleaseWindow
from apps.notifications.time_format import format_local_time
from apps.status_pages import events
from apps.status_pages.models import Maintenance, MaintenanceComponent, StatusPage
from apps.timeline.audit_log import record_event


@dataclass(frozen=True)
class Announcement:
    """The content of an announcement: text, start and end, and the ids of the affected components."""

    title: str
    text: str
    starts_at: datetime
    ends_at: datetime
    component_ids: tuple[UUID, ...]

    def as_stored_fields(self) -> dict[str, object]:
        """Return the fields under the keys that an approval request stores and hashes."""
        return {
            "title": self.title,
            "text": self.text,
            "starts_at": self.starts_at,
            "ends_at": self.ends_at,
            "parts": self.component_ids,  # the legacy name for status page components
        }


def publish(
    organisation: Organisation, announcement: Announcement, *, by: Principal, window: ReleaseWindow | None = None
) -> Maintenance:
    """Publish an announcement on the status page. The caller must have validated it."""
    maintenance = Maintenance.objects.create(
        organisation=organisation, author_id=by.pk, window=window, **get_model_fields(announcement)
    )
    _set_components(maintenance, announcement.component_ids)
    details = _build_event_details(maintenance, announcement)
    record_event(events.MAINTENANCE_ANNOUNCED, maintenance, details, by=by, visibility="public")
    return maintenance


def save_revision(maintenance: Maintenance, announcement: Announcement, *, by: Principal) -> Maintenance:
    """Save a new revision of an announcement. The caller must have validated it and locked the row."""
    for name, value in get_model_fields(announcement).items():
        setattr(maintenance, name, value)
    maintenance.revision += 1
    maintenance.save()
    _set_components(maintenance, announcement.component_ids)
    details = _build_event_details(maintenance, announcement)
    record_event(events.MAINTENANCE_CHANGED, maintenance, details, by=by, visibility="public")
    return maintenance


def describe_publication(organisation_id: UUID) -> str:
    """Say where an announcement would appear, before it is published."""
    page = StatusPage.objects.filter(organisation=organisation_id, open=True).first()
    if page is None:
        return "The announcement is saved. The status page is not public, so it is not sent to subscribers."
    if page.email_connection_id is None:
        return "The announcement is published on the status page, which has no email connection for subscribers."
    return "The announcement is published on the status page and emailed to any subscribers of its components."


def get_model_fields(announcement: Announcement) -> dict[str, object]:
    return {name: getattr(announcement, name) for name in ("title", "text", "starts_at", "ends_at")}


def _set_components(maintenance: Maintenance, component_ids: Collection[UUID]) -> None:
    maintenance.components.exclude(component__in=component_ids).delete()
    links = [
        MaintenanceComponent(
            organisation_id=maintenance.organisation_id, maintenance=maintenance, component_id=component_id
        )
        for component_id in component_ids
    ]
    MaintenanceComponent.objects.bulk_create(links, ignore_conflicts=True)


def _build_event_details(maintenance: Maintenance, announcement: Announcement) -> dict[str, str]:
    organisation = maintenance.organisation
    return {
        "title": announcement.title,
        "text": announcement.text,
        "since": format_local_time(organisation, announcement.starts_at),
        "until": format_local_time(organisation, announcement.ends_at),
    }
