"""The parts of an approval that come from its run. The approvals app cannot import this one."""

from __future__ import annotations

from django import template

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
