"""Finds rules that can match together but require different approvers, before an incident reveals it. No I/O."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from apps.approvals.rules.matching import EnvironmentScope, Situation, to_candidate
from apps.approvals.rules.precedence import rank_requirement, select_rule
from apps.approvals.rules.slots import expand_slots
from apps.approvals.rules.vocabulary import REQUEST_KINDS, is_additive


@dataclass(frozen=True)
class Overlap:
    """Two rules that can match the same request, and the `winner`. `is_tie` means that only their names decide."""

    rule_a: Any
    rule_b: Any
    winner: Any
    is_tie: bool


def find_overlaps(rules: Sequence[Any]) -> list[Overlap]:
    """Return every pair of active rules that can match the same request but require different people.

    Additive rules never conflict.
    """
    rules, conflicts = [rule for rule in rules if not is_additive(rule.impacts)], []
    for index, rule_a in enumerate(rules):
        for rule_b in rules[index + 1 :]:
            if _get_outcome(rule_a) != _get_outcome(rule_b) and (
                shared_situation := _find_shared_situation(rule_a, rule_b)
            ):
                conflicts.append(_resolve_overlap(rule_a, rule_b, shared_situation))
    return conflicts


def _resolve_overlap(rule_a: Any, rule_b: Any, shared_situation: Situation) -> Overlap:
    candidates_by_id = {str(rule.pk): (rule, to_candidate(rule, shared_situation)) for rule in (rule_a, rule_b)}
    selection = select_rule([candidate for _, candidate in candidates_by_id.values()])
    assert selection is not None
    winner, candidate = candidates_by_id[selection.winner.rule_id]
    is_tie = any(rank_requirement(loser) == rank_requirement(candidate) for loser in selection.less_strict)
    return Overlap(rule_a, rule_b, winner, is_tie)


def _find_shared_situation(rule_a: Any, rule_b: Any) -> Situation | None:
    """Return a situation that both rules match, or None."""
    kinds, severities, procedures, environment_kinds = (
        _intersect_conditions(getattr(rule_a, name), getattr(rule_b, name))
        for name in ("kinds", "severities", "procedures", "environment_kinds")
    )
    if None in (kinds, severities, procedures, environment_kinds) or not _scopes_overlap(rule_a, rule_b):
        return None
    return Situation(
        kind=next(iter(kinds or REQUEST_KINDS)),
        severity=next(iter(severities or []), ""),
        procedure=next(iter(procedures or []), ""),
        scopes=(EnvironmentScope("", "", next(iter(environment_kinds or []), "")),),
        impacts=frozenset(rule_a.impacts) | frozenset(rule_b.impacts),
    )


def _intersect_conditions(condition_a: Sequence[str], condition_b: Sequence[str]) -> list[str] | None:
    """Return the values that satisfy both conditions (empty means all), or None if they are disjoint."""
    if not condition_a or not condition_b:
        return [*condition_a, *condition_b]
    return [option for option in condition_a if option in condition_b] or None


def _scopes_overlap(rule_a: Any, rule_b: Any) -> bool:
    """Return whether both rules can apply to the same environment."""
    if rule_a.environment_id and rule_b.environment_id:
        return bool(rule_a.environment_id == rule_b.environment_id)
    for rule, other_rule in ((rule_a, rule_b), (rule_b, rule_a)):
        if (
            rule.environment_id
            and other_rule.environment_kinds
            and rule.environment.kind not in other_rule.environment_kinds
        ):
            return False
    return not (
        _get_service_id(rule_a) and _get_service_id(rule_b) and _get_service_id(rule_a) != _get_service_id(rule_b)
    )


def _get_service_id(rule: Any) -> Any:
    return rule.environment.service_id if rule.environment_id else rule.service_id


def _get_outcome(rule: Any) -> tuple[Any, ...]:
    """Return a comparable summary of whom the rule involves: its approvers or, if it has none, who must acknowledge."""
    slots = expand_slots(rule.required_approvers)
    acknowledging_roles = [] if slots else sorted(rule.acknowledgement_roles)
    return sorted(map(sorted, slots)), acknowledging_roles
