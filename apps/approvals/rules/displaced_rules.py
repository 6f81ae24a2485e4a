"""Keeps the approvers of the rules that would decide a request if it had fewer impacts, such as no data loss.

The rule for the further impact always applies in full. A displaced rule is limited to the approvals that can be given:
its roles need the permission for a restore or destructive action, and a small team needs the users.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import combinations
from uuid import UUID

from apps.accounts.permissions import Scope, role_has_permission
from apps.approvals.models import Rule
from apps.approvals.rules.configuration import Configuration
from apps.approvals.rules.matching import Situation, rule_matches, to_candidate
from apps.approvals.rules.precedence import RuleCandidate, RuleSelection, satisfies, select_rule, strictness_key
from apps.approvals.rules.slots import ApprovalRequirement, expand_slots
from apps.approvals.rules.vocabulary import is_additive


def retain_displaced_rules(
    selection: RuleSelection,
    configuration: Configuration,
    rules: Sequence[Rule],
    situation: Situation,
    subject_rule: RuleCandidate | None,
) -> RuleSelection:
    """Return the selection with the approvers of the displaced rules added. Queries the team only if there are any."""
    deciding = {(rule.rule_id, rule.name): rule for rule in _iter_deciding_rules(rules, situation, subject_rule)}
    for rule in sorted(deciding.values(), key=strictness_key, reverse=True):
        if satisfies(selection.primary_requirement, rule.required_approvers):
            continue
        selection = replace(selection, displaced=(*selection.displaced, rule))
        permitted = limit_to_permitted_roles(rule.required_approvers, configuration, situation)
        for requirement in _iter_reductions(permitted):
            if satisfies(selection.primary_requirement, requirement):
                break
            extended = _retain(selection, replace(rule, required_approvers=requirement))
            max_votes = configuration.max_votes
            if max_votes is None or len(expand_slots(extended.required_approvers)) <= max_votes:
                selection = extended
                break
    return selection


def _iter_deciding_rules(
    rules: Sequence[Rule], situation: Situation, subject_rule: RuleCandidate | None
) -> Iterator[RuleCandidate]:
    """Yield the rules and playbook policy that decide with each proper subset of the impacts that rules mention."""
    matching = [rule for rule in rules if rule_matches(rule, situation) and not is_additive(rule.impacts)]
    impacts = sorted(situation.impacts.intersection(impact for rule in matching for impact in rule.impacts))
    for size in range(len(impacts)):
        for subset in combinations(impacts, size):
            milder = replace(situation, impacts=frozenset(subset))
            candidates = [to_candidate(rule, milder) for rule in matching if rule_matches(rule, milder)]
            if selection := select_rule([*candidates, subject_rule] if subject_rule else candidates):
                yield from (
                    rule for rule in (selection.winner, *selection.retained) if rule.rule_id or rule.is_playbook_policy
                )


def limit_to_permitted_roles(
    requirement: ApprovalRequirement, configuration: Configuration, situation: Situation
) -> ApprovalRequirement:
    """Return the part of the requirement that roles with the situation's elevated permission, if any, can meet."""
    permission = situation.elevated_permission
    if not permission:
        return requirement
    scope = Scope(UUID(situation.scopes[0].service), UUID(situation.scopes[0].environment))
    permitted = {role.slug for role in configuration.roles if role_has_permission(role, permission, scope)}
    all_of = [role for role in requirement.get("all_of", []) if role in permitted]
    any_of = [role for role in requirement.get("any_of", []) if role in permitted]
    needed = requirement.get("needed", 1)
    if any_of != requirement.get("any_of"):  # the remaining roles may have only one member each
        needed = min(needed, len(any_of))
    return {"all_of": all_of, "any_of": any_of, "needed": needed}


def _iter_reductions(requirement: ApprovalRequirement) -> Iterator[ApprovalRequirement]:
    """Yield the requirement, then ever fewer approvals from any of its roles."""
    yield requirement
    slots = expand_slots(requirement)
    roles = list(dict.fromkeys(role for slot in slots for role in slot))
    for needed in range(len(slots) - 1, 0, -1):
        yield {"any_of": roles, "needed": needed}


def _retain(selection: RuleSelection, rule: RuleCandidate) -> RuleSelection:
    def exclude(losers: Sequence[RuleCandidate]) -> tuple[RuleCandidate, ...]:
        return tuple(loser for loser in losers if (loser.rule_id, loser.name) != (rule.rule_id, rule.name))

    return replace(
        selection,
        retained=(*selection.retained, rule),
        overridden=exclude(selection.overridden),
        insufficient_for_restore=exclude(selection.insufficient_for_restore),
        outranked=exclude(selection.outranked),
    )
