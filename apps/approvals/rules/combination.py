"""Combines the rules selected for several variants of one request, all of which it must satisfy. No I/O.

A request has a variant for each assessment of an incident, each production environment that it reaches, and the
baseline. Default approvers give way to those that a rule names for an equally or more severe variant, as they would
give way to that rule within one variant.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from apps.approvals.rules.matching import Situation
from apps.approvals.rules.precedence import RuleSelection, merge_requirements, satisfies
from apps.approvals.rules.slots import ApprovalRequirement, merge_roles


@dataclass(frozen=True)
class Outcome:
    """The rules selected for one variant. `cause` completes "… must approve because of", and is "" for the first."""

    situation: Situation
    selection: RuleSelection
    cause: str = ""

    @property
    def has_named_approvers(self) -> bool:
        """Whether a rule or the playbook chose the approvers, rather than a default or a built-in minimum."""
        rules = (self.selection.winner, *self.selection.retained)
        is_chosen = any(rule.rule_id or rule.is_playbook_policy for rule in rules)
        return self.selection.has_primary_approvers and is_chosen

    def gives_way_to(self, named: Outcome) -> bool:
        """Return whether these default approvers are replaced by those that a rule names for the other variant."""
        return not self.selection.winner.fallback or named.situation.severity <= self.situation.severity

    @property
    def additional_roles(self) -> list[str]:
        """The roles that additive rules require."""
        rules = [rule for rule in (self.selection.winner, *self.selection.additive_rules) if rule.is_additive]
        return merge_roles(*(rule.required_approvers.get("all_of", []) for rule in rules))


@dataclass(frozen=True)
class Combination:
    """The combined requirement, and the outcomes that add to it. The first of them supplies the deadlines."""

    requirement: ApprovalRequirement
    contributions: Sequence[tuple[Outcome, ApprovalRequirement]]


def combine(outcomes: Sequence[Outcome]) -> Combination:
    """Return the weakest requirement that satisfies every outcome."""
    named = [outcome for outcome in outcomes if outcome.has_named_approvers]
    defaults = [outcome for outcome in outcomes if outcome.selection.has_primary_approvers and outcome not in named]
    deciding = named + [outcome for outcome in defaults if not any(map(outcome.gives_way_to, named))][:1]
    primary: ApprovalRequirement = {}
    roles: list[str] = []
    contributions = []
    for outcome in [*deciding, *(outcome for outcome in outcomes if outcome not in deciding)]:
        own_primary = outcome.selection.primary_requirement if outcome in deciding else ApprovalRequirement()
        own_requirement = _add_roles(own_primary, outcome.additional_roles)
        if not satisfies(_add_roles(primary, roles), own_requirement):
            contributions.append((outcome, own_requirement))
            primary = merge_requirements(primary, own_primary)
            roles = merge_roles(roles, outcome.additional_roles)
    return Combination(_add_roles(primary, roles), contributions)


def _add_roles(requirement: ApprovalRequirement, roles: Sequence[str]) -> ApprovalRequirement:
    return {**requirement, "all_of": merge_roles(requirement.get("all_of", []), roles)}
