"""Checks that someone could propose the default rollback, and that enough reachable people could approve it."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import chain
from uuid import UUID

from django.db.models import Q
from django.urls import reverse

from apps.accounts.models import Person, Token
from apps.accounts.permission_codes import PROPOSE
from apps.approvals.models import ApprovalRequest
from apps.approvals.permissions import get_role_names
from apps.approvals.requests import (
    find_blocked_requesters,
    get_unsatisfiable_reason,
    list_eligible_ids,
    list_unreviewed_approvers,
)
from apps.approvals.rules import (
    SEVERITIES,
    PolicyDecision,
    describe_requirement,
    expand_slots,
    explain_self_approval_cooldown,
    get_participants,
    get_people_with_login,
)
from apps.approvals.voters import find_unfillable_slots, get_eligible_assignments
from apps.communications.approvals import find_unreachable_approvers
from apps.incidents.models import Incident
from apps.readiness.context import CheckContext
from apps.readiness.results import CheckName, CheckResult, Fix, ReadinessState
from apps.rollbacks.advice import build_unsaved_incident
from apps.rollbacks.planning import (
    ApprovalTerms,
    build_unsaved_request,
    get_reverted_changes,
    predict_start_policy,
    predict_step_policies,
)
from apps.web import rest_api
from rollback_portal.text import join_names

MAX_LISTED_NAMES = 3


@dataclass(frozen=True)
class Requirement:
    """The approvals that the start or one step needs, and the people who could give each of them."""

    approval_request: ApprovalRequest
    slot_roles: Sequence[Sequence[str]]
    eligible_ids: Sequence[Sequence[UUID]]
    position: int | None

    def find_blocked(self, requester_ids: Collection[UUID], voter_ids: Collection[UUID] | None = None) -> set[UUID]:
        """Return the requesters whose proposal would leave too few people to give these approvals.

        If `voter_ids` is given, only those people count as approvers.
        """
        eligible_ids = []
        for slot_ids in self.eligible_ids:  # one list of people per required vote
            counted_ids = [person_id for person_id in slot_ids if voter_ids is None or person_id in voter_ids]
            eligible_ids.append(counted_ids)
        return find_blocked_requesters(self.approval_request, eligible_ids, requester_ids)

    def explain_gap(self) -> str:
        reason = get_unsatisfiable_reason(self.approval_request, self.slot_roles)
        reason = reason or "Everyone who can propose it is needed to approve it, and cannot approve their own proposal."
        return f"Step {self.position}: {reason}" if self.position else reason


def run(context: CheckContext) -> Iterator[CheckResult]:
    """Check that the default rollback could be proposed and approved. Yield its worst problem, or a ready result.

    People cannot approve their own proposal, so at least one possible proposer must leave enough other approvers.
    """
    if context.definition is None:  # the environment has no default playbook
        return
    proposer_ids = _get_proposer_ids(context)
    if not proposer_ids:
        message = "No one has permission to propose a rollback here."
        fix = Fix("Give someone a role that can propose rollbacks.", reverse("people:people"))
        yield CheckResult(
            CheckName.APPROVERS, ReadinessState.NOT_READY, message, _get_cause(context, "no_proposer"), fix
        )
        return

    # Approvals can be required both to start the rollback and for individual steps.
    start_policy = _get_start_policy(context)
    step_requirements = [
        _load_requirement(context, terms, position) for position, terms in _get_step_terms(context).items()
    ]
    start_terms = start_policy.as_plan()
    start_requirement = _load_requirement(context, start_terms)
    requirements = [*step_requirements, start_requirement]
    policies = _predict_by_severity(context, start_policy)
    # Each check returns a problem or None. The most serious comes first.
    yield (
        _check_eligibility(context, start_policy, requirements, proposer_ids)
        or _check_sign_in(context, requirements, proposer_ids)
        or _check_other_severities(context, policies, proposer_ids)
        or _check_unreviewed_changes(context, policies)
        or _check_notifications(context, requirements)
        or _build_ready_result(context, start_policy, requirements, proposer_ids)
    )


def _get_proposer_ids(context: CheckContext) -> set[UUID]:
    """Return who may propose a rollback here, by listing the eligible voters of an unsaved PROPOSE request."""
    request = build_unsaved_request(context.environment, context.requester, PROPOSE)
    return set(get_eligible_assignments(request).values_list("person_id", flat=True))


def _get_start_policy(context: CheckContext) -> PolicyDecision:
    if context.plan and context.plan.draft:
        return context.plan.draft.policy_decision
    return _predict_start_policy(context, context.incident)


def _predict_start_policy(context: CheckContext, incident: Incident) -> PolicyDecision:
    """Predict which approvals starting the default playbook would need in this incident."""
    assert context.definition is not None
    assert context.revision is not None
    inputs = context.plan.inputs if context.plan else {}
    deployment_to_roll_back = context.environment.rollback_source(context.target)
    reverted = get_reverted_changes(deployment_to_roll_back, context.target)
    return predict_start_policy(incident, context.definition, context.revision.number, inputs, reverted)


def _predict_by_severity(context: CheckContext, start_policy: PolicyDecision) -> dict[str, PolicyDecision]:
    """Return the start's policy at each severity, beginning with `start_policy` at the checked one."""
    policies = {context.incident.severity: start_policy}
    for severity in SEVERITIES:
        if severity not in policies:
            incident = build_unsaved_incident(
                context.environment, by=context.requester, now=context.now, severity=severity
            )
            policies[severity] = _predict_start_policy(context, incident)
    return policies


