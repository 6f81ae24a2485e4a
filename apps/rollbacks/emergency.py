"""Describes a run's start and its later decisions to the break-glass rule."""

from __future__ import annotations

from dataclasses import replace

from django.db.models import Q, QuerySet

from apps.accounts.models import Person
from apps.approvals.break_glass.rule import EmergencyAction
from apps.approvals.models import ApprovalRequest
from apps.approvals.rules import ChangeTarget, Situation
from apps.deployments.models import Environment, RunPurpose
from apps.deployments.production import Reach
from apps.incidents.duplicates import get_survivor
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.planning.assessment import RunAssessment, can_lose_data
from apps.rollbacks.planning.effects import get_traits
from apps.rollbacks.planning.new_verdicts import REPROPOSAL_ADVICE, describe_new_verdict
from apps.rollbacks.planning.plan_types import PlanDocument, load_plan
from apps.rollbacks.planning.production_reach import get_changing_connection_ids
from apps.rollbacks.planning.release_gate import get_freeze_refusal

# Break-glass covers only these purposes, so a new one needs approval until it is listed here.
ROLLBACK_PURPOSES = frozenset({RunPurpose.ROLL_BACK, RunPurpose.UNDO})
FIX_PURPOSES = frozenset({RunPurpose.DEPLOY_FIX, RunPurpose.RESTORE_FLAGS})  # also need the rule's fix option


def loses_data(plan: PlanDocument, position: int = 1) -> bool:
    return can_lose_data(plan["steps"], plan["losses"], plan.get("schema_risk", ""), position)


def describe_changes(
    environment: Environment,
    purpose: RunPurpose,
    *,
    targets: tuple[ChangeTarget, ...],
    ships_new_release: bool,
    loses_data: bool,
) -> EmergencyAction:
    """Describe a predicted, planned or started run by what it reaches, ships and loses."""
    is_covered = purpose in ROLLBACK_PURPOSES | FIX_PURPOSES
    return EmergencyAction(
        environment,
        deploys_fix=ships_new_release or purpose in FIX_PURPOSES,
        loses_data=loses_data,
        refusal="" if is_covered else "Break-glass does not cover this kind of run, so another user must approve.",
        reach=Reach(environment, targets),
    )


def describe_assessment(assessment: RunAssessment) -> EmergencyAction:
    """Describe the start of a predicted or planned run by its requester."""
    proposal_input = assessment.proposal_input
    action = describe_changes(
        proposal_input.environment,
        proposal_input.purpose,
        targets=assessment.targets,
        ships_new_release=assessment.ships_new_release,
        loses_data=assessment.loses_data,
    )
    if assessment.ships_new_release and not action.refusal:
        action = replace(action, refusal=get_freeze_refusal(proposal_input.environment, proposal_input.requester))
    return replace(action, incident_id=proposal_input.incident.pk)


def describe_run(rollback: Rollback, person: Person, position: int = 1) -> EmergencyAction:
    """Describe continuing the run from `position`. A gate or a backup protects later steps, so those count too.

    The targets are those of the whole plan, because a later decision can keep or undo what earlier steps changed.
    """
    situation = rollback.approval_request.rule.get("decided_by", {}).get("situation", {})
    ships_new_release = situation.get("ships_new_release", rollback.purpose.deploys_fix)  # older requests lack the key
    plan = load_plan(rollback)
    has_yet_to_deploy = any(get_traits(step).may_deploy for step in plan["steps"] if step["position"] >= position)
    if "targets" in situation:
        targets = Situation.from_json(situation).targets
    else:  # older requests
        targets = tuple(ChangeTarget(role, pk) for role, pk in get_changing_connection_ids(plan["steps"]).items())
    action = describe_changes(
        rollback.environment,
        rollback.purpose,
        targets=targets,
        ships_new_release=ships_new_release,
        loses_data=loses_data(plan, position),
    )
    if ships_new_release and has_yet_to_deploy and not action.refusal:
        action = replace(action, refusal=get_freeze_refusal(rollback.environment, person))
    return replace(action, incident_id=rollback.incident_id)


def describe_start(approval_request: ApprovalRequest, person: Person) -> EmergencyAction:
    runs = Rollback.objects.select_related("plan", "environment", "approval_request", "incident__merged_into")
    rollback = runs.get(approval_request=approval_request)
    action = describe_run(rollback, person)
    incident = get_survivor(rollback.incident)
    # The fix may follow the resolution. A rollback or an undo could not start then even with approval.
    if rollback.purpose.is_backward and incident.resolved_at:
        refusal = "This run's incident is resolved. Reopen it to start the run with break-glass."
        return replace(action, refusal=refusal, incident_to_reopen=incident)
    if verdict := describe_new_verdict(rollback):
        return replace(action, refusal=f"{verdict} {REPROPOSAL_ADVICE}")
    if rollback.is_stale_in(rollback.environment):
        return replace(action, refusal="The environment has changed. Break-glass needs an updated or a new plan.")
    return replace(action, earlier_requests=Q(pk__in=_get_similar_runs(rollback).values("approval_request")))


def describe_step_request(approval_request: ApprovalRequest, person: Person) -> EmergencyAction:
    steps = Step.objects.select_related("rollback__plan", "rollback__environment", "rollback__approval_request")
    step = steps.get(pk=approval_request.subject_id)
    similar_steps = Step.objects.filter(rollback__in=_get_similar_runs(step.rollback), name=step.name)
    action = describe_run(step.rollback, person, step.position)
    return replace(action, earlier_requests=Q(pk__in=similar_steps.values("approval_request")))


def _get_similar_runs(run: Rollback) -> QuerySet[Rollback]:
    """Return the runs with the same purpose in the incident and, so that a new one hides nothing, the same change."""
    in_incident = Q(incident=run.incident_id) | Q(incident__merged_into=run.incident_id)
    is_same_change = Q(target=run.target_id, previous=run.previous_id)
    if run.target_id == run.previous_id:  # it keeps the release, so only its playbook says what it changes
        is_same_change &= Q(revision=run.revision_id)
    return Rollback.objects.with_purpose(run.purpose).filter(
        in_incident | is_same_change, environment=run.environment_id
    )
