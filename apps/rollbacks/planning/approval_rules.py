"""Determines who must approve a run or a step, and withdraws requests that an incident's reassessment outdates."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple
from uuid import UUID

from django.db.models import QuerySet

from apps.accounts.models import Person
from apps.accounts.permission_codes import APPROVE, OPERATE, PROPOSE
from apps.accounts.permissions import list_roles_with_permission
from apps.approvals.models import ApprovalRequest, ApprovalState
from apps.approvals.outdated_requests import get_effective_terms
from apps.approvals.requests import StaleRequestError, list_approval_blockers, void_request
from apps.approvals.rules import (
    DATA_LOSS,
    DESTRUCTIVE,
    INCIDENT_IMPACTS,
    START_KIND,
    ApprovalRequirement,
    ApprovalTerms,
    Assessment,
    PolicyDecision,
    Situation,
    SubjectPolicy,
    evaluate_situation,
    evaluate_situations,
    expand_slots,
    list_rule_versions,
    satisfies,
)
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.deployments.models import Environment
from apps.deployments.production import list_reached_environments
from apps.incidents.models import Incident
from apps.playbooks.definition import (
    Definition,
    GateStep,
    Step,
    build_playbook_rule,
    build_rule,
    get_installed_catalogue,
    get_playbook_impacts,
    get_step_impacts,
)
from apps.playbooks.library import get_definition
from apps.rollbacks.models import Finding, Rollback
from apps.rollbacks.planning.applicable_steps import (
    RevertedChanges,
    build_condition_facts,
    filter_steps,
    get_reverted_changes,
)
from apps.rollbacks.planning.formatting import is_irreversible, list_step_losses
from apps.rollbacks.planning.incident_assessments import list_assessments
from apps.rollbacks.planning.plan_types import PlanDocument, StepSpec, load_plan
from apps.rollbacks.planning.production_reach import (
    get_production_roles,
    has_changing_step,
    predict_targets,
    would_change,
)
from apps.rollbacks.planning.release_gate import describe_new_gate_block
from apps.rollbacks.planning.reviewed_steps import PlanComparison, PlanVersion, get_names, has_new_gate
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


class StartCandidate(NamedTuple):
    """A playbook revision that could be proposed with these inputs."""

    definition: Definition
    revision: int
    inputs: Mapping[str, object]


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
    context = RunContext(rollback.incident, rollback.environment, definition, _list_run_assessments(rollback, plan))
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


def predict_start_policy(
    incident: Incident,
    definition: Definition,
    revision: int,
    inputs: Mapping[str, object],
    reverted: RevertedChanges | None = None,
    requester_id: UUID | None = None,
) -> PolicyDecision:
    """Predict who must approve the start, before planning and without calling providers.

    `reverted` holds the changes being reverted, once the target is known.
    """
    return predict_start_policies(incident, [StartCandidate(definition, revision, inputs)], reverted, requester_id)[0]


def predict_start_policies(
    incident: Incident,
    candidates: Sequence[StartCandidate],
    reverted: RevertedChanges | None = None,
    requester_id: UUID | None = None,
) -> list[PolicyDecision]:
    """Predict who would have to approve starting each candidate playbook for the incident.

    `reverted` holds the release changes that would be undone. It defaults to the current release's. The requester
    defaults to the user who declared the incident.
    """
    environment = incident.environment
    reverted = reverted or get_reverted_changes(environment.rollback_source())
    production_roles = get_production_roles(environment)
    catalogue = get_installed_catalogue()
    assessments = list_assessments(
        incident, environment, requester_id or incident.declared_by_id, reaches_production=bool(production_roles)
    )
    reached = list_reached_environments(environment)
    comparison = PlanComparison(environment, lambda: assessments)
    values = {
        **get_names(environment),
        "incident.severity": incident.severity,
        "incident.affected": environment.service.name,
    }
    cases = []
    for candidate in candidates:
        facts = build_condition_facts(incident, environment.rollback_source(), candidate.inputs, reverted=reverted)
        definition = filter_steps(candidate.definition, facts)
        release_losses = reverted.losses if definition.kind == "rollback" else ()  # a roll-forward reverts nothing
        in_production = would_change(definition, catalogue, roles=production_roles)
        playbook_impacts = get_playbook_impacts(definition, catalogue)
        release_impacts = get_step_impacts([], release_losses)  # no steps, so only the impact of the data loss
        cause = comparison.find_difference(PlanVersion(candidate.definition, facts, values))
        situation = RunContext(incident, environment, definition, assessments, difference_cause=cause).build_situation(
            START_KIND,
            playbook_impacts | release_impacts,
            in_production=in_production,
            targets=predict_targets(definition, catalogue, reached),
        )
        playbook_rule = build_playbook_rule(definition, candidate.revision, incident.approval_severity)
        cases.append((situation, playbook_rule))
    return evaluate_situations(incident.organisation_id, cases)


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


def assign_step_approvers(context: RunContext, steps: Sequence[StepSpec], production_roles: frozenset[str]) -> None:
    """Add the approvals that the playbook or the organisation's rules require to each planned step.

    `production_roles` are the connection roles, such as "database", that act on production.
    """
    organisation_id = context.environment.organisation_id
    step_rule_ids = _get_step_rule_ids(context.environment)
    for step, spec in zip(context.definition.steps, steps, strict=True):
        playbook_names_approvers = step.approvals is not None
        may_match_step_rule = bool(step_rule_ids) and is_irreversible(spec)  # the rules cover only irreversible steps
        if not playbook_names_approvers and not may_match_step_rule:
            continue
        situation = context.build_situation(
            get_approval_kind(spec["kind"]),
            get_step_impacts([spec], list_step_losses(spec)),
            in_production=has_changing_step([spec], production_roles),
        )
        policy_decision = evaluate_situation(organisation_id, situation, _get_step_rule(step, spec["position"]))
        if playbook_names_approvers or _matches_step_rule(policy_decision, step_rule_ids):
            spec["approvals"] = policy_decision.as_plan()


def predict_step_policies(incident: Incident, definition: Definition) -> dict[int, PolicyDecision]:
    """Predict the step approvals that the playbook or the organisation's rules will require, keyed by position."""
    environment = incident.environment
    step_rule_ids = _get_step_rule_ids(environment)
    production_roles = get_production_roles(environment)  # the connection roles that act on production
    catalogue = get_installed_catalogue()
    policy_decisions = {}
    for position, step in enumerate(definition.steps, start=1):
        # The helpers below assess whole playbooks, so wrap the step in one, without the playbook-level data losses.
        single_step = replace(definition, steps=(step,), data_loss=())
        impacts = get_playbook_impacts(single_step, catalogue)
        is_step_irreversible = DESTRUCTIVE in impacts or DATA_LOSS in impacts
        playbook_names_approvers = step.approvals is not None
        may_match_step_rule = bool(step_rule_ids) and is_step_irreversible  # the rules cover only irreversible steps
        if not playbook_names_approvers and not may_match_step_rule:
            continue
        in_production = would_change(single_step, catalogue, roles=production_roles)
        assessments = list_assessments(incident, environment, incident.declared_by_id, reaches_production=in_production)
        situation = RunContext(incident, environment, definition, assessments).build_situation(
            GATE_KIND if isinstance(step, GateStep) else STEP_KIND, impacts, in_production=in_production
        )
        policy_decision = evaluate_situation(environment.organisation_id, situation, _get_step_rule(step, position))
        if playbook_names_approvers or _matches_step_rule(policy_decision, step_rule_ids):
            policy_decisions[position] = policy_decision
    return policy_decisions


