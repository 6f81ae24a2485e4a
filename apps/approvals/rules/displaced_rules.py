"""Keeps the approvers of the rules that would decide a request if it had fewer impacts, such as no data loss.

The rule for the further impact always applies in full. A displaced rule does too, unless a small team lacks the users.
For a restore or destructive action in production, `retain_displaced_rules` keeps the approvals that roles with that
permission can give, and `add_remaining_approvals` adds the others with the permission that they needed before.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import combinations
from uuid import UUID

from apps.accounts.permission_codes import APPROVE, PROPOSE
from apps.accounts.permissions import ORGANISATION_SCOPE, Scope, role_has_permission
from apps.approvals.models import Rule
from apps.approvals.rules.combination import Outcome, combine
from apps.approvals.rules.configuration import Configuration
from apps.approvals.rules.matching import Situation, rule_matches, to_candidate
from apps.approvals.rules.precedence import (
    DisplacedRule,
    RuleCandidate,
    RuleSelection,
    list_unmet_slots,
    satisfies,
    select_rule,
    strictness_key,
)
from apps.approvals.rules.slots import AdditionalGroup, ApprovalRequirement, expand_slots, find_unfillable_slots
from apps.approvals.rules.vocabulary import is_additive


def retain_displaced_rules(
    selection: RuleSelection,
    configuration: Configuration,
    rules: Sequence[Rule],
    situation: Situation,
    subject_rule: RuleCandidate | None,
) -> RuleSelection:
    """Return the selection with the approvers of the displaced rules added. Queries the team only if there are any."""
    deciding: dict[tuple[str, str], DisplacedRule] = {}
    for displaced in _iter_deciding_rules(rules, situation, subject_rule):
        deciding.setdefault((displaced.rule.rule_id, displaced.rule.name), displaced)
    for displaced in sorted(deciding.values(), key=lambda displaced: strictness_key(displaced.rule), reverse=True):
        rule = displaced.rule
        if satisfies(selection.primary_requirement, rule.required_approvers):
            continue
        selection = replace(selection, displaced=(*selection.displaced, displaced))
        permitted = _limit_to_permitted_roles(rule.required_approvers, configuration, situation)
        for requirement in _iter_reductions(permitted):
            if satisfies(selection.primary_requirement, requirement):
                break
            extended = _retain(selection, replace(rule, required_approvers=requirement))
            if _fits_team(configuration, situation, extended.required_approvers, selection.required_approvers, rule):
                selection = extended
                break
    return selection


def add_remaining_approvals(
    configuration: Configuration, outcomes: Sequence[Outcome], subject_rule: RuleCandidate | None
) -> tuple[ApprovalRequirement, list[Outcome]]:
    """Return the combined requirement with the approvals that displaced rules still lack, and the updated outcomes.

    These only add slots, so a restore or destructive action needs as many holders of its permission as without them.
    """
    combined = combine(outcomes).requirement
    updated = []
    for outcome in outcomes:
        selection = outcome.selection
        displaced = selection.displaced if outcome.situation.elevated_permission else ()
        for rule, permission in (*_iter_inherited_rules(subject_rule), *displaced):
            for requirement in _iter_reductions(rule.required_approvers):
                extended = _add_slots(combined, list_unmet_slots(combined, requirement), permission)
                if extended == combined or _fits_team(configuration, outcome.situation, extended, combined, rule):
                    if not satisfies(selection.primary_requirement, requirement):
                        selection = _retain(selection, replace(rule, required_approvers=requirement))
                    combined = extended
                    break
        updated.append(replace(outcome, selection=selection))
    return combined, updated


def _iter_inherited_rules(subject_rule: RuleCandidate | None) -> Iterator[DisplacedRule]:
    """Yield the approvals with their own permission that a change to a run inherits from the run's start."""
    if subject_rule is None:
        return
    groups = subject_rule.required_approvers.get("also", [])
    for count, group in enumerate(groups, start=1):
        if permission := group.get("permission"):
            requirement: ApprovalRequirement = {**subject_rule.required_approvers, "also": groups[:count]}
            yield DisplacedRule(replace(subject_rule, required_approvers=requirement), permission)


def _add_slots(requirement: ApprovalRequirement, slots: Sequence[list[str]], permission: str) -> ApprovalRequirement:
    groups = [
        AdditionalGroup(any_of=list(roles), needed=needed, permission=permission)
        for roles, needed in Counter(map(tuple, slots)).items()
    ]
    return {**requirement, "also": [*requirement.get("also", []), *groups]} if groups else requirement


def _fits_team(
    configuration: Configuration,
    situation: Situation,
    extended: ApprovalRequirement,
    current: ApprovalRequirement,
    rule: RuleCandidate,
) -> bool:
    """Return False if a small team lacks the users for `extended`, which adds approvals of `rule` to `current`."""
    team = configuration.small_team
    if not team:
        return True
    proposer_roles = _get_permitted_roles(configuration, situation, PROPOSE)

    def can_approve(requirement: ApprovalRequirement) -> bool:
        slots = expand_slots(requirement)
        holders = [{person for person, roles in team.items() if roles.intersection(slot)} for slot in slots]
        proposers = [person for person, roles in team.items() if roles & proposer_roles]
        return any(not find_unfillable_slots([list(ids - {proposer}) for ids in holders]) for proposer in proposers)

    if len(expand_slots(extended)) >= len(team):
        return False
    # A rule that the team cannot meet on its own is kept, or else vacating a role would remove its approval.
    return can_approve(extended) or not (can_approve(current) and can_approve(rule.required_approvers))


def _get_permitted_roles(configuration: Configuration, situation: Situation, permission: str) -> set[str]:
    scope = ORGANISATION_SCOPE
    if situation.scopes:
        scope = Scope(UUID(situation.scopes[0].service), UUID(situation.scopes[0].environment))
    return {role.slug for role in configuration.roles if role_has_permission(role, permission, scope)}


def _iter_deciding_rules(
    rules: Sequence[Rule], situation: Situation, subject_rule: RuleCandidate | None
) -> Iterator[DisplacedRule]:
    """Yield the rules and playbook policy that decide with each proper subset of the impacts that rules mention."""
    matching = [rule for rule in rules if rule_matches(rule, situation) and not is_additive(rule.impacts)]
    impacts = sorted(situation.impacts.intersection(impact for rule in matching for impact in rule.impacts))
    for size in range(len(impacts)):
        for subset in combinations(impacts, size):
            milder = replace(situation, impacts=frozenset(subset))
            candidates = [to_candidate(rule, milder) for rule in matching if rule_matches(rule, milder)]
            if selection := select_rule([*candidates, subject_rule] if subject_rule else candidates):
                for rule in (selection.winner, *selection.retained):
                    if rule.rule_id or rule.is_playbook_policy:
                        yield DisplacedRule(rule, milder.elevated_permission or APPROVE)


def _limit_to_permitted_roles(
    requirement: ApprovalRequirement, configuration: Configuration, situation: Situation
) -> ApprovalRequirement:
    """Return the part of the requirement that roles with the situation's elevated permission, if any, can meet."""
    permission = situation.elevated_permission
    if not permission:
        return requirement
    permitted = _get_permitted_roles(configuration, situation, permission)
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
        retained=(*exclude(selection.retained), rule),
        overridden=exclude(selection.overridden),
        insufficient_for_restore=exclude(selection.insufficient_for_restore),
        outranked=exclude(selection.outranked),
    )
