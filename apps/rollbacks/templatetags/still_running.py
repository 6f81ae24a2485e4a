"""Renders the warnings about rolled-back releases. It is a tag because the incidents app cannot import this one."""

from __future__ import annotations

from django import template

from apps.incidents.models import Incident
from apps.rollbacks.models import Rollback
from apps.rollbacks.views.still_running import build_context

register = template.Library()


@register.inclusion_tag("rollbacks/_still_running.html", takes_context=True)
def still_running(context: template.RequestContext, subject: Incident | Rollback) -> dict[str, object]:
    """Render the viewer's warnings for an incident or a run."""
    return build_context(subject, context["person"])
