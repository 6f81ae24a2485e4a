"""Determines who must approve a run or a step, and withdraws requests that an incident's reassessment outdates."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from django.db.models import QuerySet

from apps.accounts.models import Person
from apps.accounts.permission_codes import APPROVE, OPERATE, PROPOSE
from apps.accounts.permissions import list_roles_with_permission
from apps.approvals.models import ApprovalRequest, ApprovalState
from apps.approvals.outdated_requests import get_effective_terms
from apps.approvals.requests import (
    StaleRequestError,
    explain_requester_duplicates,
    list_approval_blockers,
    void_request,
)
from apps.approvals.rules import (
    INCIDENT_IMPACTS,
    ApprovalRequirement,
    ApprovalTerms,
    Assessment,
    ChangeTarget,
    PolicyDecision,
    Situation,
    SubjectPolicy,
    evaluate_situation,
    exclude_own_permission_groups,
    expand_slots,
    explain_missing_self_approval,
    satisfies,
)
from apps.core.compiled_queries import compiled_query
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import load_compiled_rows, process_each
from apps.deployments.models import Environment
from apps.playbooks.definition import (
    build_playbook_rule,
    get_step_impacts,
)
from apps.playbooks.library import get_definition
from apps.rollbacks.models import Finding, Rollback
from apps.rollbacks.planning.formatting import list_step_losses
from apps.rollbacks.planning.incident_assessments import list_assessments
from apps.rollbacks.planning.plan_types import PlanDocument, StepSpec, load_plan
from apps.rollbacks.planning.production_reach import get_changing_connection_ids
from apps.rollbacks.planning.release_gate import describe_new_gate_block
from apps.rollbacks.planning.reviewed_steps import has_new_gate
from apps.rollbacks.planning.situations import RunContext, add_playbook_approvers
from apps.rollbacks.states import RollbackState, StepKind
from apps.timeline.audit_log import SYSTEM

DUE_MINUTES = 5


TWO_OPERATORS_RULE_NAME = "Two-operator approval"


class DefaultRule(NamedTuple):
    """The rule that applies unless the organisation has one, and the permission that a voter then needs."""

    policy: SubjectPolicy | None = None
    permission_code: str = APPROVE


NO_DEFAULT_RULE = DefaultRule()


def evaluate_for_run(
    rollback: Rollback,
    kind: str,
    default_rule: DefaultRule = NO_DEFAULT_RULE,
    position: int | None = None,
    requester: Person | None = None,
) -> PolicyDecision:
    """Return who must approve a request of `kind` about the run, or about its step at `position`.

    A request about a step uses that step's impacts; one about the run uses the whole plan's. Call `lock_rules_shared`
    first if the result will be stored.
    """
    plan = load_plan(rollback)
    definition = get_definition(rollback.revision)
    assessments = _list_run_assessments(rollback, plan)
    targets = tuple(ChangeTarget(*link) for link in sorted(get_changing_connection_ids(plan["steps"]).items()))
    context = RunContext(rollback.incident, rollback.environment, definition, assessments, targets)
    situation = context.build_situation(
        kind,
        _get_plan_impacts(plan, position),
        in_production="production" in plan,
        required_permission=default_rule.permission_code,
    )
    if requester:  # an operator may be unable to propose, and is then not exempt as a team of one
        situation = replace(situation, requester_id=str(requester.pk))
    return evaluate_situation(rollback.organisation_id, situation, default_rule.policy)


def _list_run_assessments(rollback: Rollback, plan: PlanDocument) -> tuple[Assessment, ...]:
    return list_assessments(
        rollback.incident, rollback.environment, rollback.requester_id, reaches_production="production" in plan
    )


def get_second_operator_rule(rollback: Rollback) -> DefaultRule:
    """Return the minimum rule: one more operator must approve."""
    requirement: ApprovalRequirement = {"any_of": list_operator_roles(rollback), "needed": 1}
    return DefaultRule(SubjectPolicy(TWO_OPERATORS_RULE_NAME, requirement, DUE_MINUTES, floor=True), OPERATE)


def get_start_rule(rollback: Rollback) -> DefaultRule:
    """Return the default rule for changing an approved plan: the start's approvers, or at least a second operator."""
    rule = rollback.approval_request.rule
    start_needed_approval = rule.get("all_of") or rule.get("any_of")
    if not start_needed_approval:
        return get_second_operator_rule(rollback)
    requirement = ApprovalRequirement()
    for name in ("all_of", "any_of", "needed", "also"):
        if rule.get(name):
            requirement[name] = rule[name]
    policy = SubjectPolicy(rule.get("name", "Start approval rule"), requirement, DUE_MINUTES)
    return DefaultRule(policy, rollback.approval_request.required_permission)


