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

`displaced_rules` then restores the approvers of a rule that lost only because the request has a further impact.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from functools import reduce
from typing import NamedTuple

from apps.approvals.rules.slots import AdditionalGroup, ApprovalRequirement, EscalationTerms, expand_slots, merge_roles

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


class DisplacedRule(NamedTuple):
    """A rule that would decide if the request had fewer impacts, and the permission that voters would then need."""

    rule: RuleCandidate
    permission: str


@dataclass(frozen=True)
class RuleSelection:
    """The winning rule, the rules that it overrode or outranked, and the additive rules.

    The `retained` rules must be satisfied as well, such as the organisation's rule if a playbook won, or the reverse.
    """

    winner: RuleCandidate
    overridden: tuple[RuleCandidate, ...] = ()
    insufficient_for_restore: tuple[RuleCandidate, ...] = ()
    outranked: tuple[RuleCandidate, ...] = ()
    additive_rules: tuple[RuleCandidate, ...] = ()
    retained: tuple[RuleCandidate, ...] = ()
    displaced: tuple[DisplacedRule, ...] = ()

    @property
    def primary_requirement(self) -> ApprovalRequirement:
        """The winning rule's requirement, merged with those of the retained rules."""
        return reduce(merge_requirements, (rule.required_approvers for rule in (self.winner, *self.retained)))

    @property
    def required_approvers(self) -> ApprovalRequirement:
        """The winning rule's approvers, plus those of additive rules, which apply whichever rule wins."""
        requirement = self.primary_requirement
        additions = [rule.required_approvers.get("all_of", []) for rule in self.additive_rules]  # they have no `any_of`
        return {**requirement, "all_of": merge_roles(requirement.get("all_of", []), *additions)}

    @property
    def has_primary_approvers(self) -> bool:
        """Whether the winning rule requires approval in its own right, not only as an addition to other rules."""
        return self.winner.requires_approval and not self.winner.is_additive

    @property
    def considered(self) -> tuple[RuleCandidate, ...]:
        """Every matching rule: first those whose approvers are required, then those that lost to another rule."""
        enforced = (self.winner, *self.retained, *self.additive_rules)
        return (*enforced, *self.outranked, *self.insufficient_for_restore, *self.overridden)


class RequirementRank(NamedTuple):
    """The strictness of a requirement as a sort key, where larger is stricter."""

    vote_count: int
    negated_role_count: int  # fewer eligible roles are stricter


def rank_requirement(candidate: RuleCandidate) -> RequirementRank:
    slots = expand_slots(candidate.required_approvers)
    role_count = sum(len(roles) or UNRESTRICTED_ROLE_COUNT for roles in slots)
    return RequirementRank(len(slots), -role_count)


def strictness_key(candidate: RuleCandidate) -> tuple[object, ...]:
    """Return a sort key by which a stricter rule is larger. Distinct rules never tie."""
    roles_per_vote = sorted(sorted(roles) for roles in expand_slots(candidate.required_approvers))
    acknowledging_role_count = len(set(candidate.acknowledgement_roles))
    is_organisation_rule = not candidate.is_subject_policy  # outranks an equally strict policy in the playbook
    tie_breakers = (candidate.name, roles_per_vote, candidate.rule_id)  # arbitrary, but deterministic
    approver_strictness = rank_requirement(candidate)  # more votes, then fewer eligible roles
    return (*approver_strictness, acknowledging_role_count, is_organisation_rule, *tie_breakers)


def select_rule(candidates: Sequence[RuleCandidate]) -> RuleSelection | None:
    """Select the rule that decides who must approve, among those that match a request. None if there are none."""
    # Additive rules do not compete: their approvers are required in addition to the winner's.
    additive_rules = [candidate for candidate in candidates if candidate.is_additive and candidate.requires_approval]
    competing_rules = [candidate for candidate in candidates if candidate not in additive_rules]
    if not competing_rules and not additive_rules:
        return None
    if not competing_rules:  # every additive rule applies, so the first is only the nominal winner
        first_additive, *other_additive = additive_rules
        return RuleSelection(winner=first_additive, additive_rules=tuple(other_additive))

    selection = _select_primary_rule(competing_rules)
    if selection.winner.requires_approval or not additive_rules:
        return replace(selection, additive_rules=_sort_strictest_first(additive_rules))

    # The winner needs no approval but the additive rules do, so the strictest of them replaces it.
    strictest_additive, *other_additive = _sort_strictest_first(additive_rules)
    outranked = _sort_strictest_first([selection.winner, *selection.outranked])
    return replace(selection, winner=strictest_additive, outranked=outranked, additive_rules=tuple(other_additive))


