"""Finds rules that can match together but require different approvers, before an incident reveals it. No I/O."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import combinations
from uuid import UUID

from apps.approvals.models import Rule
from apps.approvals.rules.matching import EnvironmentScope, Situation, to_candidate
from apps.approvals.rules.precedence import rank_requirement, satisfies, select_rule
from apps.approvals.rules.slots import expand_slots
from apps.approvals.rules.vocabulary import REQUEST_KINDS, is_additive


@dataclass(frozen=True)
class Overlap:
    """Two rules that can match the same request, and the `winner`. `is_tie` means that only their names decide."""

    rule_a: Rule
    rule_b: Rule
    winner: Rule
    is_tie: bool


def find_overlaps(rules: Sequence[Rule]) -> list[Overlap]:
    """Return every pair of active rules that can match the same request but require different people.

    Additive rules are skipped: they add approvers on top of other rules, so they never conflict.
    """
    competing_rules = [rule for rule in rules if not is_additive(rule.impacts)]
    overlaps = []
    for rule_a, rule_b in combinations(competing_rules, 2):
        if _involve_same_roles(rule_a, rule_b):
            continue
        if shared_situation := _find_shared_situation(rule_a, rule_b):
            overlap = _resolve_overlap(rule_a, rule_b, shared_situation)
            if not _adds_approvers(overlap.winner, rule_b if overlap.winner is rule_a else rule_a):
                overlaps.append(overlap)
    return overlaps


def _adds_approvers(winner: Rule, loser: Rule) -> bool:
    """Return whether both rules apply, because the winner is for a further impact."""
    impacts = set(winner.impacts)
    if not impacts or (loser.impacts and impacts.issuperset(loser.impacts)):
        return False
    return not satisfies(winner.required_approvers, loser.required_approvers)


def _resolve_overlap(rule_a: Rule, rule_b: Rule, shared_situation: Situation) -> Overlap:
    """Determine which of two overlapping rules wins, and whether they are equally strict."""
    selection = select_rule([to_candidate(rule_a, shared_situation), to_candidate(rule_b, shared_situation)])
    assert selection is not None
    winner = rule_a if selection.winner.rule_id == str(rule_a.pk) else rule_b
    winner_strictness = rank_requirement(selection.winner)
    is_tie = any(rank_requirement(loser) == winner_strictness for loser in selection.outranked)
    return Overlap(rule_a, rule_b, winner, is_tie)


def _find_shared_situation(rule_a: Rule, rule_b: Rule) -> Situation | None:
    """Return an example of a request that both rules would match, or None if there is none."""
    arbitrary_kind = next(iter(REQUEST_KINDS))  # the example needs a kind even if neither rule restricts it
    kind = _find_shared_value(rule_a.kinds, rule_b.kinds, default=arbitrary_kind)
    severity = _find_shared_value(rule_a.severities, rule_b.severities)
    procedure = _find_shared_value(rule_a.procedures, rule_b.procedures)
    if kind is None or severity is None or procedure is None:
        return None
    environment_kind = _find_shared_value(rule_a.environment_kinds, rule_b.environment_kinds)
    if environment_kind is None or not _scopes_overlap(rule_a, rule_b):
        return None

    scope = EnvironmentScope(environment="", service="", kind=environment_kind)  # no particular environment
    impacts = frozenset(rule_a.impacts) | frozenset(rule_b.impacts)  # one request can have the impacts of both
    return Situation(kind, severity, procedure, scopes=(scope,), impacts=impacts)


def _find_shared_value(condition_a: Sequence[str], condition_b: Sequence[str], default: str = "") -> str | None:
    """Return a value that both conditions allow, or None if there is none. An empty condition allows any value."""
    if condition_a and condition_b:
        return next((value for value in condition_a if value in condition_b), None)
    allowed_values = condition_a or condition_b
    return allowed_values[0] if allowed_values else default


def _scopes_overlap(rule_a: Rule, rule_b: Rule) -> bool:
    """Return whether both rules can apply to the same environment."""
    if rule_a.environment_id and rule_b.environment_id:
        return bool(rule_a.environment_id == rule_b.environment_id)

    # A rule for one environment cannot overlap with a rule that is limited to other kinds of environment.
    for rule, other_rule in ((rule_a, rule_b), (rule_b, rule_a)):
        allowed_kinds = other_rule.environment_kinds
        if rule.environment and allowed_kinds and rule.environment.kind not in allowed_kinds:
            return False

    service_a = _get_service_id(rule_a)
    service_b = _get_service_id(rule_b)
    if service_a is None or service_b is None:  # a rule without a service applies to all
        return True
    return service_a == service_b


def _get_service_id(rule: Rule) -> UUID | None:
    return rule.environment.service_id if rule.environment else rule.service_id


def _involve_same_roles(rule_a: Rule, rule_b: Rule) -> bool:
    """Return whether both rules have the same approvers or, if they have none, the same acknowledging roles."""
    # Each slot lists the roles that may cast one required vote. Sorting makes the comparison ignore order.
    slots_a = sorted(map(sorted, expand_slots(rule_a.required_approvers)))
    slots_b = sorted(map(sorted, expand_slots(rule_b.required_approvers)))
    if slots_a or slots_b:
        return slots_a == slots_b
    return sorted(rule_a.acknowledgement_roles) == sorted(rule_b.acknowledgement_roles)
