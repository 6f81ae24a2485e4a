"""Evaluates an organisation's rules to decide who must approve an action, and why. Read-only.

Every approval request goes through `evaluate_policy`. `Situation` defines what rules are matched against, and
`precedence` selects among several matching rules.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from typing import Any, NotRequired
from uuid import UUID

from django.db.models import Q

from apps.accounts.models import Organisation
from apps.accounts.permission_codes import APPROVE
from apps.accounts.permissions import RolePermissions, list_roles_with_permission, load_roles
from apps.approvals.models import Rule
from apps.approvals.rules.combination import Outcome, combine
from apps.approvals.rules.explanation import explain_combination, explain_decision
from apps.approvals.rules.matching import (
    EnvironmentLike,
    EnvironmentScope,
    Situation,
    get_environment_scopes,
)
from apps.approvals.rules.minimums import DEFAULT_DUE_MINUTES, select_with_minimums
from apps.approvals.rules.precedence import RuleCandidate, RuleSelection
from apps.approvals.rules.removed_approvers import is_team_of_one
from apps.approvals.rules.slots import ApprovalRequirement, EscalationTerms, expand_slots
from apps.approvals.rules.vocabulary import INCIDENT_IMPACTS

DEFAULT_EXPIRES_MINUTES = 60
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
        return cls(**{attribute_names.get(key, key): value for key, value in payload.items()})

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

    def as_plan(self) -> ApprovalTerms:
        """Return the terms that are frozen into a plan, so that the plan's hash covers the required approvers."""
        # The keys are legacy names that stored plans depend on.
        return {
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
    otherwise: SubjectPolicy | None = None,
    environments: Sequence[EnvironmentLike] = (),
    required_permission: str = APPROVE,
) -> PolicyDecision:
    """Return who must approve a request of `kind` (a key of `REQUEST_KINDS`). Two queries.

    - `procedure` is a playbook slug, and `impacts` are keys of `IMPACTS`.
    - Pass the target as `environment`, or several targets as `environments`.
    - `otherwise` is the policy declared by what is being approved, such as a playbook. It competes with the
      organisation's rules, and if it wins, voters need `required_permission`.

    If no rule or policy applies, no approval is needed.
    """
    all_environments = [*environments, environment] if environment else environments
    scopes: list[EnvironmentScope] = []
    for target in all_environments:
        scopes.extend(get_environment_scopes(target))
    organisation_id = organisation.pk if isinstance(organisation, Organisation) else organisation
    situation = Situation(kind, severity, procedure, tuple(scopes), frozenset(impacts), required_permission)
    return evaluate_situation(organisation_id, situation, otherwise)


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
    if requires_approval:
        return policy_decision

    # No rule requires approval, so evaluate again with a floor: a minimum that only stricter rules override.
    roles = sorted(role.slug for role in list_roles_with_permission(environment.organisation_id, APPROVE, environment))
    minimum_policy = SubjectPolicy(minimum_name, {"any_of": roles, "needed": 1}, DEFAULT_DUE_MINUTES, floor=True)
    return evaluate_situation(environment.organisation_id, situation, minimum_policy)


def evaluate_situations(
    organisation_id: UUID, cases: Sequence[tuple[Situation, SubjectPolicy | None]]
) -> list[PolicyDecision]:
    """Return who must approve in each case, with two queries in total.

    A case pairs a request's attributes with the policy declared by what is being approved, such as a playbook.
    """
    kinds = {situation.kind for situation, _ in cases}
    matches_kind = Q(kinds=[]) | Q(kinds__overlap=list(kinds))  # a rule without kinds applies to all
    rules = list(Rule.objects.filter(matches_kind, organisation_id=organisation_id, active=True))
    roles = load_roles(organisation_id)

    # A rule marked "alone" exempts a team of one from approval. It lapses once a second person can propose or approve.
    single_operator_rules = [rule for rule in rules if rule.required_approvers.get("alone")]
    if single_operator_rules and not is_team_of_one(organisation_id):
        rules = [rule for rule in rules if rule not in single_operator_rules]

    return [_decide(rules, roles, situation, subject_policy) for situation, subject_policy in cases]


def _decide(
    rules: Sequence[Rule], roles: Sequence[RolePermissions], situation: Situation, subject_policy: SubjectPolicy | None
) -> PolicyDecision:
    """Return the decision that satisfies every variant of the situation. No I/O."""
    names_by_role = {role.slug: role.name for role in roles}
    subject_rule = subject_policy.to_candidate() if subject_policy else None
    selection = select_with_minimums(rules, roles, situation, subject_rule)
    decision = build_policy_decision(situation, subject_policy, selection, names_by_role)
    outcomes = [Outcome(situation, selection)] if selection else []
    for other in situation.assessments:
        variant = replace(
            situation, severity=other.severity, impacts=situation.impacts - INCIDENT_IMPACTS | other.impacts
        )
        rule = subject_rule
        if rule and other.playbook_approvers is not None:
            rule = replace(rule, required_approvers=other.playbook_approvers)
        if other_selection := select_with_minimums(rules, roles, variant, rule):
            outcomes.append(Outcome(variant, other_selection, other.label))
    return _add_outcomes(decision, outcomes, names_by_role)


def _add_outcomes(
    decision: PolicyDecision, outcomes: Sequence[Outcome], names_by_role: Mapping[str, str]
) -> PolicyDecision:
    """Add the approvers of further variants to the decision for the situation as it stands."""
    considered = {rule.rule_id or rule.name: rule for outcome in outcomes for rule in outcome.selection.considered}
    decision = replace(decision, considered=tuple(considered.values()))
    combination = combine(outcomes)
    contributors = [outcome for outcome, _ in combination.contributions]
    if not any(outcome.cause for outcome in contributors):
        return decision
    first, *others = [
        build_policy_decision(outcome.situation, decision.subject_policy, outcome.selection, names_by_role)
        for outcome in contributors
    ]
    elevated_permissions = [other.situation.elevated_permission for other in (decision, *others)]
    return replace(
        first,
        required_approvers=_normalise_requirement(combination.requirement),
        required_permission=next(filter(None, elevated_permissions), first.required_permission),
        explanation=explain_combination(combination, names_by_role),
        situation=decision.situation,
        considered=decision.considered,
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
    return normalised
