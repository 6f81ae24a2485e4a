"""Whether a change of the rules asks fewer or other people than before, judged by what is asked afterwards. Pure.

Two sets of rules are compared in every situation that their conditions can tell apart. So it does not matter how
somebody loosens: by retiring a rule, narrowing its conditions, or adding one that says that nobody must agree.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import product
from typing import Any

from apps.accounts.permission_codes import APPROVE
from apps.approvals.rules.matching import PRODUCTION, Place, Situation, candidate_of, matches
from apps.approvals.rules.seats import seats
from apps.approvals.rules.strictness import covers, decide
from apps.approvals.rules.vocabulary import QUESTIONS, SEVERITIES

ELSEWHERE = "elsewhere"  # a kind, a place or a procedure that no rule names


def loosened(before: Sequence[Any], after: Sequence[Any], roles: Sequence[Any]) -> Situation | None:
    """Return a situation in which `after` asks less than `before`, or None. All are rows; `roles` are Role rows."""
    anybody = {"any_of": sorted(role.slug for role in roles if APPROVE in role.rights), "needed": 1}
    known: dict[tuple[Any, ...], bool] = {}
    changed = [rule for rule in (*before, *after) if not _stays(rule, before, after)]
    for situation in _situations([*before, *after], changed):
        then, now = ([rule for rule in rules if matches(rule, situation)] for rules in (before, after))
        key = (tuple(map(_key, then)), tuple(map(_key, now)), _is_guarded(situation), situation.impacts)
        if key not in known:
            known[key] = covers(_asked(now, situation, anybody), _asked(then, situation, anybody))
        if not known[key]:
            return situation
    return None


def _asked(rules: Sequence[Any], situation: Situation, anybody: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return who must agree: somebody anyway where production is changed and no rule says that nobody must."""
    matching = [candidate_of(rule, situation) for rule in rules]
    decision = decide(matching)
    if decision and seats(decision.demand):
        return decision.demand
    excused = any(one.excuses for one in matching)
    return anybody if _is_guarded(situation) and not excused else {}


def _is_guarded(situation: Situation) -> bool:
    return situation.kind == "rollback.start" and situation.places[0].kind == PRODUCTION


def _situations(rules: Sequence[Any], changed: Sequence[Any]) -> Iterator[Situation]:
    """Return one situation for each way in which the rules can be met, where a changed one of them matches."""
    kinds = {kind for rule in changed for kind in rule.kinds or QUESTIONS}
    procedures = {name for rule in rules for name in rule.procedures} | {ELSEWHERE}
    impacts = {frozenset(), *(frozenset({one}) for rule in rules for one in rule.impacts)}
    for kind, severity, procedure, place, done in product(
        sorted(kinds), SEVERITIES, sorted(procedures), _places(rules), sorted(impacts, key=sorted)
    ):
        situation = Situation(kind, severity, procedure, (place,), done)
        if any(matches(rule, situation) for rule in changed):
            yield situation


def _places(rules: Iterable[Any]) -> list[Place]:
    kinds = {PRODUCTION, ELSEWHERE} | {kind for rule in rules for kind in rule.environment_kinds}
    places = {(ELSEWHERE, ELSEWHERE)}
    for rule in rules:
        if rule.environment_id:
            places.add((str(rule.environment_id), str(rule.environment.service_id)))
        elif rule.service_id:
            places.add((ELSEWHERE, str(rule.service_id)))
    return [
        Place(environment, service, kind) for (environment, service), kind in product(sorted(places), sorted(kinds))
    ]


def _stays(rule: Any, before: Sequence[Any], after: Sequence[Any]) -> bool:
    found = [_key(one) for one in (*before, *after) if one.pk == rule.pk]
    return len(found) == 2 and found[0] == found[1]


def _key(rule: Any) -> tuple[Any, ...]:
    """Return all of a rule that decides anything: a changed one has another key than it had."""
    said = (rule.kinds, rule.severities, rule.procedures, rule.environment_kinds, rule.impacts)
    return str(rule.pk), rule.name, *map(tuple, said), str(rule.service_id), str(rule.environment_id), repr(rule.demand)
