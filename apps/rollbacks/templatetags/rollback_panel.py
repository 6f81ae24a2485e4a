"""Renders a rollback on its incident's page. It is a tag because the incidents app cannot import this one."""

from __future__ import annotations

from django import template

from apps.core.exceptions import ForbiddenError, NotFoundError
from apps.health.samples import Readings
from apps.incidents.duplicates import get_survivor
from apps.rollbacks.models import Rollback
from apps.rollbacks.views.panel import PanelOptions, build_panel_context
from apps.rollbacks.views.viewer_context import get_rollback_or_404

register = template.Library()


@register.inclusion_tag("rollbacks/_panel.html", takes_context=True)
def rollback_panel(
    context: template.RequestContext, rollback: Rollback, readings: Readings | None = None
) -> dict[str, object]:
    """Render the viewer's approval, progress or outcome panel, or nothing if they may not see the rollback.

    Use it outside streamed fragments. The panel reloads itself after each frame of the page's stream and every ten
    seconds, keeping typed text and open dialogs. Its forms return to the incident.
    """
    request = context["request"]
    try:
        rollback = get_rollback_or_404(request, rollback.pk)
    except ForbiddenError, NotFoundError:
        return {}
    options = PanelOptions(get_survivor(rollback.incident).get_absolute_url(), rollback.plan_hash, is_embedded=True)
    return {
        **build_panel_context(request, rollback, options, readings),
        "request": request,
    }
