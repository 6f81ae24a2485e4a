"""The parts of an approval that come from its run. The approvals app cannot import this one."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from django import template

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.approvals.models import ApprovalRequest
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.data_loss import list_planned_losses, list_planned_risks
from apps.rollbacks.planning.plan_types import load_plan
from apps.web.decision_panel import DecisionPanel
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


@register.inclusion_tag("approvals/_request_decision.html")
def step_approval(decision_context: dict[str, Any], request: Request) -> dict[str, object]:
    """Render one of `StepControls.approvals`, isolated from the variables of the run's own approval."""
    panel: DecisionPanel = decision_context["decision"]
    step, can_approve = decision_context["step"], decision_context["can_approve"]
    is_step_approval = decision_context["is_step_approval"]  # otherwise it is a request to skip, retry or resume
    title = f"Step {step.position}: {step.name}" if is_step_approval else decision_context["approval_request"].title
    panel = replace(
        panel,
        id=decision_context["id_prefix"],
        header=replace(panel.header, title=title),
        note="The run continues once this is approved." if is_step_approval and can_approve else panel.note,
        return_url=decision_context["return_url"],
    )
    return {
        **decision_context,
        "request": request,
        "decision": panel,
        "lists_approvers": not can_approve or decision_context["approval_card"]["needed"] > 1,
    }
