"""Current status of status page components.

A component is shown as operational only if a recent measurement confirms it and no open incident contradicts that.
Published incidents take precedence, then maintenance, then the synthetic check. Without confirmation, the page shows
"Unknown" and the time of the last healthy measurement.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from uuid import UUID

from django.db.models import QuerySet

from apps.health.samples import get_failure_rates
from apps.health.status import Health, get_health_by_environment
from apps.incidents.impact import (
    OPERATIONAL,
    filter_unrecovered,
    get_environment_ids,
    get_statuses_by_incident,
    list_affected_environments,
)
from apps.incidents.models import AffectedEnvironment, Incident
from apps.status_pages.models import Component, Maintenance
from apps.status_pages.updates.incident_status import ServiceImpact
from apps.status_pages.updates.measured_impact import WORST_FIRST, DisplayedStatus, apply_error_rates
from apps.status_pages.updates.unannounced_incidents import get_unannounced_incidents, get_unpublished_incidents

HISTORY_DAYS = 90
HISTORY_PERIOD = timedelta(days=HISTORY_DAYS)


@dataclass(frozen=True)
class ComponentStatus:
    """A component's current state.

    `confirmed_at` is the last healthy measurement, set only if the current state is unknown.
    """

    environment_id: UUID
    name: str
    state: str
    confirmed_at: datetime | None = None


def get_incident_states(impacts: Iterable[DisplayedStatus | ServiceImpact]) -> dict[UUID, str]:
    """Return the worst state of each environment that incidents still affect, by environment ID."""
    states: dict[UUID, set[str]] = defaultdict(set)
    for impact in impacts:
        if impact.state != OPERATIONAL:  # only health checks can show that it works
            states[impact.environment_id].add(impact.state)
    return {pk: min(candidates, key=WORST_FIRST.index) for pk, candidates in states.items()}


def list_component_statuses(
    components: Sequence[Component],
    open_incidents: Sequence[Incident],
    active_maintenance: Sequence[Maintenance],
    now: datetime,
) -> list[ComponentStatus]:
    """Return each component's status, from published `open_incidents` and maintenance, or else from health checks."""
    affected_ids = {pk for incident in open_incidents for pk in get_environment_ids(incident)}
    affected = [component.environment for component in components if component.environment_id in affected_ids]
    failure_rates = get_failure_rates(affected, now)
    if failure_rates:
        # The errors may be those of an unpublished incident, which a raised state would disclose.
        for affected_row in _list_affected(get_unpublished_incidents(list(failure_rates))):
            failure_rates.pop(affected_row.environment_id, None)
    incident_states = get_incident_states(
        displayed
        for statuses in get_statuses_by_incident(open_incidents).values()
        for displayed in apply_error_rates(statuses, failure_rates)
    )
    return build_component_statuses(components, incident_states, active_maintenance, now)


def build_component_statuses(
    components: Sequence[Component],
    incident_states: Mapping[UUID, str],
    active_maintenance: Sequence[Maintenance],
    now: datetime,
) -> list[ComponentStatus]:
    """Like `list_component_statuses`, for a caller that already has the result of `get_incident_states`."""
    states = dict(incident_states)
    maintenance_ids = {link.component_id for maintenance in active_maintenance for link in maintenance.components.all()}
    for component in components:
        if component.pk in maintenance_ids:
            states.setdefault(component.environment_id, "maintenance")
    undecided = [component for component in components if component.environment_id not in states]
    undecided_ids = [component.environment_id for component in undecided]
    unannounced = _list_affected(get_unannounced_incidents(undecided_ids)) if undecided else []
    unannounced_ids = {row.environment_id for row in filter_unrecovered(unannounced)}
    health_by_environment = get_health_by_environment([component.environment for component in undecided], now)

    statuses = []
    for component in components:
        if state := states.get(component.environment_id):
            statuses.append(ComponentStatus(component.environment_id, component.name, state))
        elif component.environment_id in unannounced_ids:
            # An unpublished incident is not disclosed, but it rules out "working" until its measured recovery.
            statuses.append(ComponentStatus(component.environment_id, component.name, "unknown"))
        else:
            statuses.append(_get_status_from_health(component, health_by_environment[component.environment_id]))
    return statuses


def _get_status_from_health(component: Component, health: Health) -> ComponentStatus:
    """Return "working" if recent measurements are within their thresholds, otherwise "unknown"."""
    if health.is_operational and not component.environment.host_state.store_problems:
        return ComponentStatus(component.environment_id, component.name, "working")
    last_healthy_at = None
    if not health.fresh and not health.warnings:  # an older measurement can show when it last worked
        measurement = health.primary_measurement
        if measurement and measurement.is_within_threshold:
            last_healthy_at = measurement.at
    return ComponentStatus(component.environment_id, component.name, "unknown", last_healthy_at)


def _list_affected(incidents: QuerySet[Incident]) -> list[AffectedEnvironment]:
    """Return the incidents' environments that no user has marked as recovered."""
    incidents = incidents.prefetch_related("affected_environments")
    return [row for incident in incidents for row in list_affected_environments(incident) if row.recovered_at is None]
