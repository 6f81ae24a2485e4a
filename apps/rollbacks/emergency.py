"""Describes a run's start and its later decisions to the break-glass rule."""

from __future__ import annotations

import json
from dataclasses import replace

from apps.accounts.models import Person
from apps.approvals.break_glass.rule import EmergencyAction
from apps.approvals.models import ApprovalRequest
from apps.approvals.rules import ChangeTarget, Situation
from apps.deployments.production import Reach
from apps.playbooks.definition import get_step_impacts
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.planning.builder import PlanDraft, ProposalInput
from apps.rollbacks.planning.effects import get_traits
from apps.rollbacks.planning.formatting import list_step_losses
from apps.rollbacks.planning.new_verdicts import REPROPOSAL_ADVICE, describe_new_verdict
from apps.rollbacks.planning.plan_types import PlanDocument, load_plan
from apps.rollbacks.planning.production_reach import get_changing_connection_ids
from apps.rollbacks.planning.release_gate import get_freeze_refusal
from rollback_portal.sdk.contract import Risk


def loses_data(plan: PlanDocument, position: int = 1) -> bool:
    """Return whether running the plan from `position` on can lose data.

    A schema risk is listed among the losses so that it must be accepted, but neither it nor its repair removes data.
    """
    remaining_steps = [step for step in plan["steps"] if step["position"] >= position]
    losses = [loss for step in remaining_steps for loss in list_step_losses(step)]
    if position == 1 or any(step.get("risk", Risk.SAFE) != Risk.SAFE for step in remaining_steps):
        # The losses that the playbook or the release declares could come from any step that changes something.
        step_losses = {loss for step in plan["steps"] for loss in list_step_losses(step)}
        losses += [loss for loss in plan["losses"] if loss not in step_losses and loss != plan.get("schema_risk")]
    return bool(get_step_impacts([step for step in remaining_steps if not step.get("repairs_schema")], losses))


def describe_draft(proposal_input: ProposalInput, draft: PlanDraft) -> EmergencyAction:
    deploys_fix = draft.policy_decision.situation.ships_new_release
    return EmergencyAction(
        proposal_input.environment,
        proposal_input.incident.pk,
        deploys_fix=deploys_fix,
        loses_data=loses_data(json.loads(draft.canonical)),
        refusal=get_freeze_refusal(proposal_input.environment, proposal_input.requester) if deploys_fix else "",
        reach=Reach(proposal_input.environment, draft.policy_decision.situation.targets),
    )


def describe_run(rollback: Rollback, person: Person, position: int = 1) -> EmergencyAction:
    """Describe continuing the run from `position`. A gate or a backup protects later steps, so those count too.

    The targets are those of the whole plan, because a later decision can keep or undo what earlier steps changed.
    """
    situation = rollback.approval_request.rule.get("decided_by", {}).get("situation", {})
    deploys_fix = situation.get("ships_new_release", rollback.kind != "rollback")  # older requests lack the key
    plan = load_plan(rollback)
    has_yet_to_deploy = any(get_traits(step).may_deploy for step in plan["steps"] if step["position"] >= position)
    if "targets" in situation:
        targets = Situation.from_json(situation).targets
    else:  # older requests
        targets = tuple(ChangeTarget(role, pk) for role, pk in get_changing_connection_ids(plan["steps"]).items())
    return EmergencyAction(
        rollback.environment,
        rollback.incident_id,
        deploys_fix=deploys_fix,
        loses_data=loses_data(plan, position),
        refusal=get_freeze_refusal(rollback.environment, person) if deploys_fix and has_yet_to_deploy else "",
        reach=Reach(rollback.environment, targets),
    )


def describe_start(approval_request: ApprovalRequest, person: Person) -> EmergencyAction:
    runs = Rollback.objects.select_related("plan", "environment", "approval_request")
    rollback = runs.get(approval_request=approval_request)
    action = describe_run(rollback, person)
    if verdict := describe_new_verdict(rollback):
        return replace(action, refusal=f"{verdict} {REPROPOSAL_ADVICE}")
    if rollback.is_stale_in(rollback.environment):
        return replace(action, refusal="The environment has changed. Break-glass needs an updated or a new plan.")
    return action


def describe_step_request(approval_request: ApprovalRequest, person: Person) -> EmergencyAction:
    steps = Step.objects.select_related("rollback__plan", "rollback__environment", "rollback__approval_request")
    step = steps.get(pk=approval_request.subject_id)
    return describe_run(step.rollback, person, step.position)