def _get_step_terms(context: CheckContext) -> dict[int, ApprovalTerms]:
    """Return the required approvals by step position, from the dry run's draft plan or else from the rules."""
    if context.plan is None:
        return {}
    if draft := context.plan.draft:
        return {spec["position"]: spec["approvals"] for spec in draft.steps if "approvals" in spec}
    policies = predict_step_policies(context.incident, context.plan.definition)
    return {position: policy.as_plan() for position, policy in policies.items()}


def _load_requirement(context: CheckContext, terms: ApprovalTerms, position: int | None = None) -> Requirement:
    """Look up who could approve the rollback step at `position`, or the rollback's start if `position` is None."""
    permission = terms["right"]  # legacy key for the permission that approvers need
    # The eligibility queries take an approval request, so build one without saving it.
    request = build_unsaved_request(context.environment, context.requester, permission)
    request.incident = context.incident
    slot_roles = expand_slots(terms)  # for each required vote, the roles that may cast it
    eligible_ids = list_eligible_ids(request, slot_roles) if slot_roles else []
    return Requirement(request, slot_roles, eligible_ids, position)


def _find_unmet(
    requirements: Sequence[Requirement], proposer_ids: set[UUID], voter_ids: Collection[UUID] | None = None
) -> Requirement | None:
    """Return the first approval requirement that cannot be met whoever proposes, or None if all can be met.

    People cannot approve their own proposal, so each requirement rules out the proposers that it needs as approvers. If
    `voter_ids` is given, only those people count as approvers.
    """
    viable_proposer_ids = proposer_ids
    for requirement in requirements:
        blocked_proposer_ids = requirement.find_blocked(viable_proposer_ids, voter_ids)
        viable_proposer_ids = viable_proposer_ids - blocked_proposer_ids
        if not viable_proposer_ids:
            return requirement
    return None


def _check_eligibility(
    context: CheckContext, start_policy: PolicyDecision, requirements: Sequence[Requirement], proposer_ids: set[UUID]
) -> CheckResult | None:
    """Return a problem if no proposer could get all the required approvals, otherwise None."""
    unmet = _find_unmet(requirements, proposer_ids)
    if unmet is None:
        return None
    organisation = context.environment.organisation
    is_start_approval = unmet.position is None  # otherwise it is the approval of the step at that position
    if organisation.break_glass_allowed and is_start_approval:  # the emergency override covers only the start
        state = ReadinessState.AT_RISK
        summary = "A rollback could start only with break-glass."
    else:
        state = ReadinessState.NOT_READY
        summary = "No one could approve a rollback."

    if problem := _check_blocked_by_review(context, start_policy, unmet, proposer_ids, state, summary):
        return problem
    is_team_of_one = get_participants(organisation.pk).count() == 1
    if is_team_of_one:
        cooldown_notice = explain_self_approval_cooldown(organisation.pk)
        advice = cooldown_notice or "Add a second approver or, if you work alone, enable self-approval."
        fix = Fix(advice, reverse("rules:rules"))
    else:
        fix = _build_roles_fix(context, context.incident.severity)
    return CheckResult(
        CheckName.APPROVERS, state, f"{summary} {unmet.explain_gap()}", _get_cause(context, "no_approver"), fix
    )


