"""Feed entries for the status page: incident updates and transitions, and maintenance."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from uuid import UUID, uuid5

from django.template.defaultfilters import linebreaksbr

from apps.incidents.states import IncidentState
from apps.status_pages.maintenance.calendar import format_announcement
from apps.status_pages.status_page.incident_entries import PublicEntry
from apps.status_pages.status_page.public_page import PublicPage
from apps.status_pages.updates.instructions import Notices, append_notices

MAX_FEED_ENTRIES = 50


@dataclass(frozen=True)
class FeedEntry:
    """A feed entry. `anchor` is its fragment id on the status page.

    `is_current` marks the latest entry of an open incident, and maintenance that has not ended.
    """

    key: UUID
    anchor: str
    title: str
    text: str
    published_at: datetime
    changed_at: datetime
    is_current: bool

    @property
    def html(self) -> str:
        """The text as escaped HTML with line breaks. Readers parse RSS descriptions and Atom summaries as HTML."""
        return linebreaksbr(self.text, autoescape=True)


def list_entries(page: PublicPage) -> list[FeedEntry]:
    """Return the most recently changed entries first.

    An open incident's latest entry and unfinished maintenance (`is_current`) are included even beyond the limit.
    """
    entries = sorted(
        [*_iter_incident_entries(page), *_iter_maintenance_entries(page)],
        key=lambda entry: entry.changed_at,
        reverse=True,
    )
    return [entry for index, entry in enumerate(entries) if index < MAX_FEED_ENTRIES or entry.is_current]


def _iter_incident_entries(page: PublicPage) -> Iterator[FeedEntry]:
    for public_incident in (*page.ongoing, *page.past):
        for index, entry in enumerate(public_incident.entries):
            is_latest = index == 0
            is_resolution = entry.phase == IncidentState.RESOLVED
            notices = _join_notices(public_incident.entries[index:]) if is_resolution else entry.notices
            yield FeedEntry(
                key=entry.key,
                anchor=entry.anchor,
                title=f"{entry.label}: {public_incident.title}",
                text=append_notices(entry.text, notices),
                published_at=entry.created_at,
                changed_at=entry.corrected_at or entry.created_at,
                is_current=is_latest and public_incident.incident.resolved_at is None,
            )


def _join_notices(entries: Sequence[PublicEntry]) -> Notices:
    """Return the notices that are still in force, each once. `entries` are newest first."""
    notices = [entry.notices for entry in reversed(entries)]
    return Notices(
        instructions=list(dict.fromkeys(text for notice in notices for text in notice.instructions)),
        data_loss=list(dict.fromkeys(text for notice in notices for text in notice.data_loss)),
    )


def _iter_maintenance_entries(page: PublicPage) -> Iterator[FeedEntry]:
    for maintenance in (*page.maintenance.in_progress, *page.maintenance.upcoming, *page.maintenance.past):
        state = maintenance.get_state(page.now)
        title, text = format_announcement(maintenance, has_ended=state == "over")
        # Feed readers show a key only once, so each revision and the end get their own.
        key, changed_at = maintenance.pk, maintenance.changed_at
        if state == "over":
            key, changed_at = uuid5(key, "ended"), max(changed_at, maintenance.ends_at)
        elif maintenance.revision > 1:
            key = uuid5(key, f"revision-{maintenance.revision}")
        yield FeedEntry(
            key=key,
            anchor=f"maintenance-{maintenance.pk}",
            title=title,
            text=text,
            published_at=changed_at,
            changed_at=changed_at,
            is_current=state in ("ahead", "under_way"),
        )
