"""Evaluates an organisation's rules to decide who must approve an action, and why. Read-only.

Every approval request goes through `evaluate_policy`. `Situation` defines what rules are matched against, and
`precedence` selects among several matching rules. A decision satisfies both the live rules and the baseline.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from typing import Any, NotRequired
from uuid import UUID

from apps.accounts.models import Organisation
from apps.accounts.permission_codes import APPROVE
from apps.accounts.permissions import list_roles_with_permission
from apps.approvals.rules.combination import Outcome, combine
from apps.approvals.rules.configuration import Configuration
from apps.approvals.rules.displaced_rules import add_remaining_approvals
from apps.approvals.rules.explanation import explain_combination, explain_decision
from apps.approvals.rules.gate_approvers import list_gate_outcomes
from apps.approvals.rules.matching import (
    Assessment,
    ChangeTarget,
    EnvironmentLike,
    EnvironmentScope,
    Situation,
    get_environment_scopes,
)
from apps.approvals.rules.minimums import DEFAULT_DUE_MINUTES, build_any_of
from apps.approvals.rules.precedence import RuleCandidate, RuleSelection
from apps.approvals.rules.self_approval import RUN_SELF_APPROVAL_REASON, SELF_APPROVAL_NAME, SELF_APPROVAL_REASON
from apps.approvals.rules.slots import (
    ApprovalRequirement,
    EscalationTerms,
    exclude_own_permission_groups,
    expand_slots,
    get_slot_permissions,
)
from apps.approvals.rules.variants import UNREVIEWED_CAUSE, list_outcomes
from rollback_portal.stored_json import parse_stored

DEFAULT_EXPIRES_MINUTES = 60
COMBINED_POLICY_NAME = "All applicable rules"
AUTOMATIC_ROLLBACK_POLICY_NAME = "Automatic rollbacks require approval"
# The `SubjectPolicy` attributes that are stored under a different key.
STORED_POLICY_KEYS = {
    "required_approvers": "demand",
    "acknowledgement_roles": "told_after",
    "escalation_policy": "ladder",
}


@dataclass(frozen=True)
class SubjectPolicy:
    """The approval policy declared by the subject itself, such as a playbook. It acts as a procedure-specific rule.

    With `fallback`, it applies only if no rule matches. With `floor`, it is a minimum that any stricter rule overrides.
    """

    name: str
    required_approvers: ApprovalRequirement
    due_minutes: int | None = None
    expires_minutes: int | None = None
    fallback: bool = False
    floor: bool = False
    acknowledgement_roles: tuple[str, ...] = ()
    escalation_policy: tuple[EscalationTerms, ...] = ()

    def as_json(self) -> dict[str, object]:
        return {STORED_POLICY_KEYS.get(name, name): value for name, value in asdict(self).items()}

    @classmethod
    def from_json(cls, payload: Mapping[str, Any]) -> SubjectPolicy:
        attribute_names = {key: name for name, key in STORED_POLICY_KEYS.items()}
        return parse_stored(cls, {attribute_names.get(key, key): value for key, value in payload.items()})

    def to_candidate(self) -> RuleCandidate:
        """Convert the policy to a candidate that competes with the organisation's rules."""
        overrides_general_rules = not self.floor  # a floor is only a minimum, so stricter rules must still win
        return RuleCandidate(
            name=self.name,
            required_approvers=self.required_approvers,
            is_procedure_specific=overrides_general_rules,
            is_subject_policy=True,
            fallback=self.fallback,
            due_minutes=self.due_minutes,
            expires_minutes=self.expires_minutes,
            acknowledgement_roles=tuple(self.acknowledgement_roles),
            escalation_policy=tuple(self.escalation_policy),
        )


class ApprovalTerms(ApprovalRequirement):
    """A policy decision as stored in a plan. Older plans lack the `NotRequired` keys."""

    due_minutes: int | None
    expires_minutes: int
    ladder: NotRequired[list[EscalationTerms]]  # escalation policy
    told_after: NotRequired[list[str]]  # roles to notify afterwards
    told_within_minutes: NotRequired[int]  # their acknowledgement deadline
    right: NotRequired[str]  # permission code that voters need
    name: NotRequired[str]  # name of the rule
    because: NotRequired[str]  # explanation
    self_approval: NotRequired[bool]  # present only if true


