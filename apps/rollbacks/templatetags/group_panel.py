"""Renders a coordinated rollback on the incident page."""

from __future__ import annotations

from django import template

from apps.core.exceptions import ForbiddenError, NotFoundError
from apps.incidents.duplicates import get_survivor
from apps.rollbacks.groups.views.pages import build_panel_context, get_progress_or_404
from apps.rollbacks.models import RollbackGroup
from apps.rollbacks.views.panel import PanelOptions

register = template.Library()


@register.inclusion_tag("rollbacks/groups/_panel.html", takes_context=True)
def group_panel(context: template.RequestContext, group: RollbackGroup) -> dict[str, object]:
    """Like `rollback_panel`, for a coordinated rollback. It shows only the environments that the viewer may see."""
    request = context["request"]
    try:
        progress = get_progress_or_404(request, group.pk)
    except ForbiddenError, NotFoundError:
        return {}
    group = progress.group
    options = PanelOptions(get_survivor(group.incident).get_absolute_url(), group.plan_hash, is_embedded=True)
    return {
        **build_panel_context(request, progress, options),
        "request": request,
    }
