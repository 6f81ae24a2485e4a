"""Renders the composer on the incident page. It is a tag because the incidents app cannot import this one."""

from __future__ import annotations

from django import template

from apps.core.exceptions import InvalidInputError
from apps.incidents.models import Incident
from apps.status_pages.updates.forms import ComposerForm
from apps.status_pages.updates.message_templates import render_template

register = template.Library()


@register.inclusion_tag("status_pages/_composer.html", takes_context=True)
def composer(context: template.RequestContext, incident: Incident) -> dict[str, object]:
    """Render the composer. `?audience=` preselects audiences, and `?template=` inserts a template."""
    request = context.request
    person = context["person"]
    form = ComposerForm(incident=incident, person=person, audiences=request.GET.getlist("audience"))
    if form.may_post_update and (template_name := request.GET.get("template")):
        try:
            form.insert_template(render_template(incident, template_name))
        except InvalidInputError as error:
            form.template_problem = error.message
    return {
        "form": form,
        "incident": incident,
        "person": person,
        "request": request,
        "organisation": context["organisation"],
    }
