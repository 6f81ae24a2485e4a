"""Current status of status page components.

A component is shown as operational only if a recent measurement confirms it and it has no open incident. Published
incidents take precedence, then maintenance, then the synthetic check. Without confirmation, the page shows "Unknown"
and the time of the last healthy measurement.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import chain
from uuid import UUID

from apps.communications.models import Component, Maintenance
from apps.communications.updates.unannounced_incidents import get_unannounced_incidents
from apps.incidents import scope
from apps.incidents.environment_status import OPERATIONAL, get_statuses_by_incident
from apps.incidents.health import get_health_by_environment
from apps.incidents.models import Incident

HISTORY_DAYS = 90
HISTORY_PERIOD = timedelta(days=HISTORY_DAYS)
WORST_FIRST = ("major_outage", "partial_outage", "degraded", "recovering", "maintenance", "unknown", "working")


@dataclass(frozen=True)
class ComponentStatus:
    """A component's current state.

    `confirmed_at` is the last healthy measurement, set only if the current state is unknown.
    """

    environment_id: UUID
    name: str
    state: str
    confirmed_at: datetime | None = None


def list_component_statuses(
    components: Sequence[Component],
    open_incidents: Sequence[Incident],
    active_maintenance: Sequence[Maintenance],
    now: datetime,
) -> list[ComponentStatus]:
    """Return the status of each component. `open_incidents` are the published ones."""
    unannounced = get_unannounced_incidents([component.environment_id for component in components])
    unannounced_ids = {
        row.environment_id
        for incident in unannounced.prefetch_related("affected_environments")
        for row in scope.list_affected(incident)
        if row.recovered_at is None
    }
    incident_states: dict[UUID, set[str]] = defaultdict(set)
    for status in chain.from_iterable(get_statuses_by_incident(open_incidents).values()):
        incident_states[status.affected.environment_id].add(status.state)
    health_by_environment = get_health_by_environment([component.environment for component in components], now)
    maintenance_ids = {part.component_id for maintenance in active_maintenance for part in maintenance.components.all()}
    statuses = []
    for component in components:
        states = incident_states[component.environment_id] - {OPERATIONAL}  # a recovery needs confirmation too
        if component.pk in maintenance_ids:
            states.add("maintenance")
        health = health_by_environment[component.environment_id]
        nothing_unannounced = component.environment_id not in unannounced_ids
        # An unpublished incident is not disclosed, but it prevents the component from showing as operational.
        if not states:
            states.add("working" if health.state == "in_order" and nothing_unannounced else "unknown")
        state = next(state for state in WORST_FIRST if state in states)
        confirmed_at = None
        if state == "unknown" and health.state == "unmeasured" and nothing_unannounced:
            measurement = health.primary_measurement
            confirmed_at = measurement.at if measurement and measurement.is_within_threshold else None
        statuses.append(ComponentStatus(component.environment_id, component.name, state, confirmed_at))
    return statuses
