"""Renders the composer on the incident page. It is a tag because the incidents app cannot import this one."""

from __future__ import annotations

from django import template

from apps.incidents.models import Incident
from apps.status_pages.updates.forms import ComposerForm

register = template.Library()


@register.inclusion_tag("status_pages/_composer.html", takes_context=True)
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
