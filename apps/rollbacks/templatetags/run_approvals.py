"""The parts of an approval that come from its run. The approvals app cannot import this one."""

from __future__ import annotations

from typing import Any

from django import template
from django.urls import reverse

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.approvals.models import ApprovalRequest
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.data_loss import list_planned_losses, list_planned_risks
from apps.rollbacks.planning.plan_types import load_plan
from apps.web.requests import Request

register = template.Library()
register.filter("planned_losses", list_planned_losses)
register.filter("planned_risks", list_planned_risks)
register.filter("load_plan", load_plan)


@register.simple_tag
def find_run(approval_request: ApprovalRequest, request: Request) -> Rollback | None:
    """Return the run that the request would start or whose step it is about, if the viewer may open it."""
    lookup = {"plan": "plan", "step": "steps"}.get(approval_request.subject_kind)
    runs = Rollback.objects.visible_to(request.person)
    run = runs.filter(**{lookup: approval_request.subject_id}).first() if lookup else None
    return run if run and may(request.person, SEE_INTERNAL, run) else None


@register.inclusion_tag("rollbacks/_step_approval.html")
def step_approval(decision_context: dict[str, Any], request: Request) -> dict[str, object]:
    """Render one of `StepControls.approvals`, isolated from the variables of the run's own approval."""
    approval_request = decision_context["approval_request"]
    return {
        **decision_context,
        "request": request,
        "vote_url": reverse("approvals:create_vote", args=[approval_request.pk]),
        "hash_field": "content_hash",
        "losses": approval_request.losses,
        "risks": approval_request.risks,
    }
