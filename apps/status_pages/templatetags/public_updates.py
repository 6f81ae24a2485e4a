"""Template tags for the incident page's status updates and its prompt to inform the public."""

from __future__ import annotations

from django import template

from apps.incidents.models import Incident
from apps.status_pages.updates import unannounced_incidents

register = template.Library()
register.simple_tag(unannounced_incidents.needs_public_decision)


@register.simple_tag
def public_update_waiver(incident: Incident) -> object:
    """Return the decision not to publish the incident, with its author and reason, or None."""
    return getattr(incident, "public_update_waiver", None)
