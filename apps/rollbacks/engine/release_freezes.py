"""Stops a run that no second user approved from shipping a new release through a freeze that began after its start."""

from __future__ import annotations

from apps.rollbacks.engine.decisions import AskOperator, BeginStep, Decision, Send
from apps.rollbacks.lease.leased_run import LeasedRun
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.plan_types import PlanDocument, StepSpec
from apps.rollbacks.planning.release_gate import get_freeze_refusal, list_deployment_freezes

FROZEN_MESSAGE = (
    "Deployments are frozen, and no second user approved this new release. Retry the step once the freeze has ended or "
    "been lifted, or cancel the run and propose it again for approval."
)


def guard_decision(leased_run: LeasedRun, decision: Decision) -> Decision:
    """Return the decision, or `AskOperator` if it would deploy through such a freeze. An undo is never stopped."""
    if not isinstance(decision, Send | BeginStep):
        return decision
    step = leased_run.planned_steps[decision.position]
    if isinstance(decision, BeginStep) and not step.is_manual_action:
        return decision
    if is_step_frozen(leased_run.rollback, leased_run.plan, step.spec):
        return AskOperator(decision.position, FROZEN_MESSAGE)
    return decision


def is_step_frozen(run: Rollback, plan: PlanDocument, spec: StepSpec) -> bool:
    may_deploy = spec.get("changes_release", False) and "turns_off" not in spec
    return may_deploy and "new_release" in plan and _is_frozen(run)


def _is_frozen(run: Rollback) -> bool:
    if not list_deployment_freezes(run.environment):
        return False
    approval_request = run.approval_request
    if approval_request.break_glass:
        return bool(get_freeze_refusal(run.environment, approval_request.break_glass.person))
    if approval_request.pre_approval_id:  # its approvers saw neither the release nor the freeze
        return True
    if approval_request.votes.filter(decision="approve").exists():
        return False
    return not approval_request.is_self_approval or bool(get_freeze_refusal(run.environment, run.requester))
