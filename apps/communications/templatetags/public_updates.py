"""Template tags for the incident page's status updates and its prompt to inform the public."""

from __future__ import annotations

from django import template

from apps.communications.permissions import may_post_update
from apps.communications.updates import unannounced_incidents
from apps.communications.updates.posting import get_updates
from apps.incidents.models import Incident

register = template.Library()
register.simple_tag(unannounced_incidents.needs_public_decision)
register.simple_tag(may_post_update)
register.simple_tag(get_updates)


@register.simple_tag
def public_update_waiver(incident: Incident) -> object:
    """Return the decision not to publish the incident, with its author and reason, or None."""
    return getattr(incident, "public_update_waiver", None)
