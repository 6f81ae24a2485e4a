"""The home page of users without internal access, rendered once for all who see the same services."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import timedelta

from django.template.loader import render_to_string
from django.utils import timezone

from apps.accounts.models import Organisation
from apps.accounts.permissions import Visibility, filter_by_visibility
from apps.deployments.models import Environment, non_production_filter
from apps.incidents.models import Incident, IncidentQuerySet
from apps.incidents.states import IncidentState
from apps.incidents.timeline import get_audience_visibility
from apps.status_pages.maintenance.calendar import get_calendar
from apps.status_pages.models import Component
from apps.status_pages.status_page import live
from apps.status_pages.status_page.components import list_component_statuses
from apps.status_pages.status_page.public_page import PublicPage
from apps.status_pages.status_page.uptime import ComponentHistory, list_histories
from apps.status_pages.updates.incident_status import WORST_FIRST, IncidentStatus, build_status
from apps.status_pages.updates.unannounced_incidents import match_assistant_only
from apps.timeline.live import live_topic
from apps.timeline.models import Event

TOPIC = "stakeholder-home"
HISTORY_DAYS = 30
MAX_SERVICES = 12
MAX_RESOLVED_INCIDENTS = 3


@dataclass(frozen=True)
class StakeholderHome:
    """The most serious open incident, if any, then the other open and recent ones, and the services, worst first."""

    status: IncidentStatus | None
    other_incidents: Sequence[Incident]
    services: Sequence[ComponentHistory]
    omitted_service_count: int


def get_incidents(organisation: Organisation, visibility: Visibility) -> IncidentQuerySet:
    """Return the visible incidents, newest first."""
    incidents = Incident.objects.unmerged().filter(organisation=organisation).select_related("environment")
    return filter_by_visibility(incidents.exclude(match_assistant_only()), visibility)


def build_home(organisation: Organisation, visibility: Visibility) -> StakeholderHome:
    """Return the most serious open incident, the other recent ones, and each service's uptime history."""
    now = timezone.now()
    since = now - timedelta(days=HISTORY_DAYS)
    incidents = get_incidents(organisation, visibility)
    open_incidents = list(incidents.active().with_related())
    open_incidents.sort(
        key=lambda incident: (
            not incident.environment.is_production,  # production first
            incident.severity,  # then the most severe
            incident.state == IncidentState.MONITORING,  # then those that are not yet recovering
        )
    )
    resolved = incidents.exclude(resolved_at=None).exclude(non_production_filter("environment__"))
    recently_resolved = resolved.order_by("-resolved_at")[:MAX_RESOLVED_INCIDENTS]

    environments = filter_by_visibility(Environment.objects.active().filter(organisation=organisation), visibility)
    components = Component.objects.filter(environment__in=environments).select_related("environment__service")
    maintenance = get_calendar(organisation.pk, now, since=since)
    statuses = list_component_statuses(list(components), open_incidents, maintenance.in_progress, now)
    statuses.sort(key=lambda status: WORST_FIRST.index(status.state))
    page = PublicPage(  # not displayed: it is only the input that `list_histories` needs
        organisation,
        intro="",
        components=statuses[:MAX_SERVICES],
        ongoing=(),
        past=(),
        maintenance=maintenance,
        now=now,
    )
    # The viewer may see these incidents in the uptime history, even if they are not public.
    open_or_recent_ids = set(incidents.exclude(resolved_at__lt=since).values_list("pk", flat=True))
    return StakeholderHome(
        status=build_status(open_incidents[0], now=now) if open_incidents else None,
        other_incidents=[*open_incidents[1:], *recently_resolved],
        services=list_histories(page, day_count=HISTORY_DAYS, disclosed_ids=open_or_recent_ids),
        omitted_service_count=len(statuses) - len(page.components),
    )


def is_affected_by(event: Event, key: str) -> bool:
    """Return True if the event changes the status page of any incident."""
    return event.incident_id is not None and live.is_affected_by(event, str(event.incident_id))


@live_topic(TOPIC, concerns=is_affected_by, needs_refresh=lambda key: True)  # health changes without events
def render_fragment(key: str, audience: str) -> str:
    """Render the live fragment for the organisation whose ID is `key`."""
    home = build_home(Organisation.objects.get(pk=key), get_audience_visibility(audience))
    return render_to_string("status_pages/_home_partials.html", {"home": home})