class StoredRule(ApprovalTerms):
    """A policy decision as stored in an approval request."""

    decided_by: dict[str, object]  # the inputs needed to evaluate it again


@dataclass(frozen=True)
class PolicyDecision:
    """The outcome of rule evaluation: required approvers, deadlines, acknowledgers and an explanation.

    See `rules.slots.expand_slots` for the format of `required_approvers`.
    """

    required_approvers: ApprovalRequirement
    due_minutes: int | None
    expires_minutes: int
    escalation_policy: tuple[EscalationTerms, ...]
    acknowledgement_roles: tuple[str, ...]
    acknowledgement_minutes: int
    required_permission: str
    name: str
    explanation: str
    situation: Situation
    subject_policy: SubjectPolicy | None = None
    considered: tuple[RuleCandidate, ...] = ()
    awaits_review: bool = False  # it needs more or other approvers because of changes that are not in the baseline
    reviewed_approvers: ApprovalRequirement = field(default_factory=ApprovalRequirement)  # if so, after their review
    is_self_approval: bool = False
    is_waivable: bool = True  # False if the action needs an approver whatever the rules say
    outcomes: tuple[Outcome, ...] = ()  # the rules selected for each variant

    def as_plan(self) -> ApprovalTerms:
        """Return the terms that are frozen into a plan, so that the plan's hash covers the required approvers."""
        # The keys are legacy names that stored plans depend on.
        terms: ApprovalTerms = {
            **self.required_approvers,
            "due_minutes": self.due_minutes,
            "expires_minutes": self.expires_minutes,
            "ladder": [level.copy() for level in self.escalation_policy],
            "told_after": list(self.acknowledgement_roles),
            "told_within_minutes": self.acknowledgement_minutes,
            "right": self.required_permission,
            "name": self.name,
            "because": self.explanation,
        }
        if self.is_self_approval:
            terms["self_approval"] = True
        return terms

    def as_request_kwargs(self) -> dict[str, Any]:
        """Return the keyword arguments for `lifecycle.request_approval`."""
        return {
            "rule": self.as_rule(),
            "due_minutes": self.due_minutes,
            "expires_minutes": self.expires_minutes,
            "required_permission": self.required_permission,
            "escalation_policy": self.escalation_policy,
            "acknowledgement_roles": self.acknowledgement_roles,
            "acknowledgement_minutes": self.acknowledgement_minutes,
        }

    @property
    def needs_no_approval(self) -> bool:
        return not expand_slots(self.required_approvers)

    @property
    def waiving_rule_id(self) -> str:
        """The ID of the organisation rule that waives approval, or ""."""
        if not self.needs_no_approval:
            return ""
        return next((candidate.rule_id for candidate in self.considered if candidate.waives_approval), "")

    def as_rule(self) -> StoredRule:
        """Return what a request stores: the plan's terms, plus the inputs needed to evaluate it again."""
        subject_policy = self.subject_policy.as_json() if self.subject_policy else None
        return {**self.as_plan(), "decided_by": {"situation": self.situation.as_json(), "own": subject_policy}}


