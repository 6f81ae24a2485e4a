"""Renders a coordinated rollback on the incident page."""

from __future__ import annotations

from django import template

from apps.accounts.visibility import get_internal_visibility
from apps.rollbacks.groups.models import RollbackGroup
from apps.rollbacks.groups.views.progress import load_progress

register = template.Library()


@register.inclusion_tag("rollbacks/groups/_stages.html", takes_context=True)
def group_panel(context: template.RequestContext, group: RollbackGroup) -> dict[str, object]:
    """Render the environments that the viewer may see. It must stay outside shared fragments."""
    progress = load_progress(group.pk, get_internal_visibility(context["person"]))
    return {"group": progress.group, "progress": progress}
