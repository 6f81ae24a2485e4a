"""The periods in which an incident was open, read from its resolutions and reopenings."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from uuid import UUID

from apps.incidents import events
from apps.incidents.models import Incident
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
