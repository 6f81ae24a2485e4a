"""The events in a postmortem's timeline: the candidates and the default selection."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace

from django.db.models import CharField, Q, prefetch_related_objects
from django.db.models.functions import Cast
from django.utils.text import Truncator

from apps.incidents import events as incident_events
from apps.incidents.duplicates import build_incident_filter
from apps.incidents.models import Incident
from apps.incidents.page import DELIVERY_KIND, Entry, build_incident_entry
from apps.postmortems.approvals import add_approvals
from apps.postmortems.history import IncidentHistory
from apps.postmortems.release_times import apply_release_times, get_release_times
from apps.rollbacks.models import Rollback
from apps.timeline.event_kinds import list_verbose_kinds
from apps.timeline.models import Event

MAX_EVENTS = 300
MAX_NOTE_LENGTH = 200  # characters that the editor shows
# Event kinds that are selected by default; other kinds are optional.
KEY_EVENT_KINDS = (
    "incident.declared", "incident.suspected", "incident.identified", "incident.severity_changed", "incident.noted",
    "incident.recalled", "incident.resolved", "way.chosen", "rollback.proposed", "rollback.approved",
    "rollback.authorised", "rollback.person_needed", "rollback.succeeded", "rollback.failed", "rollback.cancelled",
    "incident.reopened", "rollback.proof_failed", "update.posted", "incident.duplicate_added",
    "rollback_group.proposed", "rollback_group.approved", "rollback_group.stage_started",
    "rollback_group.operator_needed", "rollback_group.continued", "rollback_group.succeeded", "rollback_group.failed",
    "rollback_group.cancelled", "incident.recovered", "incident.relapsed", "incident.failure_detected",
    "rollback.rejected", "rollback.expired", "rollback.superseded", "rollback.found_ineffective",
    "rollback.partly_helped", "rollback.outcome_worsened", "rollback_group.rejected", "rollback_group.expired",
    "rollback_group.superseded",
)  # fmt: skip
# A coordinated rollback records these for all its members, or they are too routine to list for each environment.
OMITTED_MEMBER_EVENT_KINDS = (
    "rollback.proposed", "rollback.planned_again", "rollback.approved", "rollback.authorised", "rollback.succeeded",
    "rollback.cancelled", "rollback.rejected", "rollback.expired", "rollback.attempt_ended", "rollback.step_seen",
    "rollback.step_succeeded", "rollback.step_already_so", "rollback.holding_begun", "rollback.proof_passed",
)  # fmt: skip


def list_candidates(incident: Incident, selected: Iterable[int] = ()) -> list[Event]:
    """Return the events that an author can select for the timeline and those already `selected`, oldest first."""
    # A rollback in a coordinated group repeats some of the group's events. List only the group's copy.
    grouped_rollbacks = Rollback.objects.filter(build_incident_filter(incident.pk), group__isnull=False)
    grouped_rollback_ids = grouped_rollbacks.values(subject_id=Cast("pk", CharField()))
    history = IncidentHistory(incident)
    events = (
        history.events.exclude(kind__in=[*list_verbose_kinds(), incident_events.NOTE_CORRECTED.name, DELIVERY_KIND])
        .exclude(kind__startswith="postmortem.")
        .exclude(kind__in=OMITTED_MEMBER_EVENT_KINDS, subject_id__in=grouped_rollback_ids)
    )
    event_ids = list(events.values_list("pk", flat=True)[:MAX_EVENTS])  # OR with a subquery could use no index
    is_listed = Q(pk__in=event_ids) | Q(seq__in=[*selected, *history.cause_seqs])
    timeline = history.build_timeline(history.selectable_events.filter(is_listed))
    return apply_release_times(timeline, get_release_times(incident, timeline))


def build_entries(incident: Incident, events: Sequence[Event]) -> list[Entry]:
    """Word the events as the incident's timeline does, and name the duplicate that each inherited one comes from."""
    # The document also lists approvals that have no event. They cannot be selected.
    events = [event for event in add_approvals(IncidentHistory(incident), list(events)) if event.seq]
    inherited = [event for event in events if event.incident_id != incident.pk]
    prefetch_related_objects(inherited, "incident")
    references = {event.pk: event.incident.reference for event in inherited if event.incident}
    entries = []
    for event in events:
        entry = replace(build_incident_entry(event), merged_from=references.get(event.pk, ""))
        if event.kind == incident_events.NOTE_ADDED.name:  # the editor folds quotes, but a note is nothing without it
            entry = replace(entry, text=f"{entry.text} “{Truncator(entry.note).chars(MAX_NOTE_LENGTH)}”", note="")
        entries.append(entry)
    return entries


def select_key_events(events: Iterable[Event]) -> list[int]:
    """Return the sequence numbers of the events that are selected by default."""
    return [event.seq for event in events if event.seq and event.kind in KEY_EVENT_KINDS]
