"""Selects the deciding rule among those that match. No I/O.

The single-operator rule takes precedence over everything. Additive rules do not compete: their approvers are required
in addition. `select_rule` ranks the others in four steps:

1. A severity-specific rule yields to a procedure-specific rule that requires approval, so “P0 starts immediately” never
  overrides “the CTO for every restore”. A rule that requires no approval overrides nothing, and a playbook does not
  override a rule that requires approval.
2. If a restore rule requires approval, rules whose approvers would not satisfy it are dropped.
3. The strictest remaining rule wins: more votes, then fewer eligible roles, then more acknowledging roles, then an
  organisation rule over the playbook's policy, and finally the name, to make the order total.
4. A playbook can narrow or extend the organisation's approvers but never replace them. If the winner does not satisfy
  the other, both apply (`merge_requirements`).
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from apps.approvals.rules.slots import ApprovalRequirement, ApproverGroup, EscalationTerms, expand_slots

UNRESTRICTED_ROLE_COUNT = 1000  # weight of a slot that is open to any role


@dataclass(frozen=True)
class RuleCandidate:
    """A matching rule with its approval requirement, deadlines and specificity."""

    name: str
    required_approvers: ApprovalRequirement = field(default_factory=lambda: ApprovalRequirement())
    is_procedure_specific: bool = False
    is_severity_specific: bool = False
    is_restore_rule: bool = False
    is_additive: bool = False  # adds to the other required approvers
    is_subject_policy: bool = False  # the playbook's own policy
    fallback: bool = False  # applies only if nothing else matches
    severities: tuple[str, ...] = ()
    due_minutes: int | None = None
    expires_minutes: int | None = None
    escalation_policy: tuple[EscalationTerms, ...] = ()
    acknowledgement_roles: tuple[str, ...] = ()
    acknowledgement_minutes: int = 60
    reason: str = ""
    is_single_operator: bool = False  # no second person exists; overrides playbooks
    rule_id: str = ""  # empty for the playbook's policy

    @property
    def requires_approval(self) -> bool:
        return bool(expand_slots(self.required_approvers))

    @property
    def is_playbook_policy(self) -> bool:
        """Whether this is a playbook's own policy rather than a minimum or a fallback."""
        return self.is_subject_policy and self.is_procedure_specific and not self.fallback

    @property
    def waives_approval(self) -> bool:
        """Whether this is an organisation rule that requires no approval."""
        return bool(self.rule_id) and not self.requires_approval and not self.is_additive


@dataclass(frozen=True)
class RuleSelection:
    """The winning rule, the rules that it overrode or outranked, and the additive rules.

    `retained` is the organisation's rule if a playbook won, or the reverse. Both must be satisfied.
    """

    winner: RuleCandidate
    overridden: tuple[RuleCandidate, ...] = ()
    insufficient_for_restore: tuple[RuleCandidate, ...] = ()
    less_strict: tuple[RuleCandidate, ...] = ()
    additive_rules: tuple[RuleCandidate, ...] = ()
    retained: RuleCandidate | None = None

    @property
    def primary_requirement(self) -> ApprovalRequirement:
        """The winner's requirement, merged with that of the retained rule if there is one."""
        if self.retained is None:
            return self.winner.required_approvers
        return merge_requirements(self.winner.required_approvers, self.retained.required_approvers)

    @property
    def required_approvers(self) -> ApprovalRequirement:
        """The combined requirement of the winner, the retained rule and the additive rules."""
        requirement = self.primary_requirement
        all_of = list(requirement.get("all_of", []))
        for candidate in self.additive_rules:
            all_of += candidate.required_approvers.get("all_of", [])
        return {**requirement, "all_of": list(dict.fromkeys(all_of))}

    @property
    def considered(self) -> tuple[RuleCandidate, ...]:
        """All the rules, starting with those that apply."""
        retained = [self.retained] if self.retained else []
        outranked = (*self.less_strict, *self.insufficient_for_restore, *self.overridden)
        return (self.winner, *retained, *self.additive_rules, *outranked)


class RequirementRank(NamedTuple):
    """The strictness of a requirement as a sort key, where larger is stricter."""

    vote_count: int
    negated_role_count: int  # fewer eligible roles are stricter


def rank_requirement(candidate: RuleCandidate) -> RequirementRank:
    slots = expand_slots(candidate.required_approvers)
    role_count = sum(len(roles) or UNRESTRICTED_ROLE_COUNT for roles in slots)
    return RequirementRank(len(slots), -role_count)


def strictness_key(candidate: RuleCandidate) -> tuple[object, ...]:
    """Return the sort key for candidates, where larger is stricter. It is a total order over distinct rules."""
    slots = sorted(map(sorted, expand_slots(candidate.required_approvers)))
    return (
        *rank_requirement(candidate),
        len(set(candidate.acknowledgement_roles)),
        not candidate.is_subject_policy,
        candidate.name,
        slots,
        candidate.rule_id,
    )


