"""The incident page's feed: people and state changes, with each rollback in one row."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from django.db.models import Q

from apps.dashboard.situation import Situation
from apps.detection.events import ALARM_RAISED, ALERT_FIRED
from apps.incidents.page import (
    HIDDEN_KINDS,
    MAX_EVENTS_READ,
    Entry,
    build_entries,
    build_incident_entry,
    fold_member_events,
)
from apps.incidents.timeline import INTERNAL, get_visible_events
from apps.rollbacks.models import Rollback, RollbackGroup
from apps.timeline.event_kinds import list_verbose_kinds
from apps.timeline.models import Event, EventQuerySet

MAX_ENTRIES = 20

# Decisions and problems have their own rows. A rollback's other events are in its fold.
LISTED_RUN_KINDS = (
    *("rollback.proposed", "rollback.planned_again", "rollback.authorised", "rollback.cancellation_asked"),
    *("rollback.pause_asked", "rollback.resumed", "rollback.resumption_asked", "rollback.retry_asked"),
    *("rollback.skip_asked", "rollback.adoption_asked", "rollback.repeat_asked", "rollback.putting_back_asked"),
    *("rollback.step_done_by_person", "rollback.credentials_accepted", "rollback.people_asked_again"),
    *("rollback.proof_failed", "rollback.proof_unknown", "rollback.drifted", "rollback.nobody_called"),
    *("rollback.found_ineffective", "rollback.outcome_worsened", "rollback.regression_ended"),
    *("rollback_group.proposed", "rollback_group.replanned", "rollback_group.cancel_requested"),
    *("rollback_group.pause_requested", "rollback_group.resumed", "rollback_group.continued"),
)
IS_RUN_EVENT = Q(kind__startswith="rollback.") | Q(kind__startswith="rollback_group.")
# These repeat what a rollback's row says. The full timeline lists them.
REDUNDANT_KINDS = ("incident.recovery_begun", "environment.held", "checklist.opened")


@dataclass(frozen=True)
class Fold:
    """The row that stands for all of a rollback's events."""

    rollback: RollbackGroup | Rollback
    at: datetime

    seq = 0  # it is not built from an event
    is_fold = True


@dataclass(frozen=True)
class Feed:
    """The latest rows, newest first."""

    rows: list[Entry | Fold]
    has_earlier: bool


def get_events(situation: Situation) -> EventQuerySet:
    """Return the incident's events that its viewer may read."""
    return get_visible_events(situation.incident.pk, _get_audience(situation))


def build_feed(situation: Situation, events: EventQuerySet) -> Feed:
    """Return the latest rows of an incident's timeline, newest first.

    Important events get a row each. A whole rollback is collapsed into one row.
    `situation` holds the incident and the related data that its page has already loaded.
    """
    latest_events = _load_listed_events(events, situation.runs)
    has_earlier = len(latest_events) > MAX_ENTRIES
    listed_events = _drop_repeated_detections(latest_events[:MAX_ENTRIES])
    if situation.related_rows.has_notes:
        event_rows = build_entries(
            situation.incident.pk,
            _get_audience(situation),
            listed_events,
            is_first_page=True,
            is_last_page=not has_earlier,
        )
    else:  # skip the queries for notes
        event_rows = [build_incident_entry(event) for event in listed_events]

    rollback_rows = _fold_rollbacks(situation.rollbacks)
    if has_earlier:  # the feed is truncated, so drop the collapsed rows from before its start too
        oldest_event = listed_events[-1]
        rollback_rows = [row for row in rollback_rows if row.at >= oldest_event.occurred_at]
    rows: list[Entry | Fold] = [*event_rows, *rollback_rows]
    rows.sort(key=lambda row: (row.at, row.seq), reverse=True)
    return Feed(rows, has_earlier)


def _get_audience(situation: Situation) -> str:
    return INTERNAL + situation.incident.visibility_key


def _load_listed_events(events: EventQuerySet, rollbacks: Sequence[Rollback]) -> list[Event]:
    """Return the newest events that get their own row. More than `MAX_ENTRIES` results means that older ones exist."""
    omitted_kinds = [*list_verbose_kinds(), *HIDDEN_KINDS, *REDUNDANT_KINDS]
    events = events.exclude(kind__in=omitted_kinds).order_by("-seq")
    if rollbacks:  # each rollback has a summary row, so list only its decisions and problems separately
        events = events.filter(~IS_RUN_EVENT | Q(kind__in=LISTED_RUN_KINDS))
    grouped_rollbacks = [rollback for rollback in rollbacks if rollback.group_id]
    if grouped_rollbacks:
        # A multi-environment rollback repeats events per environment. Combining them shrinks the list, so read more.
        return fold_member_events(events[:MAX_EVENTS_READ], grouped_rollbacks)
    return list(events[: MAX_ENTRIES + 1])


def _drop_repeated_detections(events: Sequence[Event]) -> list[Event]:
    """Omit a detection if the alert that caused it is listed. Both are recorded in one transaction."""
    alert_transactions = {event.transaction for event in events if event.kind == ALERT_FIRED.name}
    return [event for event in events if event.kind != ALARM_RAISED.name or event.transaction not in alert_transactions]


def _fold_rollbacks(rollbacks: Sequence[RollbackGroup | Rollback]) -> list[Fold]:
    """Return a collapsed timeline row for each rollback that has been approved or has ended."""
    return [Fold(rollback, at) for rollback in rollbacks if (at := rollback.finished_at or rollback.approved_at)]