def evaluate_policy(
    organisation: Organisation | UUID,
    *,
    kind: str,
    severity: str = "",
    procedure: str = "",
    environment: EnvironmentLike | None = None,
    impacts: Iterable[str] = (),
    subject_policy: SubjectPolicy | None = None,
    environments: Sequence[EnvironmentLike] = (),
    required_permission: str = APPROVE,
    assessments: tuple[Assessment, ...] = (),
    targets: tuple[ChangeTarget, ...] = (),
    requester_id: str = "",
) -> PolicyDecision:
    """Return who must approve a request of `kind` (a key of `REQUEST_KINDS`). Two queries.

    - `procedure` is a playbook slug, and `impacts` are keys of `IMPACTS`.
    - Pass the target as `environment`, or several targets as `environments`.
    - `subject_policy` is the policy declared by what is being approved, such as a playbook. It competes with the
      organisation's rules, and if it wins, voters need `required_permission`.

    If no rule or policy applies, no approval is needed.
    """
    all_environments = [*environments, environment] if environment else environments
    scopes: list[EnvironmentScope] = []
    for target in all_environments:
        scopes.extend(get_environment_scopes(target))
    organisation_id = organisation.pk if isinstance(organisation, Organisation) else organisation
    situation = Situation(
        kind,
        severity,
        procedure,
        tuple(scopes),
        frozenset(impacts),
        required_permission,
        assessments=assessments,
        targets=targets,
        requester_id=requester_id,
    )
    return evaluate_situation(organisation_id, situation, subject_policy)


def evaluate_situation(
    organisation_id: UUID, situation: Situation, subject_policy: SubjectPolicy | None = None
) -> PolicyDecision:
    """Return who must approve in a prebuilt situation. Two queries."""
    return evaluate_situations(organisation_id, [(situation, subject_policy)])[0]


def evaluate_automatic_action(
    environment: EnvironmentLike,
    situation: Situation,
    subject_policy: SubjectPolicy,
    minimum_name: str = AUTOMATIC_ROLLBACK_POLICY_NAME,
) -> PolicyDecision:
    """Return who must approve an action that the portal generated. If no rule requires an approver, a minimum does."""
    policy_decision = evaluate_situation(environment.organisation_id, situation, subject_policy)
    requires_approval = not policy_decision.needs_no_approval
    if requires_approval or policy_decision.is_self_approval:
        return replace(policy_decision, is_waivable=False)

    # No rule requires approval, so evaluate again with a floor: a minimum that only stricter rules override.
    roles = sorted(role.slug for role in list_roles_with_permission(environment.organisation_id, APPROVE, environment))
    minimum_policy = SubjectPolicy(minimum_name, build_any_of(roles), DEFAULT_DUE_MINUTES, floor=True)
    return replace(evaluate_situation(environment.organisation_id, situation, minimum_policy), is_waivable=False)


def evaluate_situations(
    organisation_id: UUID, cases: Sequence[tuple[Situation, SubjectPolicy | None]]
) -> list[PolicyDecision]:
    """Return who must approve in each case, with two queries in total.

    A case pairs a request's attributes with the policy declared by what is being approved, such as a playbook.
    """
    configuration = Configuration.load(organisation_id, [situation for situation, _ in cases])
    return [decide_policy(configuration, situation, subject_policy) for situation, subject_policy in cases]


