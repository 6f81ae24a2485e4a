"""What signed-in stakeholders see of all their services, on their home page and around an incident."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import NamedTuple
from uuid import UUID

from django.db.models import Prefetch, Q
from django.utils import timezone

from apps.accounts.models import Organisation
from apps.accounts.permissions import Visibility, filter_by_visibility
from apps.deployments.models import Environment, non_production_filter
from apps.health.samples import get_failure_rates
from apps.incidents.impact import OPERATIONAL, get_environments, get_statuses_by_incident
from apps.incidents.models import Incident, IncidentQuerySet
from apps.incidents.states import IncidentState
from apps.status_pages import status_labels
from apps.status_pages.maintenance.calendar import get_calendar
from apps.status_pages.models import Component, Maintenance, MaintenanceComponent, Update
from apps.status_pages.status_page.components import build_component_statuses, get_incident_states
from apps.status_pages.status_page.public_page import PublicPage
from apps.status_pages.status_page.uptime import ComponentHistory, list_histories
from apps.status_pages.updates.incident_status import OUTAGE_STATES, IncidentStatus, ServiceImpact, build_status
from apps.status_pages.updates.instructions import Notices, collect_notices, filter_instructing
from apps.status_pages.updates.measured_impact import WORST_FIRST, DisplayedStatus, apply_error_rates
from apps.status_pages.updates.unannounced_incidents import match_assistant_only
from apps.timeline.models import Visibility as Audience

HISTORY_DAYS = 30
MAX_RESOLVED_INCIDENTS = 3


class PastIncident(NamedTuple):
    incident: Incident
    notices: Notices


@dataclass(frozen=True)
class OpenIncident:
    """An open incident, annotated with `is_update_overdue`, and what to display for each of its environments."""

    incident: Incident
    impacts: list[DisplayedStatus]

    @property
    def state(self) -> str:
        return min((impact.state for impact in self.impacts), key=WORST_FIRST.index)

    @property
    def is_outage(self) -> bool:
        return self.state in OUTAGE_STATES

    @property
    def label(self) -> str:
        # Only health checks can show that a service works, so a responder's mark does not read "Operational".
        return status_labels.OPEN_INCIDENT if self.state == OPERATIONAL else status_labels.PARTS[self.state]

    @property
    def stage(self) -> str:
        return status_labels.STAGES[self.incident.state]


@dataclass(frozen=True)
class StakeholderHome:
    """The most serious open incident, if any, then the other open and recent ones, and the services, worst first."""

    status: IncidentStatus | None
    other_open_incidents: Sequence[OpenIncident]
    past_incidents: Sequence[PastIncident]
    services: Sequence[ComponentHistory]
    maintenance: Sequence[Maintenance]

    @property
    def title(self) -> str:
        return self.status.title if self.status else status_labels.NO_OPEN_INCIDENTS

    @property
    def last_resolution(self) -> list[str]:
        """The paragraphs that lead the page of the most recently resolved incident."""
        status = build_status(self.past_incidents[0].incident)
        paragraphs = [status.phase_text] if status.needs_phase_text else []
        return [*paragraphs, status.resolution.text] if status.resolution else paragraphs


def get_incidents(organisation: Organisation | UUID, visibility: Visibility) -> IncidentQuerySet:
    """Return the visible incidents, newest first."""
    incidents = Incident.objects.unmerged().filter(organisation=organisation).select_related("environment")
    return filter_by_visibility(incidents.exclude(match_assistant_only()), visibility)


def list_open_incidents(incidents: IncidentQuerySet, now: datetime) -> list[OpenIncident]:
    """Return the open incidents, most serious first."""
    active = list(incidents.active().with_related().annotate(is_update_overdue=Q(next_update_at__lt=now)))
    statuses = get_statuses_by_incident(active)
    rates = get_failure_rates({environment for incident in active for environment in get_environments(incident)}, now)
    return sorted(
        (OpenIncident(incident, apply_error_rates(statuses[incident.pk], rates)) for incident in active),
        key=lambda row: (
            not row.incident.environment.is_production,  # production first
            WORST_FIRST.index(row.state),  # then the worst displayed state
            row.incident.severity,  # then the most severe
            row.incident.state == IncidentState.MONITORING,  # then those that have no fix yet
        ),
    )


def build_home(organisation: Organisation, visibility: Visibility) -> StakeholderHome:
    """Return the most serious open incident, the other recent ones, and each service's uptime history."""
    now = timezone.now()
    incidents = get_incidents(organisation, visibility)
    open_incidents = list_open_incidents(incidents, now)
    leading = open_incidents[0].incident if open_incidents else None
    impacts = [impact for row in open_incidents for impact in row.impacts]
    services = list_services(organisation, visibility, impacts, now)
    states = get_service_states(services)
    return StakeholderHome(
        status=with_service_states(build_status(leading, now=now), states) if leading else None,
        other_open_incidents=open_incidents[1:],
        past_incidents=list_past_incidents(incidents, visibility),
        services=services,
        maintenance=list_maintenance(organisation, visibility, now),
    )