def _check_sign_in(
    context: CheckContext, requirements: Sequence[Requirement], proposer_ids: set[UUID]
) -> CheckResult | None:
    """Return a problem if proposing and approving the rollback needs users who were invited but cannot sign in yet."""
    joined_voter_ids = _get_ids_with_access(context, rest_api.APPROVE)
    joined_proposer_ids = proposer_ids & _get_ids_with_access(context, rest_api.WRITE)
    if _find_unmet(requirements, joined_proposer_ids, joined_voter_ids) is None:
        return None

    eligible_voter_ids: set[UUID] = set()
    for requirement in requirements:
        for candidate_ids in requirement.eligible_ids:  # one list of people per required vote
            eligible_voter_ids.update(candidate_ids)
    invited_voter_ids = eligible_voter_ids - joined_voter_ids
    invited_proposer_ids = proposer_ids - joined_proposer_ids
    invited_names = _format_names(invited_voter_ids | invited_proposer_ids)
    message = f"Too few users can sign in to propose and approve it. Not joined yet: {invited_names}."
    fix = Fix("Send their invitations again, or give the role to someone else.", reverse("people:people"))
    return CheckResult(
        CheckName.APPROVERS, ReadinessState.AT_RISK, message, _get_cause(context, "approver_invited"), fix
    )


def _get_ids_with_access(context: CheckContext, scope: str) -> set[UUID]:
    """Return the people who can sign in, or have an API token with this scope."""
    organisation_id = context.environment.organisation_id
    is_unexpired = Q(expires_at=None) | Q(expires_at__gt=context.now)
    tokens = Token.objects.filter(
        is_unexpired, organisation_id=organisation_id, revoked_at=None, scopes__contains=[scope]
    )
    return {
        *get_people_with_login(organisation_id).values_list("pk", flat=True),
        *tokens.values_list("person_id", flat=True),
    }


def _check_other_severities(
    context: CheckContext, policies: Mapping[str, PolicyDecision], proposer_ids: set[UUID]
) -> CheckResult | None:
    """Return a problem if no one could approve a rollback at some other incident severity.

    Approval rules can require different approvers for each severity. Each distinct requirement is checked once.
    """
    checked_approvers = [policies[context.incident.severity].required_approvers]
    for severity, policy in policies.items():
        if policy.required_approvers in checked_approvers:
            continue
        checked_approvers.append(policy.required_approvers)
        if unmet := _find_unmet([_load_requirement(context, policy.as_plan())], proposer_ids):
            state, summary = ReadinessState.AT_RISK, f"No one could approve a rollback in a {severity} incident."
            if problem := _check_blocked_by_review(context, policy, unmet, proposer_ids, state, summary):
                return problem
            message, fix = f"{summary} {unmet.explain_gap()}", _build_roles_fix(context, severity)
            return CheckResult(CheckName.APPROVERS, state, message, _get_cause(context, "no_approver"), fix)
    return None


def _check_blocked_by_review(
    context: CheckContext,
    policy: PolicyDecision,
    unmet: Requirement,
    proposer_ids: set[UUID],
    state: ReadinessState,
    summary: str,
) -> CheckResult | None:
    """Return a problem if the requirement is unmet because of unreviewed changes or an approver's unreviewed role."""
    is_start_affected = policy.awaits_review and unmet.position is None
    if is_start_affected and not _find_unmet([_load_reviewed_requirement(context, policy)], proposer_ids):
        return _build_review_result(context, state, f"{summary} The only cause is changes that await review.")
    for index in find_unfillable_slots(unmet.eligible_ids) or range(len(unmet.slot_roles)):
        if names := list_unreviewed_approvers(unmet.approval_request, unmet.slot_roles[index]):
            people = join_names(names, "and", limit=MAX_LISTED_NAMES)
            return _build_review_result(
                context, state, f"{summary} {people} cannot approve until their role is reviewed."
            )
    return None