def _get_step_rule_ids(environment: Environment) -> set[str]:
    return {str(rule.pk) for rule in list_rule_versions(environment.organisation_id) if STEP_KIND in rule.kinds}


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


def _get_step_rule(step: Step, position: int) -> SubjectPolicy | None:
    return build_rule(step.approvals, f"step {position} of the playbook") if step.approvals else None


def _matches_step_rule(policy_decision: PolicyDecision, step_rule_ids: set[str]) -> bool:
    """Return True if the step needs approval and a step-specific rule matched.

    General rules do not count, because the approval to start the run has already satisfied them.
    """
    if policy_decision.needs_no_approval:
        return False
    return any(rule.rule_id in step_rule_ids for rule in policy_decision.considered)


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
        has_permission = decision.required_permission == stored_rule["right"]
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


@periodic_task("withdraw outdated approval requests", interval_seconds=3, due=[get_awaiting_approval])
def withdraw_outdated() -> int:
    """Withdraw open approval requests outdated by another release or an incident's reassessment. Return the count.

    No one is asked to vote on them any more. Their runs still await approval, so that the plan can be updated.
    """
    rollbacks = get_awaiting_approval().select_related(
        "plan", "incident", "environment", "revision", "approval_request"
    )
    return sum(process_each(rollbacks, _withdraw_if_outdated))


def _withdraw_if_outdated(rollback: Rollback) -> bool:
    is_stale = rollback.is_stale_in(rollback.environment)
    reason = "the environment's release has changed" if is_stale else get_outdated_reason(rollback)
    if reason:
        void_request(rollback.approval_request, by=SYSTEM, reason=f"{reason}; update the plan")
    return bool(reason)
