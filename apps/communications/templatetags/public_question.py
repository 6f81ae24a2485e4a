"""What the page of an incident asks whoever leads it about the public."""

from __future__ import annotations

from django import template

from apps.communications.status_words import PHASES
from apps.communications.updates import unannounced_incidents
from apps.incidents.models import Incident
from apps.incidents.states import IncidentState

register = template.Library()
register.simple_tag(unannounced_incidents.asks_about, name="public_knows_nothing")


@register.simple_tag
def kept_from_public(incident: Incident) -> object:
    """Return who decided that it is not for the public, and why, or nothing."""
    return getattr(incident, "public_silence", None)


@register.filter
def words_to_begin_with(incident: Incident) -> str:
    """Return what stakeholders can be told at once, while nobody has told them anything; else nothing."""
    return "" if incident.updates.exists() else PHASES.get(IncidentState(incident.state), "")
