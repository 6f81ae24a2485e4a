"""Converts audit events to timeline entries with a time, icon, actor and text. Read-only."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import NamedTuple
from uuid import UUID

from django.db.models import Prefetch, Q

from apps.accounts.permissions import filter_by_visibility
from apps.incidents import events as incident_events
from apps.incidents.events import NOTE_ADDED, NoteDetails
from apps.incidents.models import Attachment, Incident, Note
from apps.incidents.page.sentences import SENTENCES
from apps.incidents.timeline.streams import INTERNAL, get_audience_visibility, get_visible_events
from apps.timeline.audit_log import ASSISTANT_KEY, ASSISTANT_LABEL
from apps.timeline.models import Event, EventQuerySet

PAGE_SIZE = 40
MAX_SEARCH_TERMS = 8
DELIVERY_KIND = "notice.delivered"

ICONS = (
    ("incident.declared", "flame"),
    ("incident.noted", "message-square"),
    ("incident.resolved", "check"),
    ("incident.recovered", "check"),
    ("incident.relapsed", "triangle-alert"),
    ("incident.failure_detected", "triangle-alert"),
    ("incident.environment_recovered", "check"),
    ("incident.environment_", "server"),
    ("incident.moved", "arrow-right"),
    ("incident.duplicate_added", "copy"),
    ("incident.suspected", "search"),
    ("incident.suspect_cleared", "search"),
    ("incident.recovery_begun", "undo-2"),
    ("question.approved", "thumbs-up"),
    ("question.rejected", "thumbs-down"),
    ("question.", "users"),
    ("way.chosen", "git-compare"),
    ("rollback.proposed", "undo-2"),
    ("rollback.person_needed", "triangle-alert"),
    ("rollback.", "arrow-right"),
    ("rollback_group.proposed", "undo-2"),
    ("rollback_group.operator_needed", "triangle-alert"),
    ("rollback_group.", "arrow-right"),
    ("environment.errors", "activity"),
    ("environment.", "pin"),
    ("deployment.", "rocket"),
    ("checklist.", "list-checks"),
    ("update.", "megaphone"),
    ("notice.given_up", "triangle-alert"),
    ("notice.", "mail"),
    ("page.", "phone"),
    ("alert.", "bell"),
    ("alarm.", "bell"),
    ("user_report.", "user"),
    ("watch.", "zap"),
    ("standing_agreement.", "zap"),
    ("freeze.", "snowflake"),
)


# Timeline filters: URL parameter value → (label, event kind prefixes).
FILTER_GROUPS: dict[str, tuple[str, tuple[str, ...]]] = {
    "notes": ("Notes", ("incident.noted",)),
    "incident": ("Incident", ("incident.",)),
    "signals": ("Alerts", ("alert.", "alarm.", "user_report.", "watch.")),
    "decisions": ("Decisions", ("question.", "vote.", "debt.")),
    "rollbacks": ("Rollbacks", ("rollback.", "rollback_group.", "step.", "attempt.")),
    "messages": ("Notifications", ("update.", "notice.", "link.", "promise.")),
    "production": ("Production", ("environment.", "deployment.", "freeze.", "connection.")),
    "checklists": ("Checklists", ("checklist.", "item.")),
}
HIDDEN_KINDS = (
    incident_events.NOTE_BACKDATED.name,  # the note itself is shown instead
    incident_events.NOTE_CORRECTED.name,
    incident_events.MERGED.name,  # the survivor has its own entry for the merge
    DELIVERY_KIND,  # the notification log lists these
)


@dataclass(frozen=True)
class TimelineFilter:
    """Filters for the full timeline. `group` is a key of FILTER_GROUPS; every word of `query` must match."""

    group: str = ""
    query: str = ""
    by_people: bool = False
    fold: Q | None = None  # selects the events of one folded row on the incident page

    def apply(self, events: EventQuerySet) -> EventQuerySet:
        if self.fold:  # only the events that the incident page collapses into one row
            events = events.filter(self.fold)
        if self.group in FILTER_GROUPS:
            _label, prefixes = FILTER_GROUPS[self.group]
            events = events.filter(_combine_with_or(Q(kind__startswith=prefix) for prefix in prefixes))
        for term in self.query.split()[:MAX_SEARCH_TERMS]:
            events = events.filter(text__icontains=term)
        if self.by_people:  # system events have no actor
            events = events.filter(actor__isnull=False)
        return events

    @property
    def includes_notes(self) -> bool:
        """True if backdated notes are included. The text search is applied to them separately."""
        return self.fold is None and self.group in ("", "notes", "incident")


def _combine_with_or(conditions: Iterable[Q]) -> Q:
    combined = Q()
    for condition in conditions:
        combined |= condition
    return combined


@dataclass(frozen=True)
class Entry:
    """One timeline entry. Field names match the variables of `parts/_timeline_entry.html`."""

    id: str
    seq: int
    at: datetime
    icon: str
    actor: str
    text: str
    note: str
    visibility: str
    source_note: Note | None = None  # the note, with its attachments
    merged_from: str = ""  # the reference of the duplicate that the entry belongs to
    has_generated_times: bool = False

    is_fold = False


def build_entry(event: Event) -> Entry:
    """Convert an event to an entry. A leading actor name is moved from the text to `actor`."""
    note_text = NoteDetails.parse(event.details).note if event.kind == NOTE_ADDED.name else ""
    actor_prefix = f"{event.actor_name} "
    starts_with_actor = bool(event.actor_name) and event.text.startswith(actor_prefix)
    if note_text:
        text = _label_assistant(event, "added a note")  # the note itself is displayed separately
    elif starts_with_actor:
        text = event.text.removeprefix(actor_prefix)
    else:
        text = event.text
    icon = next((icon_name for prefix, icon_name in ICONS if event.kind.startswith(prefix)), "info")
    return Entry(
        id=str(event.seq),
        seq=event.seq or 0,
        at=event.occurred_at,
        icon=icon,
        actor=event.actor_name if starts_with_actor else "",
        text=text,
        note=note_text,
        visibility=event.visibility,
        merged_from=getattr(event, "merged_from", None) or "",  # annotated on events of a merged duplicate incident
        has_generated_times=event.has_generated_times,
    )


def build_incident_entry(event: Event) -> Entry:
    """Like `build_entry`, but use the kind's sentence from `SENTENCES` if it has one."""
    entry = build_entry(event)
    sentence = SENTENCES.get(event.kind)
    if sentence is None:
        return entry
    try:
        text = _label_assistant(event, sentence.text.format_map(event.details))
        return replace(entry, text=text, note=sentence.quote.format_map(event.details))
    except KeyError:  # an event recorded by an earlier version may lack a placeholder's value
        return entry


