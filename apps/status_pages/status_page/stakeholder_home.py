"""What signed-in stakeholders see of all their services, on their home page and around an incident."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import NamedTuple
from uuid import UUID

from django.db.models import Q, QuerySet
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
from apps.status_pages.models import Component, Update
from apps.status_pages.status_page.components import build_component_statuses, get_incident_states
from apps.status_pages.status_page.public_page import PublicPage
from apps.status_pages.status_page.uptime import ComponentHistory, list_histories
from apps.status_pages.updates.incident_status import OUTAGE_STATES, IncidentStatus, TimelineEntry, build_status
from apps.status_pages.updates.instructions import collect_instructions, filter_instructing, get_instructing_updates
from apps.status_pages.updates.measured_impact import WORST_FIRST, DisplayedStatus, apply_error_rates
from apps.status_pages.updates.unannounced_incidents import match_assistant_only

HISTORY_DAYS = 30
MAX_SERVICES = 12
MAX_RESOLVED_INCIDENTS = 3
MAX_EARLIER_ENTRIES = 2
MAX_UPDATE_WORDS = 55  # what the first screen's budget leaves for the latest update and the earlier ones


class IncidentInstructions(NamedTuple):
    incident: Incident
    instructions: list[str]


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


@dataclass(frozen=True)
class StakeholderHome:
    """The most serious open incident, if any, then the other open and recent ones, and the services, worst first."""

    status: IncidentStatus | None
    other_open_incidents: Sequence[OpenIncident]
    other_instructions: Sequence[IncidentInstructions]
    resolved_incidents: Sequence[Incident]
    services: Sequence[ComponentHistory]
    omitted_service_count: int

    @property
    def title(self) -> str:
        return self.status.title if self.status else status_labels.NO_OPEN_INCIDENTS

    @property
    def earlier_entries(self) -> list[TimelineEntry]:
        return self.status.other_entries[:MAX_EARLIER_ENTRIES] if self.status else []

    @property
    def past_incidents(self) -> Sequence[Incident]:
        """The resolved incidents that the home page lists. An open incident takes the place of one."""
        return self.resolved_incidents[: MAX_RESOLVED_INCIDENTS - 1] if self.status else self.resolved_incidents

    @property
    def is_history_folded(self) -> bool:
        """Whether what is current fills the first screen, so that earlier updates and past incidents give way."""
        if self.status is None:
            return False
        texts = [entry.text for entry in (self.status.latest_update, *self.earlier_entries) if entry]
        if self.status.is_update_outdated:
            texts.append(self.status.phase_text)
        is_long = len(" ".join([*texts, self.status.maintenance_text]).split()) > MAX_UPDATE_WORDS
        return is_long or bool(self.status.instructions or self.other_open_incidents or self.other_instructions)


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
    resolved = incidents.exclude(resolved_at=None).exclude(non_production_filter("environment__"))

    impacts = [impact for row in open_incidents for impact in row.impacts]
    affected_ids = {impact.environment_id for impact in impacts}
    is_listed = Q(pk__in=affected_ids) | Q(pk__in=Component.objects.values("environment"))
    environments = filter_by_visibility(Environment.objects.filter(is_listed, organisation=organisation), visibility)
    services = list_services(organisation, environments, incidents, get_incident_states(impacts), now)
    states = get_service_states(services)

    instructing_updates = filter_instructing(Update.objects.filter(organisation=organisation))
    instructing = incidents.exclude(resolved_at__lt=now - timedelta(days=HISTORY_DAYS)).filter(
        Q(pk__in=instructing_updates.values("incident")) | Q(pk__in=instructing_updates.values("incident__merged_into"))
    )
    return StakeholderHome(
        status=with_service_states(build_status(leading, now=now), states) if leading else None,
        other_open_incidents=open_incidents[1:],
        other_instructions=[
            IncidentInstructions(incident, collect_instructions(get_instructing_updates(incident)))
            for incident in instructing
            if incident != leading
        ],
        resolved_incidents=list(resolved.order_by("-resolved_at")[:MAX_RESOLVED_INCIDENTS]),
        services=services[:MAX_SERVICES],
        omitted_service_count=len(services[MAX_SERVICES:]),
    )


def list_services(
    organisation: Organisation,
    environments: QuerySet[Environment],
    incidents: IncidentQuerySet,
    incident_states: Mapping[UUID, str],
    now: datetime,
) -> list[ComponentHistory]:
    """Return each active environment's state and uptime, worst first, for a reader who can see `incidents`."""
    since = now - timedelta(days=HISTORY_DAYS)
    environments = environments.filter(archived_at=None)
    components = list(Component.objects.filter(environment__in=environments).select_related("environment__service"))
    # Members also see the environments that are not on the public page.
    unlisted = environments.exclude(pk__in=[component.environment_id for component in components])
    components += [
        Component(environment=environment, name=f"{environment.service.name} ({environment.name})")
        for environment in unlisted.select_related("service")
    ]
    maintenance = get_calendar(organisation.pk, now, since=since)
    statuses = build_component_statuses(components, incident_states, maintenance.in_progress, now)
    statuses.sort(key=lambda status: WORST_FIRST.index(status.state))
    # Not displayed: it is only the input that `list_histories` needs.
    page = PublicPage(
        organisation, intro="", components=statuses, ongoing=(), past=(), maintenance=maintenance, now=now
    )
    # The viewer may see these incidents in the uptime history, even if they are not public.
    open_or_recent_ids = set(incidents.exclude(resolved_at__lt=since).values_list("pk", flat=True))
    return list_histories(page, day_count=HISTORY_DAYS, disclosed_ids=open_or_recent_ids)


def get_service_states(services: Sequence[ComponentHistory]) -> dict[UUID, str]:
    return {service.component.environment_id: service.component.state for service in services}


def with_service_states(status: IncidentStatus, states: Mapping[UUID, str]) -> IncidentStatus:
    """Give an open incident's headline the states of the service list, which other incidents can make worse."""
    if status.incident.resolved_at:
        return status
    impacts = [replace(impact, state=states.get(impact.environment_id, impact.state)) for impact in status.impacts]
    return replace(status, impacts=impacts)