def list_maintenance(organisation: Organisation, visibility: Visibility, now: datetime) -> list[Maintenance]:
    """Return current and upcoming maintenance, soonest first, with only the components that the viewer can see."""
    environments = filter_by_visibility(Environment.objects.filter(organisation=organisation), visibility)
    links = MaintenanceComponent.objects.announced().filter(component__environment__in=environments)
    maintenance = Maintenance.objects.filter(pk__in=links.values("maintenance"), cancelled_at=None, ends_at__gt=now)
    links = links.select_related("component").order_by("component__position", "component__name")
    return list(maintenance.prefetch_related(Prefetch("components", links)))


def list_past_incidents(incidents: IncidentQuerySet, visibility: Visibility) -> list[PastIncident]:
    """Return the most recently resolved production incidents, with the notices that their own pages show."""
    resolved = incidents.exclude(resolved_at=None).exclude(non_production_filter("environment__"))
    recent = list(resolved.order_by("-resolved_at")[:MAX_RESOLVED_INCIDENTS])
    duplicates = Incident.objects.filter(merged_into__in=recent)
    is_readable = (
        Q(incident__in=recent)
        | Q(incident__in=filter_by_visibility(duplicates, visibility).values("pk"))
        | Q(incident__in=duplicates.values("pk"), audience=Audience.PUBLIC)
    )
    updates: dict[UUID, list[Update]] = {incident.pk: [] for incident in recent}
    instructing = filter_instructing(Update.objects.filter(is_readable)).select_related("incident")
    for update in instructing.order_by("created_at"):
        updates[update.incident.merged_into_id or update.incident_id].append(update)
    return [PastIncident(incident, collect_notices(updates[incident.pk])) for incident in recent]


def list_services(
    organisation: Organisation,
    visibility: Visibility,
    impacts: Sequence[DisplayedStatus | ServiceImpact],
    now: datetime,
) -> list[ComponentHistory]:
    """Return the state and uptime of the visible components and of the environments in `impacts`, worst first."""
    since = now - timedelta(days=HISTORY_DAYS)
    is_affected = Q(pk__in={impact.environment_id for impact in impacts})
    is_listed = is_affected | Q(pk__in=Component.objects.values("environment"))
    environments = Environment.objects.filter(is_listed, organisation=organisation, archived_at=None)
    environments = filter_by_visibility(environments, visibility)
    components = list(Component.objects.filter(environment__in=environments).select_related("environment__service"))
    # Members also see the environments that are not on the public page.
    unlisted = environments.exclude(pk__in=[component.environment_id for component in components])
    components += [
        Component(environment=environment, name=f"{environment.service.name} ({environment.name})")
        for environment in unlisted.select_related("service")
    ]
    maintenance = get_calendar(organisation.pk, now, since=since)
    statuses = build_component_statuses(components, get_incident_states(impacts), maintenance.in_progress, now)
    statuses.sort(key=lambda status: WORST_FIRST.index(status.state))
    # Not displayed: it is only the input that `list_histories` needs.
    page = PublicPage(
        organisation, intro="", components=statuses, ongoing=(), past=(), maintenance=maintenance, now=now
    )
    # The viewer may see these incidents in the uptime history, even if they are not public.
    open_or_recent = get_incidents(organisation, visibility).exclude(resolved_at__lt=since)
    return list_histories(page, day_count=HISTORY_DAYS, disclosed_ids=set(open_or_recent.values_list("pk", flat=True)))


def get_service_states(services: Sequence[ComponentHistory]) -> dict[UUID, str]:
    return {service.component.environment_id: service.component.state for service in services}


def with_service_states(status: IncidentStatus, states: Mapping[UUID, str]) -> IncidentStatus:
    """Give an open incident's headline the states of the service list, which other incidents can make worse."""
    if status.incident.resolved_at:
        return status
    impacts = [replace(impact, state=states.get(impact.environment_id, impact.state)) for impact in status.impacts]
    return replace(status, impacts=impacts)
