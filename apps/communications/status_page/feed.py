"""Feed entries for the status page: updates, incidents that have no update yet, and maintenance."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime
from uuid import UUID

from apps.communications import status_labels
from apps.communications.maintenance.calendar import format_announcement
from apps.communications.status_page.public_page import PublicPage
from apps.incidents.states import IncidentState


@dataclass(frozen=True)
class FeedEntry:
    """A feed entry. `anchor` is its fragment id on the status page."""

    key: UUID
    anchor: str
    title: str
    text: str
    published_at: datetime
    changed_at: datetime


def list_entries(page: PublicPage) -> list[FeedEntry]:
    """Return the page's feed entries, most recently changed first."""
    return sorted(
        [*_iter_incident_entries(page), *_iter_maintenance_entries(page)],
        key=lambda entry: entry.changed_at,
        reverse=True,
    )


def _iter_incident_entries(page: PublicPage) -> Iterator[FeedEntry]:
    """Yield one entry per public update, or a placeholder entry for an incident that has none."""
    for public_incident in (*page.ongoing, *page.past):
        incident = public_incident.incident
        for update in public_incident.updates:
            yield FeedEntry(
                key=update.pk,
                anchor=f"update-{update.pk}",
                title=f"{update.phase_label}: {public_incident.title}",
                text=update.text,
                published_at=update.created_at,
                changed_at=update.corrected_at or update.created_at,
            )
        if not public_incident.updates:
            changed_at = incident.resolved_at or incident.started_at
            resolved_text = status_labels.PHASES[IncidentState.RESOLVED]
            text = resolved_text if incident.resolved_at else status_labels.UPDATES_TO_FOLLOW
            yield FeedEntry(
                incident.pk, f"incident-{incident.pk}", public_incident.title, text, incident.started_at, changed_at
            )


def _iter_maintenance_entries(page: PublicPage) -> Iterator[FeedEntry]:
    for maintenance in (*page.maintenance.in_progress, *page.maintenance.upcoming, *page.maintenance.past):
        yield FeedEntry(
            maintenance.pk,
            f"maintenance-{maintenance.pk}",
            *format_announcement(maintenance),
            maintenance.created_at,
            maintenance.changed_at,
        )
