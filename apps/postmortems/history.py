"""Reads the audit log of an incident and its duplicates, now or as it was at a post-mortem's review."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime
from functools import cached_property

from apps.incidents.duplicates import build_incident_filter
from apps.incidents.events import DECLARED, NOTE_ADDED, NOTE_BACKDATED, NOTE_CORRECTED, TITLE_CORRECTED
from apps.incidents.models import Incident
from apps.postmortems.causes import list_cause_seqs
from apps.status_pages.events import UPDATE_CORRECTED, UPDATE_POSTED
from apps.timeline.event_kinds import EVENT_KINDS
from apps.timeline.models import Event, EventQuerySet

# Maps the kind of an event to the kind that corrects it. Both events have the same subject.
CORRECTION_KINDS = {
    DECLARED.name: TITLE_CORRECTED.name,
    NOTE_ADDED.name: NOTE_CORRECTED.name,
    NOTE_BACKDATED.name: NOTE_CORRECTED.name,
    UPDATE_POSTED.name: UPDATE_CORRECTED.name,
}


@dataclass(frozen=True)
class IncidentHistory:
    """An incident's history up to the `review` event, or all of it. No text is copied, so erasure reaches it."""

    incident: Incident
    review: Event | None = None

    @property
    def events(self) -> EventQuerySet:
        """The incident's audit events in order, up to the post-mortem's review event if there is one."""
        events = Event.objects.filter(
            build_incident_filter(self.incident.pk), organisation_id=self.incident.organisation_id
        )
        if self.review and self.review.seq:  # `seq` is assigned on commit; until then, the review is the latest event
            events = events.filter(seq__lte=self.review.seq)
        return events.order_by("seq")

    @property
    def selectable_events(self) -> EventQuerySet:
        """The events that an author can put in the timeline: the incident's, and those of its causes."""
        events = Event.objects.filter(organisation_id=self.incident.organisation_id)
        cause_ids = events.filter(seq__in=self.cause_seqs).order_by().values("pk")
        # With OR instead of a union, Postgres would scan the organisation's whole audit log.
        return events.filter(pk__in=self.events.order_by().values("pk").union(cause_ids)).order_by("seq")

    @cached_property
    def cause_seqs(self) -> list[int]:
        return list_cause_seqs(self.incident)

    def get_title(self) -> str:
        if self.review is None:
            return self.incident.title
        event = self.events.filter(incident=self.incident, kind__in=[DECLARED.name, TITLE_CORRECTED.name]).last()
        return str(event.details["title"]) if event else self.incident.title

    def build_timeline(self, events: Iterable[Event]) -> list[Event]:
        """Apply later corrections of their text and time to the events in memory, and return them by time."""
        timeline = list(events)
        # CORRECTION_KINDS maps each correctable kind of event to the kind that corrects it.
        originals = {event.subject_id: event for event in timeline if event.kind in CORRECTION_KINDS}
        corrections = self.events.filter(kind__in=CORRECTION_KINDS.values(), subject_id__in=originals)
        # Earlier versions retitled an incident for a later failure, which does not correct its declaration.
        for correction in corrections.exclude(details__contains={"title_source": "portal"}):
            original = originals[correction.subject_id]
            _replace_text(original, correction)
            if corrected_time := correction.details.get("happened_at"):
                original.occurred_at = datetime.fromisoformat(corrected_time)

        # `self.events` ends when the post-mortem was reviewed. Apply later edits of notes too: they may be redactions.
        full_history = IncidentHistory(self.incident)
        note_edits = full_history.events.filter(kind=NOTE_CORRECTED.name)
        latest_edits = {edit.subject_id: edit for edit in note_edits}
        for event in timeline:
            if "note" in event.details and event.subject_id in latest_edits:
                _replace_text(event, latest_edits[event.subject_id])
        return sorted(timeline, key=lambda event: event.occurred_at)


def label_if_inherited(text: str, event: Event, incident: Incident) -> str:
    """Name the duplicate that an event belongs to, so that its resolution is not mistaken for the survivor's."""
    if event.incident is None or event.incident == incident:
        return text
    return f"{text} ({event.incident.reference})"


def _replace_text(event: Event, correction: Event) -> None:
    event.details = {**event.details, **correction.details}
    event.text = EVENT_KINDS[event.kind].render({"actor": event.actor_name, **event.details})