def _label_assistant(event: Event, text: str) -> str:
    return f"{ASSISTANT_LABEL} {text}" if ASSISTANT_KEY in event.details else text


class EntryPage(NamedTuple):
    """A page of a timeline. `next_cursor` is None on the last page."""

    entries: list[Entry]
    next_cursor: int | None


def get_page(
    incident_id: UUID,
    audience: str,
    before_seq: int,
    filters: TimelineFilter = TimelineFilter(),  # frozen
) -> EntryPage:
    """Return the entries before `before_seq` (0 for the latest), newest first, and the next page's cursor."""
    events = filters.apply(get_visible_events(incident_id, audience).exclude(kind__in=HIDDEN_KINDS))
    page_events, next_cursor = events.read_page_before(before_seq, PAGE_SIZE)
    entries = build_entries(
        incident_id,
        audience,
        page_events,
        is_first_page=not before_seq,
        is_last_page=next_cursor is None,
        filters=filters,
    )
    return EntryPage(entries, next_cursor)


def build_entries(
    incident_id: UUID,
    audience: str,
    events: Sequence[Event],
    *,
    is_first_page: bool,
    is_last_page: bool,
    filters: TimelineFilter | None = None,
) -> list[Entry]:
    """Convert a page of events to timeline entries, newest first.

    A note shows its latest text. A backdated note is placed at the time it describes, not the time it was written.
    """
    if not audience.startswith(INTERNAL):  # notes are internal
        return [build_entry(event) for event in events]
    unplaced_notes = {}  # by ID; a note is removed once it has an entry
    if filters is None or filters.includes_notes:
        unplaced_notes = _load_notes(
            incident_id, audience, events, is_first_page=is_first_page, is_last_page=is_last_page
        )

    entries = []
    for event in events:
        note = unplaced_notes.pop(event.subject_id, None) if event.subject_kind == "note" else None
        if note is None:
            entries.append(build_incident_entry(event))
        elif note.backdated:
            # Place it later, by its own time. Moving it to the end keeps notes with equal times in event order.
            unplaced_notes[event.subject_id] = note
        else:
            entries.append(replace(build_entry(event), note=note.text, source_note=note))

    backdated_notes = unplaced_notes.values()
    return _merge_backdated_notes(entries, backdated_notes, query=filters.query if filters else "")


def _merge_backdated_notes(entries: list[Entry], notes: Iterable[Note], query: str) -> list[Entry]:
    """Return the entries plus one for each note that matches the search query, newest first."""
    note_entries = [_build_backdated_entry(note) for note in notes if _matches_query(note, query)]
    if not note_entries:
        return entries
    return sorted(entries + note_entries, key=lambda entry: (entry.at, entry.seq), reverse=True)


def _matches_query(note: Note, query: str) -> bool:
    terms = query.casefold().split()[:MAX_SEARCH_TERMS]
    return all(term in note.text.casefold() for term in terms)


def _load_notes(
    incident_id: UUID, audience: str, events: Sequence[Event], *, is_first_page: bool, is_last_page: bool
) -> dict[str, Note]:
    """Return the notes for a timeline page by ID: those behind `events`, and any backdated into the page's time range.

    Includes the notes of merged duplicates that the audience can see. Runs two queries.
    """
    note_ids = [event.subject_id for event in events if event.subject_kind == "note"]
    # `events` are newest first. The first page has no upper time limit, and the last page no lower one.
    backdated_in_range = Q(backdated=True)
    if events and not is_first_page:
        backdated_in_range &= Q(occurred_at__lt=events[0].occurred_at)
    if events and not is_last_page:
        backdated_in_range &= Q(occurred_at__gte=events[-1].occurred_at)

    duplicates = filter_by_visibility(
        Incident.objects.filter(merged_into=incident_id), get_audience_visibility(audience)
    )
    incidents = Incident.objects.filter(Q(pk=incident_id) | Q(pk__in=duplicates.values("pk")))
    attachments = Prefetch("attachments", Attachment.objects.defer("content"))
    notes = Note.objects.filter(Q(pk__in=note_ids) | backdated_in_range, incident__in=incidents.values("pk"))
    notes = notes.select_related("author", "incident").prefetch_related(attachments)
    return {str(note.pk): note for note in notes}


def _build_backdated_entry(note: Note) -> Entry:
    return Entry(
        id=f"note-{note.pk}",
        seq=0,  # this entry is not built from an event, so it has no sequence number
        at=note.occurred_at,
        icon="message-square",
        actor=note.author.name,
        text="added a backdated note",
        note=note.text,
        visibility="internal",
        source_note=note,
        merged_from=note.incident.reference if note.incident.merged_into_id else "",
    )
