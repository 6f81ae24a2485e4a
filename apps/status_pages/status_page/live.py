"""Live streams of the stakeholder pages: rendered once for all viewers, with no internal data."""

from __future__ import annotations

from django.http import HttpRequest
from django.template.loader import render_to_string
from django.utils import timezone

from apps.accounts.models import Organisation
from apps.incidents.events import SCOPE_EVENT_KINDS
from apps.incidents.impact import OPERATIONAL
from apps.incidents.models import Incident
from apps.incidents.timeline import EXTERNAL, get_audience_visibility, load_incident
from apps.status_pages.events import (
    DATA_LOSS_NOTICE_WITHDRAWN,
    INSTRUCTIONS_WITHDRAWN,
    MAINTENANCE_ANNOUNCED,
    MAINTENANCE_CANCELLED,
    MAINTENANCE_CHANGED,
)
from apps.status_pages.status_page import stakeholder_home
from apps.status_pages.status_page.components import get_incident_states
from apps.status_pages.updates.incident_status import ServiceImpact, build_status
from apps.status_pages.updates.measured_impact import DisplayedStatus
from apps.status_pages.updates.milestones import GROUP_MILESTONES, RUN_MILESTONES
from apps.timeline.live import live_topic
from apps.timeline.models import Event, Visibility

NEWEST_FIRST, OLDEST_FIRST = "status", "status-oldest-first"
HOME_TOPIC = "stakeholder-home"
LINK_ADMISSION = "link"  # admission kind of streams opened by share link


def is_oldest_first(request: HttpRequest) -> bool:
    return request.GET.get("order") == "oldest"


def get_topic_name(request: HttpRequest) -> str:
    return OLDEST_FIRST if is_oldest_first(request) else NEWEST_FIRST


def build_context(
    incident: Incident, *, oldest_first: bool = False, audience: str = EXTERNAL, defer_uptime: bool = False
) -> dict[str, object]:
    """Return the status fragment's context for a signed-in member or a share link.

    A member's `audience` is the prefix EXTERNAL plus a key for the services that they may see. A share link's is the
    visibility level of that link, such as public.

    `defer_uptime` leaves the side column to the first frame of the live stream, unless the headline needs its health.
    """
    is_share_link = not audience.startswith(EXTERNAL)
    status = build_status(
        incident, oldest_first=oldest_first, public=audience == Visibility.PUBLIC, anonymous=is_share_link
    )
    context: dict[str, object] = {
        "fragment_id": "status",
        "status": status,
        "title": status.title,
        "anonymous": is_share_link,
        "oldest_first": oldest_first,
    }
    if is_share_link:  # it discloses one incident, and nothing about the others
        return context
    visibility = get_audience_visibility(audience)
    incidents = stakeholder_home.get_incidents(incident.organisation_id, visibility).exclude(pk=incident.pk)
    now = timezone.now()
    others = stakeholder_home.list_open_incidents(incidents, now)
    impacts: list[DisplayedStatus | ServiceImpact] = [*status.impacts]
    impacts += [impact for other in others for impact in other.impacts]
    if defer_uptime and (incident.resolved_at or status.worst_state != OPERATIONAL):
        context["is_uptime_deferred"] = True
        states = get_incident_states(impacts)
    else:
        services = stakeholder_home.list_services(incident.organisation, visibility, impacts, now)
        context |= {"services": services, "past_incidents": stakeholder_home.list_past_incidents(incidents, visibility)}
        states = stakeholder_home.get_service_states(services)
    status = stakeholder_home.with_service_states(status, states)
    return context | {"status": status, "title": status.title, "other_open_incidents": others}


def build_home_context(home: stakeholder_home.StakeholderHome) -> dict[str, object]:
    """Return the status fragment's context for the home page."""
    return {
        "fragment_id": "stakeholder-home",
        "home": home,
        "title": home.title,
        "status": home.status,
        "other_open_incidents": home.other_open_incidents,
        "services": home.services,
        "past_incidents": home.past_incidents,
    }


def is_affected_by(event: Event, key: str) -> bool:
    """Return True if the event changes the external status page of the incident whose ID is `key`."""
    if str(event.incident_id) != key:
        return False
    is_rollback_milestone = event.kind in RUN_MILESTONES or event.kind in GROUP_MILESTONES
    changes_content = event.kind in (*SCOPE_EVENT_KINDS, INSTRUCTIONS_WITHDRAWN.name, DATA_LOSS_NOTICE_WITHDRAWN.name)
    return event.visibility != Visibility.INTERNAL or is_rollback_milestone or changes_content


def is_home_affected_by(event: Event, key: str) -> bool:
    """Return True if the event changes the status page of any incident, or announced maintenance."""
    if event.kind in (MAINTENANCE_ANNOUNCED.name, MAINTENANCE_CHANGED.name, MAINTENANCE_CANCELLED.name):
        return True
    return event.incident_id is not None and is_affected_by(event, str(event.incident_id))


def needs_refresh(key: str) -> bool:
    """Always True: even a resolved incident's page shows current health and the other open incidents."""
    return True


@live_topic(HOME_TOPIC, concerns=is_home_affected_by, needs_refresh=needs_refresh)
def render_home(key: str, audience: str) -> str:
    """Render the live fragment for the organisation whose ID is `key`."""
    home = stakeholder_home.build_home(Organisation.objects.get(pk=key), get_audience_visibility(audience))
    return render_to_string("status_pages/_status_partials.html", build_home_context(home))


@live_topic(NEWEST_FIRST, concerns=is_affected_by, needs_refresh=needs_refresh)
def render_newest_first(key: str, audience: str) -> str:
    return _render_status(key, audience, oldest_first=False)


@live_topic(OLDEST_FIRST, concerns=is_affected_by, needs_refresh=needs_refresh)
def render_oldest_first(key: str, audience: str) -> str:
    return _render_status(key, audience, oldest_first=True)


def _render_status(incident_id: str, audience: str, *, oldest_first: bool) -> str:
    """Render the status fragment for members or share link holders. Return "" if the incident is not found."""
    is_member = audience.startswith(EXTERNAL)  # the rest of a member's key limits which services they see
    unrestricted_audience = EXTERNAL  # the bare prefix sets no such limit
    incident = load_incident(incident_id, audience if is_member else unrestricted_audience)
    if incident is None:
        return ""
    if incident.merged_into_id and is_member:
        # The member may lack access to the incident that this one was merged into, so only link to it.
        context = {"incident": incident, "target": "status", "url": incident.status_url}
        return render_to_string("incidents/_merged.html", context)
    fragment_context = build_context(incident, oldest_first=oldest_first, audience=audience)
    return render_to_string("status_pages/_status_partials.html", fragment_context)
