"""Detects whether a rule change leads to fewer or different approvers. No I/O.

The rule sets before and after are compared in every situation that their conditions can distinguish. This catches any
kind of weakening: retiring a rule, narrowing its conditions, or adding one that waives approval.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import product

from apps.accounts.models import Role
from apps.accounts.permission_codes import APPROVE
from apps.approvals.models import Rule
from apps.approvals.rules.matching import PRODUCTION, EnvironmentScope, Situation, rule_matches, to_candidate
from apps.approvals.rules.precedence import satisfies, select_rule
from apps.approvals.rules.slots import ApprovalRequirement, expand_slots
from apps.approvals.rules.vocabulary import REQUEST_KINDS, SEVERITIES

UNMATCHED = "elsewhere"  # a kind, scope or procedure that no rule names


def find_weakened_situation(
    rules_before: Sequence[Rule], rules_after: Sequence[Rule], roles: Sequence[Role]
) -> Situation | None:
    """Return a situation in which `rules_after` requires less than `rules_before`, or None."""
    default_requirement: ApprovalRequirement = {
        "any_of": sorted(role.slug for role in roles if APPROVE in role.permission_codes),
        "needed": 1,
    }
    is_safe_by_key: dict[tuple[object, ...], bool] = {}
    changed_rules = [
        rule for rule in (*rules_before, *rules_after) if not _is_unchanged(rule, rules_before, rules_after)
    ]
    for situation in _iter_situations([*rules_before, *rules_after], changed_rules):
        matches_before = [rule for rule in rules_before if rule_matches(rule, situation)]
        matches_after = [rule for rule in rules_after if rule_matches(rule, situation)]
        cache_key = (
            tuple(map(_get_fingerprint, matches_before)),
            tuple(map(_get_fingerprint, matches_after)),
            _is_production_start(situation),
            situation.impacts,
        )
        if cache_key not in is_safe_by_key:
            is_safe_by_key[cache_key] = satisfies(
                _get_requirement(matches_after, situation, default_requirement),
                _get_requirement(matches_before, situation, default_requirement),
            )
        if not is_safe_by_key[cache_key]:
            return situation
    return None


def _get_requirement(
    rules: Sequence[Rule], situation: Situation, default_requirement: ApprovalRequirement
) -> ApprovalRequirement:
    """Return the required approvers. A production change needs the default unless a rule waives approval."""
    candidates = [to_candidate(rule, situation) for rule in rules]
    selection = select_rule(candidates)
    if selection and expand_slots(selection.required_approvers):
        return selection.required_approvers
    is_waived = any(candidate.waives_approval for candidate in candidates)
    return default_requirement if _is_production_start(situation) and not is_waived else {}


def _is_production_start(situation: Situation) -> bool:
    return situation.kind == "rollback.start" and situation.scopes[0].kind == PRODUCTION


def _iter_situations(rules: Sequence[Rule], changed_rules: Sequence[Rule]) -> Iterator[Situation]:
    """Yield one situation per distinguishable combination of conditions that a changed rule matches."""
    kinds: set[str] = set()
    for rule in changed_rules:
        kinds.update(rule.kinds or REQUEST_KINDS)
    procedures = {UNMATCHED}
    impacts: set[str] = set()
    for rule in rules:
        procedures.update(rule.procedures)
        impacts.update(rule.impacts)
    impact_sets = [frozenset[str](), *(frozenset({impact}) for impact in sorted(impacts))]
    combinations = product(sorted(kinds), SEVERITIES, sorted(procedures), _list_scopes(rules), impact_sets)
    for kind, severity, procedure, scope, impact_set in combinations:
        situation = Situation(kind, severity, procedure, (scope,), impact_set)
        if any(rule_matches(rule, situation) for rule in changed_rules):
            yield situation


def _list_scopes(rules: Iterable[Rule]) -> list[EnvironmentScope]:
    """Return every combination of environment, service and kind that the rules name, plus ones that they do not."""
    kinds = {PRODUCTION, UNMATCHED} | {kind for rule in rules for kind in rule.environment_kinds}
    id_pairs = {(UNMATCHED, UNMATCHED)}
    for rule in rules:
        if rule.environment:
            id_pairs.add((str(rule.environment_id), str(rule.environment.service_id)))
        elif rule.service_id:
            id_pairs.add((UNMATCHED, str(rule.service_id)))
    return [
        EnvironmentScope(environment, service, kind)
        for (environment, service), kind in product(sorted(id_pairs), sorted(kinds))
    ]


def _is_unchanged(rule: Rule, rules_before: Sequence[Rule], rules_after: Sequence[Rule]) -> bool:
    fingerprints = [_get_fingerprint(version) for version in (*rules_before, *rules_after) if version.pk == rule.pk]
    return len(fingerprints) == 2 and fingerprints[0] == fingerprints[1]


def _get_fingerprint(rule: Rule) -> tuple[object, ...]:
    """Return all fields of a rule that affect decisions, for detecting changes."""
    conditions = (rule.kinds, rule.severities, rule.procedures, rule.environment_kinds, rule.impacts)
    return (
        str(rule.pk),
        rule.name,
        *map(tuple, conditions),
        str(rule.service_id),
        str(rule.environment_id),
        repr(rule.required_approvers),
    )
