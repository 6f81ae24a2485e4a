"""The decision panel of a manual step that waits to be done."""

from __future__ import annotations

from collections.abc import Iterator
from urllib.parse import urlencode

from django.urls import reverse

from apps.rollbacks.models import Step
from apps.rollbacks.outcomes.data_loss import list_loss_statuses
from apps.rollbacks.planning.formatting import is_irreversible
from apps.rollbacks.presenters import LoadedRun, PlanReview
from apps.rollbacks.views.plan_decision import build_precautions_risk
from apps.web.decision_panel import Action, Changes, DecisionPanel, Header, Link, PanelForm, Risk, RiskRank, Risks, Why


def build_manual_step_panel(
    run: LoadedRun, step: Step, *, return_url: str, can_operate: bool, is_on_run_page: bool
) -> DecisionPanel:
    """Return the panel without its instructions, which `rollbacks/_manual_step.html` renders under Changes."""
    rollback = run.rollback
    spec = run.plan["steps"][step.position - 1]
    risks = tuple(_iter_risks(run, step))
    manual_reason = spec.get("unavailable_reason", "")
    arguments = [rollback.pk, step.position]
    problem_query = urlencode({"problem": 1, "next": return_url})
    problem_url = f"{reverse('rollbacks:decision', args=arguments)}?{problem_query}"
    return DecisionPanel(
        id=f"manual-{step.pk}",
        header=Header(
            icon="user",
            title=step.name,
            caption=f"Manual step {step.position} of {len(run.steps)} in {rollback.environment}",
            reference=None if is_on_run_page else Link(rollback.reference, rollback.get_absolute_url()),
        ),
        why=Why(headline="This step cannot run automatically.", detail=manual_reason) if manual_reason else None,
        changes=Changes(),
        risks=Risks(risks) if risks else None,
        secondary=(Action("Report a problem", url=problem_url),) if can_operate else (),
        primary=Action("Done", name="choice", value="adoption", icon="check") if can_operate else None,
        form=PanelForm(reverse("rollbacks:create_decision", args=arguments)) if can_operate else None,
        return_url=return_url,
    )


def _iter_risks(run: LoadedRun, step: Step) -> Iterator[Risk]:
    for loss in list_loss_statuses(run.steps, run.plan):
        yield Risk(RiskRank.DATA_LOSS, detail=loss.text)
    if is_irreversible(run.plan["steps"][step.position - 1]):
        yield Risk(RiskRank.IRREVERSIBLE, "This step cannot be undone.")
    for toggle in run.active_toggles:
        state = "is still enabled" if toggle.confirmed else "may be enabled"
        detail = f"Step {toggle.off_position} disables it, even if the run fails or is cancelled."
        if toggle.off_position == step.position:
            detail = "This step disables it."
        yield Risk(RiskRank.DOWNTIME, f"“{toggle.name}” {state}.", detail, code="toggle")
    if run.rollback.purpose.affects_recovery and (precautions := PlanReview([run]).precautions):
        yield build_precautions_risk(precautions)