def decide_policy(
    configuration: Configuration, situation: Situation, subject_policy: SubjectPolicy | None
) -> PolicyDecision:
    """Return the decision that satisfies every variant of the situation."""
    if configuration.is_self_approval(situation):
        decision = build_policy_decision(situation, subject_policy, None, {})
        reason = SELF_APPROVAL_REASON if configuration.self_approvers.is_team_of_one else RUN_SELF_APPROVAL_REASON
        explanation = f"No approval needed. {reason}"
        return replace(decision, name=SELF_APPROVAL_NAME, explanation=explanation, is_self_approval=True)

    names_by_role = {role.slug: role.name for role in configuration.roles}
    subject_rule = competing_rule = subject_policy.to_candidate() if subject_policy else None
    if subject_rule and get_slot_permissions(subject_rule.required_approvers):
        approvers = exclude_own_permission_groups(subject_rule.required_approvers)
        competing_rule = replace(subject_rule, required_approvers=approvers)
    selected = list_outcomes(configuration, situation, competing_rule) + list_gate_outcomes(configuration, situation)
    requirement, outcomes = add_remaining_approvals(configuration, selected, subject_rule)
    own_selection = next((outcome.selection for outcome in outcomes if not outcome.cause), None)
    considered = {rule.rule_id or rule.name: rule for outcome in outcomes for rule in outcome.selection.considered}
    combination = combine(outcomes)
    contributors = [outcome for outcome, _ in combination.contributions]
    if not any(outcome.cause for outcome in contributors):
        decision = build_policy_decision(situation, subject_policy, own_selection, names_by_role)
        if any(outcome.selection.retained for outcome in outcomes):
            decision = replace(decision, required_approvers=_normalise_requirement(requirement))
        return replace(decision, considered=tuple(considered.values()), outcomes=tuple(outcomes))

    decision = build_policy_decision(situation, subject_policy, contributors[0].selection, names_by_role)
    reviewed = [outcome for outcome in selected if outcome.cause != UNREVIEWED_CAUSE]
    elevated_permissions = (outcome.situation.elevated_permission for outcome in outcomes)
    return replace(
        decision,
        required_approvers=_normalise_requirement(requirement),
        required_permission=next(filter(None, elevated_permissions), decision.required_permission),
        name=COMBINED_POLICY_NAME if contributors[0].cause else decision.name,  # the rule may be hidden from the reader
        explanation=explain_combination(combination, names_by_role),
        considered=tuple(considered.values()),
        outcomes=tuple(outcomes),
        awaits_review=any(outcome.cause == UNREVIEWED_CAUSE for outcome in contributors),
        reviewed_approvers=add_remaining_approvals(configuration, reviewed, subject_rule)[0],
    )


def build_policy_decision(
    situation: Situation,
    subject_policy: SubjectPolicy | None,
    selection: RuleSelection | None,
    names_by_role: Mapping[str, str],
) -> PolicyDecision:
    """Return the approvers, deadlines and escalation that the selected rule requires. No I/O.

    `subject_policy` is declared by what is being approved, such as a playbook. It supplies deadlines the rule lacks.
    """
    winner = selection.winner if selection else RuleCandidate(name="No rule", required_approvers={})
    default_deadlines = subject_policy or SubjectPolicy(name="", required_approvers={})
    matching_rules = selection.considered if selection else ()  # the winner comes first
    # If the winner has no escalation policy, use another matching rule's: notifying more people weakens nothing.
    escalation_policies = [rule.escalation_policy for rule in matching_rules if rule.escalation_policy]
    return PolicyDecision(
        required_approvers=_normalise_requirement(selection.required_approvers if selection else {}),
        due_minutes=winner.due_minutes or default_deadlines.due_minutes,
        expires_minutes=winner.expires_minutes or default_deadlines.expires_minutes or DEFAULT_EXPIRES_MINUTES,
        escalation_policy=escalation_policies[0] if escalation_policies else (),
        acknowledgement_roles=winner.acknowledgement_roles,
        acknowledgement_minutes=winner.acknowledgement_minutes,
        required_permission=get_vote_permission(situation, decided_by_subject=winner.is_subject_policy),
        name=winner.name,
        explanation=explain_decision(selection, names_by_role),
        situation=situation,
        subject_policy=subject_policy,
        considered=matching_rules,
    )


def get_vote_permission(situation: Situation, *, decided_by_subject: bool) -> str:
    """Return the permission needed to vote on an approval request.

    `decided_by_subject` means that the request's own policy, such as a playbook's, applies instead of an organisation
    rule. Only then may the request name the permission.
    """
    if situation.elevated_permission:  # set for a restore or destructive action in production
        return situation.elevated_permission
    return situation.required_permission if decided_by_subject else APPROVE


def _normalise_requirement(requirement: ApprovalRequirement) -> ApprovalRequirement:
    """Return a copy with defaults filled in. "also", a list of further approver groups, is omitted if empty."""
    normalised: ApprovalRequirement = {
        "all_of": list(requirement.get("all_of", [])),
        "any_of": list(requirement.get("any_of", [])),
        "needed": int(requirement.get("needed", 1)),
    }
    if extra_groups := requirement.get("also"):
        normalised["also"] = list(extra_groups)
    if requirement.get("any_approver"):
        normalised["any_approver"] = True
    return normalised