def _select_primary_rule(rules: Sequence[RuleCandidate]) -> RuleSelection:
    """Eliminate rules in stages, and select the strictest of the rest. The result records why each other rule lost."""
    regular_rules = [rule for rule in rules if not rule.fallback]
    contenders = regular_rules or rules  # fallbacks apply only if nothing else matches

    overridden = [rule for rule in contenders if _is_overridden(rule, contenders)]
    contenders = [rule for rule in contenders if rule not in overridden]

    # The approvers that a rule requires for restoring data are a minimum, which the winner must also meet.
    insufficient = _list_insufficient_for_restore(contenders)
    contenders = [rule for rule in contenders if rule not in insufficient]

    winner = max(contenders, key=strictness_key)
    retained = _find_retained_rule(winner, contenders)  # a runner-up whose approvers are required too, if any
    outranked = [rule for rule in contenders if rule not in (winner, retained)]
    return RuleSelection(
        winner=winner,
        overridden=_sort_strictest_first(overridden),
        insufficient_for_restore=_sort_strictest_first(insufficient),
        outranked=_sort_strictest_first(outranked),
        retained=(retained,) if retained else (),
    )


def _list_insufficient_for_restore(rules: Sequence[RuleCandidate]) -> list[RuleCandidate]:
    """Return the rules that are weaker than the strictest of those that govern data restores."""
    restore_rules = [rule for rule in rules if rule.is_restore_rule and rule.requires_approval]
    if not restore_rules:
        return []
    strictest = max(restore_rules, key=strictness_key)
    return [rule for rule in rules if not satisfies(rule.required_approvers, strictest.required_approvers)]


def _is_overridden(candidate: RuleCandidate, contenders: Sequence[RuleCandidate]) -> bool:
    """Return whether a rule for a severity gives way to a more specific rule for the playbook ("procedure")."""
    is_severity_only = candidate.is_severity_specific and not candidate.is_procedure_specific
    if not is_severity_only:
        return False
    # Only a rule that requires approval can override, so being more specific never removes the need for one.
    overriding_rules = [rule for rule in contenders if rule.is_procedure_specific and rule.requires_approval]
    if candidate.requires_approval:
        # A policy written in the playbook itself must not remove an approval that the organisation requires.
        overriding_rules = [rule for rule in overriding_rules if not rule.is_playbook_policy]
    return bool(overriding_rules)


def _find_retained_rule(winner: RuleCandidate, remaining: Sequence[RuleCandidate]) -> RuleCandidate | None:
    """Return a losing rule whose approvers are still required, or None.

    A playbook's own policy cannot replace the organisation's rules, nor the reverse.
    """
    if not winner.requires_approval:
        return None
    if winner.is_playbook_policy:
        # Keep the organisation's rules, which are the only ones with an ID.
        irreplaceable_rules = [candidate for candidate in remaining if candidate.rule_id]
    else:
        irreplaceable_rules = [candidate for candidate in remaining if candidate.is_playbook_policy]
    requiring_approval = [candidate for candidate in irreplaceable_rules if candidate.requires_approval]
    strictest = max(requiring_approval, key=strictness_key, default=None)
    if strictest is None or satisfies(winner.required_approvers, strictest.required_approvers):
        return None
    return strictest


