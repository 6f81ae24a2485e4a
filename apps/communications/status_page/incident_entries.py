"""The entries that the public sees for an incident: its public updates, reconciled with its current state.

Resolving or reopening an incident does not always produce a public update. An entry is derived for each transition that
has none, so that the newest entry on the page, in `banner.json` and in the feeds agrees with the incident.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from uuid import UUID, uuid5

from apps.communications import status_labels
from apps.communications.models import Update
from apps.incidents import events
from apps.incidents.models import Incident
from apps.incidents.states import IncidentState
from apps.timeline.models import Event

TRANSITION_KINDS = tuple(
    kind.name
    for kind in (events.RESOLVED_WHILE_UNHEALTHY, events.RESOLVED_WHILE_FIRING, events.RESOLVED, events.REOPENED)
)


@dataclass(frozen=True)
class OpenPeriod:
    """A period during which an incident was open. Each reopening starts a new one."""

    since: datetime
    until: datetime | None = None
    ended_while_failing: bool = False


@dataclass(frozen=True)
class PublicEntry:
    """A public update, or an entry derived from a transition. `key` is stable, so feed readers show it once."""

    key: UUID
    phase: str
    label: str
    text: str
    created_at: datetime
    corrected_at: datetime | None = None


def get_open_periods(incidents: Collection[Incident]) -> dict[UUID, list[OpenPeriod]]:
    """Return each incident's open periods by incident id, oldest first. One query."""
    transitions = defaultdict(list)
    queryset = Event.objects.filter(incident__in=[incident.pk for incident in incidents], kind__in=TRANSITION_KINDS)
    for incident_id, kind, occurred_at in queryset.order_by("id").values_list("incident", "kind", "occurred_at"):
        transitions[incident_id].append((kind, occurred_at))
    return {incident.pk: _split_into_periods(incident, transitions[incident.pk]) for incident in incidents}


def _split_into_periods(incident: Incident, transitions: Sequence[tuple[str, datetime]]) -> list[OpenPeriod]:
    """Build the periods in which the incident was open from its (event kind, time) transitions, oldest first."""
    periods = [OpenPeriod(incident.started_at)]
    for kind, occurred_at in transitions:
        if kind == events.REOPENED.name:
            periods.append(OpenPeriod(occurred_at))
        elif kind == events.RESOLVED.name:
            periods[-1] = replace(periods[-1], until=occurred_at)
        else:  # resolved while unhealthy, or while an alert was firing
            periods[-1] = replace(periods[-1], ended_while_failing=True)

    # The incident's own end time is authoritative. If it was corrected to before a reopening, drop that period.
    if incident.resolved_at:
        first_period, *reopenings = periods
        periods = [first_period]
        periods += [period for period in reopenings if period.since <= incident.resolved_at]
    periods[-1] = replace(periods[-1], until=incident.resolved_at)
    return periods


def list_entries(incident: Incident, updates: Sequence[Update], periods: Sequence[OpenPeriod]) -> list[PublicEntry]:
    """Return the incident's public timeline, newest first: its updates, plus generated entries where none was posted.

    `periods` are the spans in which it was open, so each one after the first is a reopening. `updates` and `periods`
    must be oldest first. Generated entries get deterministic IDs.
    """
    entries: list[PublicEntry] = []
    if not updates:
        entries.append(_build_default_opening(incident))

    updates_by_period = _group_updates_by_period(updates, periods)
    for index, period in enumerate(periods):
        is_reopening = index > 0
        is_already_public = bool(entries) or incident.externally_visible
        if is_reopening and is_already_public:
            entries.append(_build_reopening(uuid5(incident.pk, f"reopened-{index}"), period))

        period_updates = updates_by_period[index]
        entries += [_build_update_entry(update, incident, period) for update in period_updates]

        if period.until is None or not entries:  # still open, or nothing public to resolve
            continue
        if not _announces_resolution(period_updates, period.until):
            # An end time can be backdated, but the resolution must remain the period's newest entry.
            update_times = [update.created_at for update in period_updates]
            resolved_at = max([period.until, *update_times])
            entries.append(_build_resolution(uuid5(incident.pk, f"resolved-{index}"), period, resolved_at))

    entries.sort(key=lambda entry: entry.created_at)
    entries.reverse()  # unlike a reverse sort, this puts the later of two simultaneous entries first
    return entries


def _build_default_opening(incident: Incident) -> PublicEntry:
    """Return a generic "investigating" entry for an incident without updates. It promises updates only while open."""
    phase = IncidentState.INVESTIGATING
    text = status_labels.PHASES[phase] if incident.resolved_at else status_labels.UPDATES_TO_FOLLOW
    return PublicEntry(incident.pk, phase, phase.label, text, incident.started_at)


def _group_updates_by_period(updates: Sequence[Update], periods: Sequence[OpenPeriod]) -> list[list[Update]]:
    """Return each period's updates: those posted before the next period starts. Both inputs are oldest first."""
    groups = []
    remaining = list(updates)
    for next_period in periods[1:]:
        period_updates = [update for update in remaining if update.created_at < next_period.since]
        groups.append(period_updates)
        remaining = remaining[len(period_updates) :]
    return [*groups, remaining]


def _announces_resolution(updates: Sequence[Update], resolved_at: datetime) -> bool:
    """Return True if the last update before the resolution, or any update after it, says that it is resolved."""
    earlier = [update for update in updates if update.created_at < resolved_at]
    if earlier and earlier[-1].phase == IncidentState.RESOLVED:
        return True
    later = updates[len(earlier) :]  # `updates` are oldest first
    return any(update.phase == IncidentState.RESOLVED for update in later)


def _build_update_entry(update: Update, incident: Incident, period: OpenPeriod) -> PublicEntry:
    entry = PublicEntry(
        update.pk, update.phase, update.phase_label, update.text, update.created_at, update.corrected_at
    )
    if update.phase == IncidentState.RESOLVED and period.until is None:
        # The update says "resolved" while the incident is still open, so show it as an ordinary update.
        return replace(entry, phase=incident.state, label=status_labels.UPDATE)
    return entry


def _build_reopening(key: UUID, period: OpenPeriod) -> PublicEntry:
    label, text = status_labels.MILESTONES["reopened"]
    return PublicEntry(key, IncidentState.INVESTIGATING, label, text, period.since)


def _build_resolution(key: UUID, period: OpenPeriod, resolved_at: datetime) -> PublicEntry:
    label, text = status_labels.MILESTONES["resolved_while_failing" if period.ended_while_failing else "resolved"]
    return PublicEntry(key, IncidentState.RESOLVED, label, text, resolved_at)
