"""Live stream of an incident's status page: rendered once for all viewers, with no internal data."""

from __future__ import annotations

from django.db.models import Q
from django.http import HttpRequest
from django.template.loader import render_to_string

from apps.incidents.events import SCOPE_EVENT_KINDS
from apps.incidents.models import Incident
from apps.incidents.timeline import EXTERNAL, load_incident
from apps.status_pages.updates.incident_status import build_status
from apps.status_pages.updates.milestones import GROUP_MILESTONES, RUN_MILESTONES
from apps.timeline.live import live_topic
from apps.timeline.models import Event, Visibility

NEWEST_FIRST, OLDEST_FIRST = "status", "status-oldest-first"
LINK_ADMISSION = "link"  # admission kind of streams opened by share link


def is_oldest_first(request: HttpRequest) -> bool:
    return request.GET.get("order") == "oldest"


def get_topic_name(request: HttpRequest) -> str:
    return OLDEST_FIRST if is_oldest_first(request) else NEWEST_FIRST


def build_context(incident: Incident, *, oldest_first: bool = False, audience: str = EXTERNAL) -> dict[str, object]:
    """Return the status fragment's context for a signed-in member or a share link.

    A member's `audience` is the prefix EXTERNAL plus a key for the services that they may see. A share link's is the
    visibility level of that link, such as public.
    """
    is_share_link = not audience.startswith(EXTERNAL)
    status = build_status(
        incident, oldest_first=oldest_first, public=audience == Visibility.PUBLIC, anonymous=is_share_link
    )
    return {"status": status, "anonymous": is_share_link, "oldest_first": oldest_first}


def is_affected_by(event: Event, key: str) -> bool:
    """Return True if the event changes the external status page of the incident whose ID is `key`."""
    if str(event.incident_id) != key:
        return False
    is_rollback_milestone = event.kind in RUN_MILESTONES or event.kind in GROUP_MILESTONES
    changes_affected_environments = event.kind in SCOPE_EVENT_KINDS
    return event.visibility != Visibility.INTERNAL or is_rollback_milestone or changes_affected_environments


def is_ongoing(key: str) -> bool:
    """Return True until the incident is resolved. Until then, the chart advances even without events.

    Also True for a duplicate, whose share links show the survivor's progress but do not receive its events.
    """
    return Incident.objects.filter(Q(resolved_at=None) | Q(merged_into__isnull=False), pk=key).exists()


@live_topic(NEWEST_FIRST, concerns=is_affected_by, needs_refresh=is_ongoing)
def render_newest_first(key: str, audience: str) -> str:
    return _render_status(key, audience, oldest_first=False)


@live_topic(OLDEST_FIRST, concerns=is_affected_by, needs_refresh=is_ongoing)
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