def merge_requirements(requirement_a: ApprovalRequirement, requirement_b: ApprovalRequirement) -> ApprovalRequirement:
    """Return the weakest approval requirement that satisfies both of the given ones."""
    if satisfies(requirement_a, requirement_b):
        return requirement_a.copy()
    if satisfies(requirement_b, requirement_a):
        return requirement_b.copy()

    # If each needs a single vote, one vote from a role that both accept is enough.
    roles_per_vote_a = expand_slots(requirement_a)
    roles_per_vote_b = expand_slots(requirement_b)
    if len(roles_per_vote_a) == 1 and len(roles_per_vote_b) == 1:
        shared_roles = [role for role in roles_per_vote_a[0] if role in roles_per_vote_b[0]]
        if shared_roles:
            return {"any_of": shared_roles, "needed": 1}

    # Otherwise, require the votes of both: every `all_of` role, and each `any_of` group separately.
    all_of = merge_roles(requirement_a.get("all_of", []), requirement_b.get("all_of", []))
    groups = [
        AdditionalGroup(any_of=list(group["any_of"]), needed=group.get("needed", 1))
        for group in (requirement_a, *requirement_a.get("also", []), requirement_b, *requirement_b.get("also", []))
        if group.get("any_of")
    ]
    # A vote can count towards both requirements, so remove each one that neither needs.
    merged: ApprovalRequirement = {"all_of": all_of, "also": groups}
    for group in groups:
        while group["needed"]:
            group["needed"] -= 1
            if not (satisfies(merged, requirement_a) and satisfies(merged, requirement_b)):
                group["needed"] += 1
                break
    groups = [group for group in groups if group["needed"]]
    merged = {"all_of": all_of}
    if groups:
        merged["any_of"], merged["needed"] = groups[0]["any_of"], groups[0]["needed"]
    if groups[1:]:
        merged["also"] = groups[1:]
    return merged


def satisfies(stricter: ApprovalRequirement, weaker: ApprovalRequirement) -> bool:
    """Return whether any votes that meet `stricter` also meet `weaker`."""
    return not list_unmet_slots(stricter, weaker)


def list_unmet_slots(stricter: ApprovalRequirement, weaker: ApprovalRequirement) -> list[list[str]]:
    """Return the slots of `weaker` that the votes for `stricter` may leave empty.

    This is a bipartite matching: each vote that `weaker` requires must pair with a different vote of `stricter`.
    """
    strict_votes = expand_slots(stricter)  # for each required vote, the roles that may cast it
    weak_votes = expand_slots(weaker)
    weak_index_by_strict_index: dict[int, int] = {}  # the pairs so far
    unmet_slots = []
    for weak_index, roles in enumerate(weak_votes):
        is_matched = _pair_vote(weak_index, strict_votes, weak_votes, weak_index_by_strict_index, visited=set())
        if not is_matched:
            unmet_slots.append(roles)
    return unmet_slots


def _pair_vote(
    weak_index: int,
    strict_votes: list[list[str]],
    weak_votes: list[list[str]],
    weak_index_by_strict_index: dict[int, int],
    visited: set[int],
) -> bool:
    """Extend a bipartite matching in place by one weak vote (Kuhn's algorithm). Return False if that is impossible.

    Each vote is given as the roles that may cast it. A strict vote can pair with a weak one if it allows no other role.
    """
    for strict_index, roles in enumerate(strict_votes):
        if strict_index in visited or not is_role_subset(roles, weak_votes[weak_index]):
            continue
        visited.add(strict_index)
        if strict_index in weak_index_by_strict_index:  # already paired, so try to pair its partner elsewhere
            partner_index = weak_index_by_strict_index[strict_index]
            was_reassigned = _pair_vote(partner_index, strict_votes, weak_votes, weak_index_by_strict_index, visited)
            if not was_reassigned:
                continue
        weak_index_by_strict_index[strict_index] = weak_index
        return True
    return False


def is_role_subset(roles: Sequence[str], other_roles: Sequence[str]) -> bool:
    """Return whether anyone eligible for `roles` is also eligible for `other_roles`. Empty means any role."""
    return not other_roles or (bool(roles) and set(roles) <= set(other_roles))


def _sort_strictest_first(candidates: Sequence[RuleCandidate]) -> tuple[RuleCandidate, ...]:
    return tuple(sorted(candidates, key=strictness_key, reverse=True))
