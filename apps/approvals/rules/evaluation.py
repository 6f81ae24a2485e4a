"""Evaluates an organisation's rules to decide who must approve an action, and why. Read-only.

Every approval request goes through `evaluate_policy`. `Situation` defines what rules are matched against, and
`precedence` selects among several matching rules.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass
from functools import cache, partial
from types import SimpleNamespace
from typing import Any, NotRequired
from uuid import UUID

from django.db.models import Q

from apps.accounts.models import Organisation, Role
from apps.accounts.permission_codes import APPROVE, APPROVE_DESTRUCTION, APPROVE_RESTORES
from apps.accounts.permissions import list_roles_with_permission
from apps.approvals.models import Rule
from apps.approvals.rules.explanation import explain_decision
from apps.approvals.rules.matching import (
    EnvironmentLike,
    EnvironmentScope,
    Situation,
    get_environment_scopes,
    rule_matches,
    to_candidate,
)
from apps.approvals.rules.precedence import RuleCandidate, RuleSelection, select_rule
from apps.approvals.rules.removed_approvers import is_team_of_one
from apps.approvals.rules.slots import ApprovalRequirement, EscalationTerms, expand_slots
from apps.approvals.rules.vocabulary import is_additive

DEFAULT_EXPIRES_MINUTES = 60
DEFAULT_DUE_MINUTES = 5
AUTOMATIC_ROLLBACK_POLICY_NAME = "Automatic rollbacks require approval"
SECOND_PERSON_POLICY_NAME = "Production changes require a second user"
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
    roles = sorted(Role.objects.filter(organisation_id=organisation_id), key=lambda role: role.slug)

    # A rule marked "alone" exempts a team of one from approval. It lapses once a second person can propose or approve.
    single_operator_rules = [rule for rule in rules if rule.required_approvers.get("alone")]
    if single_operator_rules and not is_team_of_one(organisation_id):
        rules = [rule for rule in rules if rule not in single_operator_rules]

    names_by_role = {role.slug: role.name for role in roles}
    get_approver_roles = cache(partial(_list_approver_roles, organisation_id))
    decisions = []
    for situation, subject_policy in cases:
        selection = _select_with_minimums(rules, roles, situation, subject_policy, get_approver_roles)
        decisions.append(build_policy_decision(situation, subject_policy, selection, names_by_role))
    return decisions


def _has_primary_approvers(selection: RuleSelection | None) -> bool:
    """Return True if the winning rule requires approval in its own right, not only as an addition to other rules."""
    return selection is not None and selection.winner.requires_approval and not selection.winner.is_additive


def _select_with_minimums(
    rules: Sequence[Rule],
    roles: Sequence[Role],
    situation: Situation,
    subject_policy: SubjectPolicy | None,
    get_approver_roles: Callable[[str, str], list[str]],
) -> RuleSelection | None:
    """Select the rule that decides who must approve. If it is too lax for production, add a built-in one and reselect.

    `subject_policy` is the policy declared by what is being approved, such as a playbook. It competes with the rules.
    """
    candidates = [to_candidate(rule, situation) for rule in rules if rule_matches(rule, situation)]
    if subject_policy:
        candidates.append(subject_policy.to_candidate())
    selection = select_rule(candidates)
    if selection and selection.winner.is_single_operator:
        return selection  # a team of one is exempt from the minimums

    # Minimum 1: a restore or destructive action needs an approver with the special permission for it. Extra sign-offs,
    # which "additive" rules require on top of the main approvers, do not count.
    if situation.elevated_permission and not _has_primary_approvers(selection):
        primary_roles = _exclude_additive_roles(roles, rules)
        elevated_minimum = _build_elevated_minimum(primary_roles, situation.elevated_permission)
        selection = select_rule([*candidates, elevated_minimum])

    # Minimum 2: any production change needs a second person, unless a rule waives that.
    required_votes = expand_slots(selection.required_approvers) if selection is not None else []
    is_waived = any(candidate.waives_approval for candidate in candidates)
    needs_second_person = situation.changes_production and not is_waived
    if needs_second_person and not required_votes:
        first_scope = situation.scopes[0]
        approver_roles = get_approver_roles(first_scope.service, first_scope.environment)
        minimum = _build_second_person_minimum(approver_roles)
        selection = select_rule([*candidates, minimum])
    return selection


def _exclude_additive_roles(roles: Sequence[Role], rules: Sequence[Rule]) -> list[Role]:
    """Return `roles` without those that an additive rule requires.

    An additive rule does not compete with other rules: its approvers are needed on top of the winning rule's.
    """
    additive_slugs: set[str] = set()
    for rule in rules:
        if is_additive(rule.impacts):
            additive_slugs.update(rule.required_approvers.get("all_of", []))
    return [role for role in roles if role.slug not in additive_slugs]


MINIMUM_POLICY_NAMES = {
    APPROVE_RESTORES: "Production restores require approval",
    APPROVE_DESTRUCTION: "Destructive production changes require approval",
}


def _build_elevated_minimum(roles: Sequence[Role], permission: str) -> RuleCandidate:
    """Return the built-in rule for a production restore or destructive action: one approver with `permission`.

    If no role has the permission, a CTO is required, so the request is blocked until the permission is granted.
    """
    role_slugs = [role.slug for role in roles if permission in role.permission_codes] or ["cto"]
    return RuleCandidate(
        MINIMUM_POLICY_NAMES[permission],
        {"any_of": role_slugs, "needed": 1},
        is_subject_policy=True,  # ranks like a playbook's policy: an equally strict organisation rule wins
    )


def _list_approver_roles(organisation_id: UUID, service: str, environment: str) -> list[str]:
    """Return the slugs of the roles that can approve in the scope. One query."""
    target = SimpleNamespace(service_id=UUID(service), environment_id=UUID(environment))
    return sorted(role.slug for role in list_roles_with_permission(organisation_id, APPROVE, target))


def _build_second_person_minimum(role_slugs: list[str]) -> RuleCandidate:
    """Return the built-in rule for starting a production change: one approval from any of `role_slugs`.

    If no role can approve, require the CTO role, so that the requirement is never empty.
    """
    return RuleCandidate(
        SECOND_PERSON_POLICY_NAME,
        {"any_of": role_slugs or ["cto"], "needed": 1},
        is_subject_policy=True,  # ranks like a playbook's policy: an equally strict organisation rule wins
        due_minutes=DEFAULT_DUE_MINUTES,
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
