"""Renders the composer on the incident page. It is a tag because the incidents app cannot import this one."""

from __future__ import annotations

from django import template

from apps.communications.updates.forms import ComposerForm
from apps.incidents.models import Incident

register = template.Library()


@register.inclusion_tag("communications/_composer.html", takes_context=True)
def composer(context: template.RequestContext, incident: Incident) -> dict[str, object]:
    """Render an empty composer. `?audience=` preselects the audience."""
    request = context.request
    person = context["person"]
    form = ComposerForm(incident=incident, person=person, audience=request.GET.get("audience", ""))
    return {
        "form": form,
        "incident": incident,
        "person": person,
        "request": request,
        "organisation": context["organisation"],
    }
