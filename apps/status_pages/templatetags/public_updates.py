"""Template tags for the incident page's status updates and its prompts to inform stakeholders and the public."""

from __future__ import annotations

from django import template
from django.utils import timezone

from apps.accounts.models import Person
from apps.incidents.impact import get_environments
from apps.incidents.models import Incident
from apps.status_pages.permissions import may_post_update, may_write_update
from apps.status_pages.status_page.outages import list_current_outages
from apps.status_pages.updates import approval, data_loss, instructions, resolution, unannounced_incidents
from apps.status_pages.updates.posting import AUDIENCE_LABELS

register = template.Library()
register.simple_tag(instructions.get_instructing_updates)
register.simple_tag(unannounced_incidents.needs_public_decision)
register.simple_tag(unannounced_incidents.causes_unknown_status)


@register.simple_tag
def shows_measured_outage(incident: Incident) -> bool:
    """Return whether the status page shows an outage of an environment that an unpublished incident affects."""
    if incident.externally_visible:
        return False
    outages = list_current_outages(get_environments(incident), timezone.now())
    return any(row.sets_state for row in outages)


@register.simple_tag
def public_update_waiver(incident: Incident) -> object:
    """Return the decision not to publish the incident, with its author and reason, or None."""
    return getattr(incident, "public_update_waiver", None)


@register.inclusion_tag("status_pages/_data_loss_prompt.html")
def data_loss_prompt(
    incident: Incident | None, person: Person, is_inline: bool = False, is_dismissible: bool = False
) -> dict[str, object]:
    """Ask someone who may write to stakeholders to tell them of lost data, until it is announced."""
    incident = incident and (incident.merged_into or incident)
    if incident is None or incident.closed_at or not may_write_update(person, incident):
        return {}
    return {
        "incident": incident,
        "draft": data_loss.draft_data_loss_update(incident),
        "template_name": data_loss.TEMPLATE_NAME,
        "is_inline": is_inline,
        "is_dismissible": is_dismissible,  # the banner always is
        "may_post_update": may_post_update(person, incident),
    }


@register.inclusion_tag("status_pages/_resolution_preview.html")
def resolution_preview(incident: Incident, person: Person) -> dict[str, object]:
    """Show the update that resolving the incident posts, if it posts one."""
    audience = resolution.find_resolution_audience(incident)
    if audience is None:
        return {}
    return {
        "audience": AUDIENCE_LABELS[audience],
        "text": resolution.get_resolution_text(incident),
        "needs_approval": approval.get_required_approval(incident, audience, by=person) is not None,
    }
