"""Offers to cancel the stopped run that a rollback waits for. Use it outside streamed fragments."""

from __future__ import annotations

from django import template

from apps.core.exceptions import ForbiddenError, NotFoundError
from apps.rollbacks.progress.queue_position import RunAhead
from apps.rollbacks.views.panel import build_controls_context
from apps.rollbacks.views.run_page import load_run
from apps.rollbacks.views.viewer_context import get_rollback_or_404

register = template.Library()


@register.simple_tag(takes_context=True)
def get_stopped_run_controls(context: template.RequestContext, run_ahead: RunAhead | None) -> dict[str, object]:
    """Return the controls that the stopped run's own page gives the viewer, or nothing if it is not stopped."""
    if not run_ahead or not run_ahead.is_stopped:
        return {}
    request = context["request"]
    try:
        rollback = get_rollback_or_404(request, run_ahead.rollback.pk)
    except ForbiddenError, NotFoundError:
        return {}
    cancel_id = f"cancel-ahead-{rollback.reference}"
    return {**build_controls_context(load_run(rollback), request.person), "cancel_id": cancel_id}