def select_rule(candidates: Sequence[RuleCandidate]) -> RuleSelection | None:
    """Select the deciding rule among the matching candidates, or return None. Input order is irrelevant."""
    if single_operator_rule := next((candidate for candidate in candidates if candidate.is_single_operator), None):
        other_rules = [candidate for candidate in candidates if candidate is not single_operator_rule]
        return RuleSelection(winner=single_operator_rule, overridden=_sort_strictest_first(other_rules))
    additive_rules = [candidate for candidate in candidates if candidate.is_additive and candidate.requires_approval]
    primary_rules = [candidate for candidate in candidates if candidate not in additive_rules]
    contenders = [candidate for candidate in primary_rules if not candidate.fallback] or primary_rules
    if not contenders:
        return RuleSelection(additive_rules[0], additive_rules=tuple(additive_rules[1:])) if additive_rules else None
    overridden = [
        candidate
        for candidate in contenders
        if candidate.is_severity_specific
        and not candidate.is_procedure_specific
        and _is_overridden(candidate, contenders)
    ]
    remaining = [candidate for candidate in contenders if candidate not in overridden]
    restore_rules = [candidate for candidate in remaining if candidate.is_restore_rule and candidate.requires_approval]
    restore_minimum = max(restore_rules, key=strictness_key) if restore_rules else None
    insufficient = [
        candidate
        for candidate in remaining
        if restore_minimum and not satisfies(candidate.required_approvers, restore_minimum.required_approvers)
    ]
    remaining = [candidate for candidate in remaining if candidate not in insufficient]
    winner = max(remaining, key=strictness_key)
    retained = _find_retained_rule(winner, remaining)
    less_strict = [candidate for candidate in remaining if candidate not in (winner, retained)]
    if additive_rules and not winner.requires_approval:  # only the additive rules need approval
        strictest_additive, *other_additive = _sort_strictest_first(additive_rules)
        return RuleSelection(
            winner=strictest_additive,
            overridden=_sort_strictest_first(overridden),
            insufficient_for_restore=_sort_strictest_first(insufficient),
            less_strict=_sort_strictest_first([winner, *less_strict]),
            additive_rules=tuple(other_additive),
        )
    return RuleSelection(
        winner=winner,
        overridden=_sort_strictest_first(overridden),
        insufficient_for_restore=_sort_strictest_first(insufficient),
        less_strict=_sort_strictest_first(less_strict),
        additive_rules=_sort_strictest_first(additive_rules),
        retained=retained,
    )


def _is_overridden(candidate: RuleCandidate, contenders: Sequence[RuleCandidate]) -> bool:
    """Return whether a severity rule yields to a procedure rule.

    It yields to a playbook only if it needs no approval.
    """
    return any(
        rival.is_procedure_specific
        and rival.requires_approval
        and not (candidate.requires_approval and rival.is_playbook_policy)
        for rival in contenders
    )


def _find_retained_rule(winner: RuleCandidate, remaining: Sequence[RuleCandidate]) -> RuleCandidate | None:
    """Return the organisation rule that still applies if a playbook won, or the playbook policy if a rule won."""
    if not winner.requires_approval:
        return None
    if winner.is_playbook_policy:
        counterparts = [candidate for candidate in remaining if candidate.rule_id]
    else:
        counterparts = [candidate for candidate in remaining if candidate.is_playbook_policy]
    demanding = [candidate for candidate in counterparts if candidate.requires_approval]
    strictest = max(demanding, key=strictness_key, default=None)
    if strictest is None or satisfies(winner.required_approvers, strictest.required_approvers):
        return None
    return strictest


def merge_requirements(requirement_a: ApprovalRequirement, requirement_b: ApprovalRequirement) -> ApprovalRequirement:
    """Return the weakest requirement that satisfies both: the stricter one, their shared roles, or all their slots."""
    for stricter, weaker in ((requirement_a, requirement_b), (requirement_b, requirement_a)):
        if satisfies(stricter, weaker):
            return stricter.copy()
    slots_a, slots_b = expand_slots(requirement_a), expand_slots(requirement_b)
    if len(slots_a) == len(slots_b) == 1 and (shared_roles := [role for role in slots_a[0] if role in slots_b[0]]):
        return {"any_of": shared_roles, "needed": 1}
    all_of = list(dict.fromkeys([*requirement_a.get("all_of", []), *requirement_b.get("all_of", [])]))
    any_of_groups: list[ApproverGroup] = [
        {"any_of": list(requirement["any_of"]), "needed": requirement.get("needed", 1)}
        for requirement in (requirement_a, requirement_b)
        if requirement.get("any_of")
    ]
    merged: ApprovalRequirement = {"all_of": all_of}
    if any_of_groups:
        merged["any_of"] = any_of_groups[0]["any_of"]
        merged["needed"] = any_of_groups[0]["needed"]
    if len(any_of_groups) > 1:
        merged["also"] = any_of_groups[1:]
    return merged


def satisfies(stricter: ApprovalRequirement, weaker: ApprovalRequirement) -> bool:
    """Return whether meeting `stricter` always meets `weaker`: each slot of `weaker` matches a narrower one."""
    strict_slots, weak_slots = expand_slots(stricter), expand_slots(weaker)
    matching: dict[int, int] = {}
    return all(
        _match_slot(slot_index, strict_slots, weak_slots, matching, set()) for slot_index in range(len(weak_slots))
    )


def _match_slot(
    slot_index: int,
    strict_slots: list[list[str]],
    weak_slots: list[list[str]],
    matching: dict[int, int],
    visited: set[int],
) -> bool:
    """Match a weak slot to a strict slot, reassigning others if needed (bipartite matching by augmenting paths)."""
    for strict_index, roles in enumerate(strict_slots):
        if strict_index in visited or not is_role_subset(roles, weak_slots[slot_index]):
            continue
        visited.add(strict_index)
        if strict_index not in matching or _match_slot(
            matching[strict_index], strict_slots, weak_slots, matching, visited
        ):
            matching[strict_index] = slot_index
            return True
    return False


def is_role_subset(roles: Sequence[str], other_roles: Sequence[str]) -> bool:
    """Return whether anyone eligible for `roles` is also eligible for `other_roles`. Empty means any role."""
    return not other_roles or (bool(roles) and set(roles) <= set(other_roles))


def _sort_strictest_first(candidates: Sequence[RuleCandidate]) -> tuple[RuleCandidate, ...]:
    return tuple(sorted(candidates, key=strictness_key, reverse=True))
