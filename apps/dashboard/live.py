"""Renders the overview and incident pages for live streams, with the same fragments as the initial page load."""

from __future__ import annotations

from collections.abc import Sequence
from uuid import UUID

from django.template.loader import render_to_string

from apps.dashboard import incident_page, overview
from apps.deployments.events import PRODUCTION_SUBJECT_KINDS
from apps.incidents.timeline import get_audience_visibility, load_incident
from apps.timeline.live import live_topic
from apps.timeline.models import Event

ENVIRONMENT_SUBJECT_KINDS = PRODUCTION_SUBJECT_KINDS | {"release", "rollback"}
OVERVIEW_SUBJECT_KINDS = ENVIRONMENT_SUBJECT_KINDS | {"question", "incident"}


def affects_overview(event: Event, key: str) -> bool:
    """Return True if the event changes what the overview shows."""
    return event.incident_id is not None or event.subject_kind in OVERVIEW_SUBJECT_KINDS


def render_overview_changes(key: str, audience: str, events: Sequence[Event]) -> str:
    """Render the overview fragments that these events can affect."""
    affects_environments = any(event.subject_kind in ENVIRONMENT_SUBJECT_KINDS for event in events)
    return render_overview(key, audience, include_environments=affects_environments)


@live_topic("now", concerns=affects_overview, needs_refresh=lambda key: True, render_changes=render_overview_changes)
def render_overview(key: str, audience: str, *, include_environments: bool = True) -> str:
    """Render the overview fragments for the organisation whose id is `key`."""
    context = {
        "overview": overview.Overview(UUID(str(key)), get_audience_visibility(audience)),
        "include_environments": include_environments,
    }
    return render_to_string("dashboard/_partials.html", context)


def affects_incident(event: Event, key: str) -> bool:
    """Return True if the event belongs to the incident whose id is `key`."""
    return str(event.incident_id) == key


@live_topic("incident", concerns=affects_incident)
def render_incident_newest_first(key: str, audience: str) -> str:
    return _render_incident(key, audience, oldest_first=False)


@live_topic("incident-oldest-first", concerns=affects_incident)
def render_incident_oldest_first(key: str, audience: str) -> str:
    return _render_incident(key, audience, oldest_first=True)


def _render_incident(key: str, audience: str, *, oldest_first: bool) -> str:
    """Render the live fragments of the incident whose ID is `key`, or "" if the audience may not see it."""
    if (visible_incident := load_incident(key, audience)) is None:
        return ""
    if visible_incident.merged_into_id:
        notice = {
            "incident": visible_incident,
            "target": "decision",  # the ID of the page element that the notice replaces
            "url": visible_incident.get_absolute_url(),
        }
        return render_to_string("incidents/_merged.html", notice)
    context = incident_page.build_stream_context(visible_incident, oldest_first=oldest_first)
    return render_to_string("incidents/_incident_partials.html", context)