def list_operator_roles(rollback: Rollback) -> list[str]:
    """Return the slugs of the roles that may make decisions about steps in the run's scope."""
    return sorted(role.slug for role in list_roles_with_permission(rollback.organisation_id, OPERATE, rollback))


def _get_plan_impacts(plan: PlanDocument, position: int | None) -> frozenset[str]:
    """Return the impacts of the step at `position`, or of the whole plan if it is None."""
    if position is None:
        return get_step_impacts(plan["steps"], plan["losses"])
    steps = [step for step in plan["steps"] if step["position"] == position]
    losses = [loss for step in steps for loss in list_step_losses(step)]
    return get_step_impacts(steps, losses)


STEP_KIND, GATE_KIND = "rollback.step", "hotfix.gate"  # a gate is a step that only needs approval


STEP_APPROVAL_KINDS = (STEP_KIND, GATE_KIND)


def get_approval_kind(step_kind: str) -> str:
    return GATE_KIND if step_kind == StepKind.GATE else STEP_KIND


def build_unsaved_request(environment: Environment, requester: Person, permission_code: str) -> ApprovalRequest:
    """Return an approval request in the environment's scope, to find out who could vote on it."""
    return ApprovalRequest(
        organisation_id=environment.organisation_id,
        requester=requester,
        environment=environment,
        service_id=environment.service_id,
        required_permission=permission_code,
    )


def build_requests_for_terms(
    environment: Environment, requester: Person, terms: Sequence[ApprovalTerms]
) -> list[ApprovalRequest]:
    """Return an unsaved approval request under each of `terms`."""
    approval_requests = [build_unsaved_request(environment, requester, rule.get("right", APPROVE)) for rule in terms]
    for approval_request, rule in zip(approval_requests, terms, strict=True):
        approval_request.rule = rule
    return approval_requests


def get_step_terms(steps: Sequence[StepSpec]) -> dict[str, ApprovalTerms]:
    """Return the terms of the planned steps that need approval, by the step's label."""
    return {f"Step {spec['position']} ({spec['name']})": spec["approvals"] for spec in steps if spec.get("approvals")}


class ApprovalBlockers(NamedTuple):
    """Why the start could never be approved, and why a step could not. Each is "" if it can be."""

    start: str
    step: str


def get_approval_blockers(
    environment: Environment, requester: Person, policy_decision: PolicyDecision, steps: Sequence[StepSpec]
) -> ApprovalBlockers:
    """Return why the start, and the first such step, could never get enough approvals. Each is "" if it could."""
    step_terms = get_step_terms(steps)
    unsaved = build_requests_for_terms(environment, requester, [policy_decision.as_plan(), *step_terms.values()])
    start_blocker, *step_reasons = list_approval_blockers(unsaved, PROPOSE, "propose")
    step_blockers = (f"{label}: {reason}" for label, reason in zip(step_terms, step_reasons, strict=True) if reason)
    return ApprovalBlockers(start_blocker, step=next(step_blockers, ""))


def explain_break_glass_need(
    environment: Environment, requester: Person, policy_decision: PolicyDecision, steps: Sequence[StepSpec]
) -> str:
    """Return why too few users can approve a plan, if the cause is not evident from its approvers, or ""."""
    terms = [policy_decision.as_plan(), *get_step_terms(steps).values()]
    notes = map(explain_requester_duplicates, build_requests_for_terms(environment, requester, terms))
    return next(filter(None, notes), "") or explain_missing_self_approval(environment)


