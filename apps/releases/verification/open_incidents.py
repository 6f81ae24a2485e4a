"""The incidents that affect an environment during a period, and when each stopped doing so."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass
from datetime import datetime
from typing import Any
from uuid import UUID

from django.db.models import Q, QuerySet

from apps.core.compiled_queries import compiled_query
from apps.incidents.causes import select_impact_end
from apps.incidents.impact import BlindSpot, MeasuredRecovery, assess_recoveries, list_affected_environments
from apps.incidents.models import Incident


@dataclass(frozen=True)
class IncidentOverlap:
    """An incident in one environment. It has a `recovery` until a user resolves it or marks it as recovered there."""

    incident: Incident
    marked_ended_at: datetime | None
    recovery: MeasuredRecovery | None

    @property
    def ended_at(self) -> datetime | None:
        return self.recovery.ended_at if self.recovery else self.marked_ended_at

    @property
    def blind_spot(self) -> BlindSpot | None:
        """Why no release can be verified while the incident is open, if that is so."""
        return self.recovery.blind_spot if self.recovery else None


def list_overlaps(environment_id: UUID, start: datetime, end: datetime) -> list[IncidentOverlap]:
    """Return the incidents that began by `end` and that no user had ended by `start`. One query if none is open."""
    incidents = _fetch_overlapping(environment_id, start, end)
    rows = [
        row
        for incident in incidents
        if incident.impact_end is None
        for row in list_affected_environments(incident)
        if row.environment_id == environment_id
    ]
    recoveries = {recovery.affected.incident_id: recovery for recovery in assess_recoveries(rows)}
    return [IncidentOverlap(incident, incident.impact_end, recoveries.get(incident.pk)) for incident in incidents]


def list_blind_spots(environment_ids: Collection[UUID]) -> list[MeasuredRecovery]:
    """Return the open incidents under which no release can be verified, oldest first. One query if none is open."""
    incidents = Incident.objects.active().affecting_any(environment_ids).prefetch_related("affected_environments")
    rows = [
        row
        for incident in incidents.order_by("number")
        for row in list_affected_environments(incident)
        if row.environment_id in environment_ids and row.recovered_at is None
    ]
    return [recovery for recovery in assess_recoveries(rows) if recovery.blind_spot]


@compiled_query
def _fetch_overlapping(environment_id: UUID, start: datetime, end: datetime) -> QuerySet[Any]:
    incidents = Incident.objects.unmerged().affecting(environment_id).filter(started_at__lte=end)
    incidents = incidents.annotate(impact_end=select_impact_end(environment_id))
    return incidents.filter(Q(impact_end=None) | Q(impact_end__gt=start)).order_by("-started_at")