def _check_unreviewed_changes(context: CheckContext, policies: Mapping[str, PolicyDecision]) -> CheckResult | None:
    """Return a problem if unreviewed changes require an additional approval, or rule out someone who could approve."""
    for severity, policy in sorted(policies.items()):
        if not policy.awaits_review:
            continue
        current = _load_requirement(context, policy.as_plan()).eligible_ids
        reviewed = _load_reviewed_requirement(context, policy).eligible_ids
        if len(current) > len(reviewed) or set(chain(*reviewed)) - set(chain(*current)):
            need = "different approvers" if reviewed else "an approval that it otherwise would not"
            message = f"Because of changes that await review, a rollback in a {severity} incident needs {need}."
            return _build_review_result(context, ReadinessState.AT_RISK, message)
    return None


def _load_reviewed_requirement(context: CheckContext, policy: PolicyDecision) -> Requirement:
    return _load_requirement(context, replace(policy, required_approvers=policy.reviewed_approvers).as_plan())


def _build_review_result(context: CheckContext, state: ReadinessState, message: str) -> CheckResult:
    fix = Fix("Request a review of the unreviewed changes.", reverse("rules:unreviewed_changes"))
    return CheckResult(CheckName.APPROVERS, state, message, _get_cause(context, "unreviewed_changes"), fix)


def _check_notifications(context: CheckContext, requirements: Sequence[Requirement]) -> CheckResult | None:
    """Return a problem if required approvers could not be notified, otherwise None."""
    for requirement in requirements:
        if not requirement.slot_roles:  # no approvals are required
            continue
        warning = find_unreachable_approvers(requirement.approval_request, requirement.slot_roles)
        if warning:
            fix = Fix(
                "Add a chat or mail connection to the environment, or have the approvers enable notifications.",
                context.settings_url,
            )
            cause = _get_cause(context, "approver_unreachable")
            return CheckResult(CheckName.APPROVERS, ReadinessState.AT_RISK, warning.fact, cause, fix)
    return None


def _build_ready_result(
    context: CheckContext, start_policy: PolicyDecision, requirements: Sequence[Requirement], proposer_ids: set[UUID]
) -> CheckResult:
    if start_policy.needs_no_approval:
        message = "A rollback can start without another approver."
    else:
        role_names = get_role_names(context.environment.organisation_id)
        message = (
            f"Enough approvers are available. {describe_requirement(start_policy.required_approvers, role_names)}."
        )

    blocked_ids: set[UUID] = set()  # people who cannot propose because their own approval is needed
    for requirement in requirements:
        blocked_ids.update(requirement.find_blocked(proposer_ids))
    if blocked_ids:
        message += f" {_format_names(blocked_ids)} must approve it, so someone else has to propose it."
    return CheckResult(CheckName.APPROVERS, ReadinessState.READY, message)


def _build_roles_fix(context: CheckContext, severity: str) -> Fix:
    assert context.definition is not None
    query = {"severity": severity, "procedure": context.definition.slug, "environment": str(context.environment.pk)}
    instruction = "Give the required role to another user, or add a backup approver."
    return Fix(instruction, reverse("rules:eligible_approvers", query=query))


def _get_cause(context: CheckContext, code: str) -> str:
    """Return the key that deduplicates notifications: one per organisation, as its environments share their roles."""
    return f"{code}:{context.environment.organisation_id}"


def _format_names(person_ids: Collection[UUID]) -> str:
    names = Person.objects.filter(pk__in=person_ids).order_by("name").values_list("name", flat=True)
    return join_names(names, limit=MAX_LISTED_NAMES)
