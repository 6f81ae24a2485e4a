"""Current status of status page components.

A component is shown as operational only if a recent measurement confirms it and no open incident contradicts that.
Published incidents and measured outages take precedence, then maintenance, then the synthetic check. Without
confirmation, the page shows "Unknown" and the time of the last healthy measurement.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from uuid import UUID

from django.db.models import QuerySet

from apps.core.compiled_queries import compiled_query
from apps.deployments.models import Environment
from apps.health.samples import get_failure_rates
from apps.health.status import Health, SourceKind, get_health_by_environment
from apps.health.warning_kinds import WarningKind
from apps.incidents.impact import (
    OPERATIONAL,
    filter_unrecovered,
    get_environment_ids,
    get_statuses_by_incident,
    list_affected_environments,
)
from apps.incidents.models import AffectedEnvironment, Incident
from apps.status_pages.models import Component, Maintenance, Outage
from apps.status_pages.status_page.outages import ReviewedOutage, list_current_outages
from apps.status_pages.updates.incident_status import ServiceImpact
from apps.status_pages.updates.measured_impact import WORST_FIRST, DisplayedStatus, apply_error_rates
from apps.status_pages.updates.unannounced_incidents import get_unannounced_incidents, get_unpublished_incidents

HISTORY_DAYS = 90
HISTORY_PERIOD = timedelta(days=HISTORY_DAYS)


@dataclass(frozen=True)
class ComponentStatus:
    """A component's current state.

    `confirmed_at` is the last healthy measurement, set only if the current state is unknown. `outage_since` is set
    only if the state is that of a measured outage.
    """

    environment_id: UUID
    name: str
    state: str
    confirmed_at: datetime | None = None
    outage_since: datetime | None = None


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
    environments = [component.environment for component in components]
    outages = list_current_outages(environments, now)
    dismissed_ids = {row.outage.environment_id for row in outages if row.is_dismissed}
    measured = [environment for environment in environments if environment.pk not in dismissed_ids]
    incident_states = get_published_states(measured, open_incidents, now)
    return build_component_statuses(components, incident_states, active_maintenance, now, outages)


def get_published_states(
    measured: Sequence[Environment], open_incidents: Sequence[Incident], now: datetime
) -> dict[UUID, str]:
    """Return the states that published incidents set, raised by the error rates of the `measured` environments."""
    affected_ids = {pk for incident in open_incidents for pk in get_environment_ids(incident)}
    failure_rates = get_failure_rates([environment for environment in measured if environment.pk in affected_ids], now)
    if failure_rates:
        # The errors may be those of an unpublished incident, which a raised state would disclose.
        for affected_row in _list_affected(_fetch_unpublished_incidents(list(failure_rates))):
            failure_rates.pop(affected_row.environment_id, None)
    return get_incident_states(
        displayed
        for statuses in get_statuses_by_incident(open_incidents).values()
        for displayed in apply_error_rates(statuses, failure_rates)
    )


def build_component_statuses(
    components: Sequence[Component],
    incident_states: Mapping[UUID, str],
    active_maintenance: Sequence[Maintenance],
    now: datetime,
    outages: Sequence[ReviewedOutage] | None = None,
) -> list[ComponentStatus]:
    """Like `list_component_statuses`, for a caller that already has the result of `get_incident_states`."""
    if outages is None:
        outages = list_current_outages([component.environment for component in components], now)
    shown_outages = {row.outage.environment_id: row.outage for row in outages if row.sets_state}
    states = dict(incident_states)
    maintenance_ids = {link.component_id for maintenance in active_maintenance for link in maintenance.components.all()}
    for component in components:
        if component.pk in maintenance_ids:
            states.setdefault(component.environment_id, "maintenance")
            shown_outages.pop(component.environment_id, None)
    undecided_ids = [component.environment_id for component in components if component.environment_id not in states]
    unannounced = _list_affected(get_unannounced_incidents(undecided_ids)) if undecided_ids else []
    unannounced_ids = {row.environment_id for row in filter_unrecovered(unannounced)}
    measured_ids = {*undecided_ids, *shown_outages}
    measured = [component.environment for component in components if component.environment_id in measured_ids]
    health_by_environment = get_health_by_environment(measured, now)

    statuses = []
    for component in components:
        pk = component.environment_id
        outage, state = shown_outages.get(pk), states.get(pk)
        if outage and _is_displayed(outage, state, health_by_environment[pk]):
            statuses.append(ComponentStatus(pk, component.name, outage.impact, outage_since=outage.since))
        elif state:
            statuses.append(ComponentStatus(pk, component.name, state))
        elif pk in unannounced_ids:
            # An unpublished incident is not disclosed, but it rules out "working" until its measured recovery.
            statuses.append(ComponentStatus(pk, component.name, "unknown"))
        else:
            statuses.append(_get_status_from_health(component, health_by_environment[pk]))
    return statuses


def _is_displayed(outage: Outage, incident_state: str | None, health: Health) -> bool:
    """An outage's record stays open for a minute after the checks pass again, in case they fail once more."""
    is_passing = health.synthetic_error_percent is not None and all(
        failure.source not in (SourceKind.SYNTHETIC, SourceKind.EDGE) for failure in health.failures
    )
    if is_passing or health.has_warning(WarningKind.MAINTENANCE):
        return False
    return incident_state is None or WORST_FIRST.index(outage.impact) < WORST_FIRST.index(incident_state)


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


@compiled_query
def _fetch_unpublished_incidents(environment_ids: list[UUID]) -> QuerySet[Incident]:
    return get_unpublished_incidents(environment_ids)


def _list_affected(incidents: Iterable[Incident]) -> list[AffectedEnvironment]:
    """Return the incidents' environments that no user has marked as recovered."""
    return [row for incident in incidents for row in list_affected_environments(incident) if row.recovered_at is None]