def build_approval_warning(policy_decision: PolicyDecision, start_blocker: str) -> Finding | None:
    """Return the plan's warning if no one can approve its start, or if it needs approval only until a review."""
    if not policy_decision.awaits_review:
        return (
            Finding(level="warning", text=f"No one can approve this plan. {start_blocker}") if start_blocker else None
        )
    if start_blocker:
        text = (
            "No one can approve this plan while configuration changes await review. Have them reviewed and update the "
            f"plan, or have a colleague propose the rollback. {start_blocker}"
        )
    elif expand_slots(policy_decision.reviewed_approvers):
        return None
    else:
        text = (
            "This plan needs approval only because of configuration changes that await review. No waiver covers them."
        )
    return Finding(level="warning", text=text, code="awaits_review")


def get_outdated_reason(rollback: Rollback) -> str:
    """Explain that an incident or the deploy gate has changed what the start needs, or return ""."""
    if gate_block := describe_new_gate_block(rollback):
        return gate_block
    stored_rule = rollback.approval_request.rule
    if "decided_by" not in stored_rule:  # without these inputs, the rules cannot be evaluated again
        return ""
    incident = rollback.incident
    definition = get_definition(rollback.revision)
    stored = Situation.from_json(stored_rule["decided_by"]["situation"])
    situation = replace(
        stored,
        severity=incident.approval_severity,
        impacts=incident.impacts | (stored.impacts - INCIDENT_IMPACTS),
        assessments=add_playbook_approvers(_list_run_assessments(rollback, load_plan(rollback)), definition),
    )
    if situation == stored:
        return ""

    default_rule = build_playbook_rule(definition, rollback.revision.number, situation.severity)
    decision = evaluate_situation(rollback.organisation_id, situation, default_rule)
    is_reassessed = (situation.severity, situation.impacts) != (stored.severity, stored.impacts)
    if is_reassessed and not situation.assessments:
        is_current = get_effective_terms(decision.as_plan()) == get_effective_terms(stored_rule)
    else:  # other incidents come and go, so keep the votes as long as they include every required approver
        has_permission = decision.required_permission == stored_rule["right"] and satisfies(
            exclude_own_permission_groups(stored_rule), exclude_own_permission_groups(decision.required_approvers)
        )
        is_current = has_permission and satisfies(stored_rule, decision.required_approvers)
    if is_current and not has_new_gate(definition, situation, stored):
        return ""
    if not is_reassessed:
        return "Another incident in this environment has changed the required approvers"
    change_text = "was reassessed" if stored.severity == situation.severity else f"is now {situation.severity}"
    return f"{incident.reference} {change_text}, so the required approvers have changed"


def require_current_policy(rollback: Rollback) -> None:
    """Reject the vote as stale if a new or reassessed incident has changed the required approvers."""
    if reason := get_outdated_reason(rollback):
        raise StaleRequestError(
            f"{reason}. Your approval was not recorded. Update the plan and approve again.",
            plan_hash=rollback.plan_hash,
        )


def get_awaiting_approval() -> QuerySet[Rollback]:
    return Rollback.objects.filter(state=RollbackState.AWAITING_APPROVAL, approval_request__state=ApprovalState.OPEN)


@compiled_query
def _fetch_awaiting_with_related() -> QuerySet[Rollback]:
    return get_awaiting_approval().select_related("plan", "incident", "environment", "revision", "approval_request")


@periodic_task("withdraw outdated approval requests", interval_seconds=3, due=[get_awaiting_approval])
def withdraw_outdated() -> int:
    """Withdraw open approval requests outdated by another release or an incident's reassessment. Return the count.

    No one is asked to vote on them any more. Their runs still await approval, so that the plan can be updated.
    """
    return sum(process_each(load_compiled_rows(_fetch_awaiting_with_related), _withdraw_if_outdated))


def _withdraw_if_outdated(rollback: Rollback) -> bool:
    is_stale = rollback.is_stale_in(rollback.environment)
    reason = "the environment's release has changed" if is_stale else get_outdated_reason(rollback)
    if reason:
        void_request(rollback.approval_request, by=SYSTEM, reason=f"{reason}; update the plan")
    return bool(reason)
