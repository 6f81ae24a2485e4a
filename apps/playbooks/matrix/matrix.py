"""The organisation's decision matrix: pure functions that match its rows to an incident and find conflicts.

The matrix is not stored separately. Each row is a `decisions` entry of a published playbook and is edited there.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from itertools import combinations
from typing import NamedTuple

from apps.playbooks.definition.guidance import DecisionRule
from apps.playbooks.definition.playbook import Definition
from apps.playbooks.definition.vocabulary import Recommendation, Symptom

DEFAULT_PERCENT_BOUNDARIES = (1.0, 10.0, 50.0)  # used if no rule has a percentage


@dataclass(frozen=True)
class Symptoms:
    """What is known about an incident. None means unknown.

    `percent` is the percentage of affected users, `fix_minutes` the estimated time until a fix is live, and
    `error_percent` the error rate.
    """

    wrong: Symptom | None = None
    percent: float | None = None
    fix_minutes: int | None = None
    workaround: bool = False
    error_percent: float | None = None


@dataclass(frozen=True)
class MatrixRow:
    """One decision rule and the playbook that defines it. Empty `services` means all services."""

    rule: DecisionRule
    slug: str
    playbook: str
    services: tuple[str, ...] = ()

    @property
    def pk(self) -> str:
        """The row's anchor on the matrix page, and its ID in the API."""
        return f"{self.slug}-{self.rule.line}"


@dataclass(frozen=True)
class RowConflict:
    """Two rows that give the same case different severities. The stricter one wins."""

    stricter: MatrixRow
    milder: MatrixRow


@dataclass(frozen=True)
class Assessment:
    """The result of evaluating the matrix. `matching_rows` is sorted strictest first, and the first one decides.

    `recommendations` come from the rows with the deciding severity or with none. `undetermined_count` counts rows that
    need the percentage of affected users while it is unknown, and `needs_error_rate` is True if a row might match if
    the error rate were known. `overruled` holds stricter rows to which a matching row is an exception.
    """

    matching_rows: tuple[MatrixRow, ...] = ()
    recommendations: frozenset[Recommendation] = frozenset()
    conflicts: tuple[RowConflict, ...] = ()
    undetermined_count: int = 0
    overruled: tuple[MatrixRow, ...] = ()
    needs_error_rate: bool = False

    @property
    def deciding_row(self) -> MatrixRow | None:
        """The row that determines the severity, or None."""
        return next((row for row in self.matching_rows if row.rule.severity), None)

    @property
    def severity(self) -> str:
        """The resulting severity, or an empty string if no row sets one."""
        return self.deciding_row.rule.severity if self.deciding_row else ""

    @property
    def respond_minutes(self) -> int | None:
        """The shortest response time among the matching rows of the resulting severity."""
        response_times = [row.rule.respond_minutes for row in self.matching_rows if row.rule.severity == self.severity]
        return min((minutes for minutes in response_times if minutes is not None), default=None)

    @property
    def playbooks(self) -> frozenset[str]:
        """The slugs of the playbooks that the applicable rows recommend."""
        return frozenset(
            row.slug
            for row in self.matching_rows
            if row.rule.recommendation == Recommendation.THIS and applies_at_severity(row, self.severity)
        )


def build_matrix(definitions: Iterable[Definition]) -> tuple[MatrixRow, ...]:
    """Return all rows, strictest first and otherwise in playbook order."""
    rows = (
        MatrixRow(rule, definition.slug, definition.name, definition.applies_to.services)
        for definition in definitions
        for rule in definition.decisions
    )
    return tuple(sorted(rows, key=_strictness_key))


def filter_by_service(matrix: Iterable[MatrixRow], known_slugs: frozenset[str]) -> tuple[MatrixRow, ...]:
    """Return the rows that apply to the service with these slugs. Without slugs, only the rows for all services."""
    return tuple(row for row in matrix if not row.services or not known_slugs.isdisjoint(row.services))


def services_overlap(services: Sequence[str], other_services: Sequence[str]) -> bool:
    """Return True if two playbooks can apply to the same service."""
    return not services or not other_services or not set(services).isdisjoint(other_services)


def assess(matrix: Sequence[MatrixRow], symptoms: Symptoms) -> Assessment:
    """Return the severity and recommendations that a service's decision rules give for an incident's symptoms.

    A matching rule is overruled if a narrower, milder rule (an exception to it) also matches. Among the remaining
    rules, the strictest severity wins.
    """
    all_matches = [row for row in matrix if rule_matches(row.rule, symptoms)]
    all_matches.sort(key=_strictness_key)
    overruled = []
    rows_in_force = []
    for row in all_matches:
        if any(_is_overruled_by(row.rule, other.rule) for other in all_matches):
            overruled.append(row)
        else:
            rows_in_force.append(row)
    rows_with_severity = [row for row in rows_in_force if row.rule.severity]
    severity = rows_with_severity[0].rule.severity if rows_with_severity else ""
    recommendations = frozenset(row.rule.recommendation for row in rows_in_force if applies_at_severity(row, severity))

    # A rule with a range cannot match while the value is unknown, so tell the user which values would help.
    rows_using_percent = [row for row in matrix if _has_percent_range(row.rule)]
    undetermined_count = len(rows_using_percent) if symptoms.percent is None else 0
    error_rate_rules = [row.rule for row in matrix if has_error_rate_range(row.rule)]
    is_error_rate_relevant = any(_matches_symptom(rule, symptoms) for rule in error_rate_rules)
    return Assessment(
        matching_rows=tuple(rows_in_force),
        recommendations=recommendations,
        conflicts=_find_conflicts_with_strictest(rows_with_severity),
        undetermined_count=undetermined_count,
        overruled=tuple(overruled),
        needs_error_rate=is_error_rate_relevant and symptoms.error_percent is None,
    )


def _find_conflicts_with_strictest(rows: Sequence[MatrixRow]) -> tuple[RowConflict, ...]:
    """Return the conflicts between the strictest row and the milder ones. `rows` is sorted strictest (P0) first."""
    if not rows:
        return ()
    strictest = rows[0]
    milder = [row for row in rows if row.rule.severity > strictest.rule.severity]  # "P2" > "P0"
    return tuple(RowConflict(strictest, row) for row in milder if _is_reportable_conflict(strictest.rule, row.rule))


def rule_matches(rule: DecisionRule, symptoms: Symptoms) -> bool:
    """Return True if the rule matches the symptoms. An unknown time to fix counts as no fix expected."""
    if not _matches_symptom(rule, symptoms):
        return False
    if not _is_in_range(symptoms.percent, rule.affected_users_above_percent, rule.affected_users_up_to_percent):
        return False
    if not _is_in_range(symptoms.error_percent, rule.error_rate_above_percent, rule.error_rate_up_to_percent):
        return False
    if rule.no_workaround and symptoms.workaround:
        return False
    if rule.time_to_fix_above_minutes and symptoms.fix_minutes is not None:
        return symptoms.fix_minutes > rule.time_to_fix_above_minutes
    return True


def find_conflicts(matrix: Sequence[MatrixRow]) -> list[RowConflict]:
    """Return every pair of rows that give the same case different severities."""
    conflicts = []
    for pair in combinations(matrix, 2):
        stricter, milder = sorted(pair, key=_strictness_key)
        if services_overlap(stricter.services, milder.services) and rules_conflict(stricter.rule, milder.rule):
            conflicts.append(RowConflict(stricter, milder))
    return conflicts


def applies_at_severity(row: MatrixRow, severity: str) -> bool:
    """Return True if a matching row affects the recommendation: it has the deciding severity, or none."""
    return row.rule.severity in (severity, "")


def get_percent_boundaries(matrix: Iterable[MatrixRow]) -> tuple[float, ...]:
    """Return the affected-user percentages at which the outcome changes, ascending and ending with 100.

    All values between two boundaries are assessed alike, so users need no more precise estimate.
    """
    limits = {
        limit
        for row in matrix
        for limit in (row.rule.affected_users_above_percent, row.rule.affected_users_up_to_percent)
    }
    boundaries = _sort_boundaries(limits) or DEFAULT_PERCENT_BOUNDARIES
    return (*boundaries, 100.0)


def get_error_rate_boundaries(matrix: Iterable[MatrixRow]) -> tuple[float, ...]:
    """Return the error rates at which the outcome changes, ascending and ending with 100, or () if no row has one."""
    rules = [row.rule for row in matrix if has_error_rate_range(row.rule)]
    limits = {limit for rule in rules for limit in (rule.error_rate_above_percent, rule.error_rate_up_to_percent)}
    return (*_sort_boundaries(limits), 100.0) if rules else ()


def has_error_rate_range(rule: DecisionRule) -> bool:
    return rule.error_rate_above_percent is not None or rule.error_rate_up_to_percent is not None


def _sort_boundaries(limits: Iterable[float | None]) -> list[float]:
    return sorted(float(limit) for limit in limits if limit is not None and 0 < limit < 100)


def _strictness_key(row: MatrixRow) -> tuple[str, bool]:
    """Sort by severity, with rows without one last. Rows that name symptoms precede those that do not."""
    return row.rule.severity or "P9", not row.rule.symptoms


def _is_overruled_by(rule: DecisionRule, other: DecisionRule) -> bool:
    """Return True if `other` is a milder exception to `rule`."""
    return bool(rule.severity) and rule.severity < other.severity and is_exception(other, rule)


def _has_percent_range(rule: DecisionRule) -> bool:
    return rule.affected_users_above_percent is not None or rule.affected_users_up_to_percent is not None


def _matches_symptom(rule: DecisionRule, symptoms: Symptoms) -> bool:
    return not rule.symptoms or symptoms.wrong in rule.symptoms


def _is_in_range(percent: float | None, above: float | None, up_to: float | None) -> bool:
    """Return True if there are no bounds, or if the percentage is known to be within them."""
    if percent is None:
        return above is None and up_to is None
    return (above is None or percent > above) and (up_to is None or percent <= up_to)


def _is_reportable_conflict(deciding: DecisionRule, milder: DecisionRule) -> bool:
    """Return True if a milder rule overlaps the deciding rule, or is more specific about the symptom."""
    return rules_overlap(deciding, milder) or (bool(milder.symptoms) and not deciding.symptoms)


def rules_conflict(rule: DecisionRule, other: DecisionRule) -> bool:
    """Return True if two decision rules give the same incident different severities."""
    both_have_severity = rule.severity and other.severity
    if not both_have_severity or rule.severity == other.severity:
        return False
    stricter, milder = sorted((rule, other), key=lambda candidate: candidate.severity)  # P0 sorts first
    if is_subset(milder, stricter):
        # A deliberate exception is fine, such as "P1, but P2 if at most 5% of users are affected".
        # Any other milder rule would always lose to the stricter one.
        return not is_exception(milder, stricter)
    return rules_overlap(rule, other)


def is_exception(rule: DecisionRule, other: DecisionRule) -> bool:
    """Return True if `rule` singles out a milder case of `other`: "errors for at most 5% of users" within "errors"."""
    # Requiring a longer time to fix or no workaround singles out a worse case.
    if rule.time_to_fix_above_minutes != other.time_to_fix_above_minutes or rule.no_workaround != other.no_workaround:
        return False
    is_strictly_narrower = is_subset(rule, other) and not is_subset(other, rule)
    if not is_strictly_narrower:
        return False
    # A higher lower bound (`above`) on the affected users or the error rate also singles out a worse case.
    return all(own_range.above == other_range.above for own_range, other_range in _pair_ranges(rule, other))


def is_subset(rule: DecisionRule, other: DecisionRule) -> bool:
    """Return True if every incident that matches `rule` also matches `other`."""
    # A rule that lists no symptoms (`wrong`) matches every symptom.
    has_symptoms_within = bool(rule.symptoms) and set(rule.symptoms).issubset(other.symptoms)
    if other.symptoms and not has_symptoms_within:
        return False
    if other.no_workaround and not rule.no_workaround:
        return False
    own_fix_minutes = rule.time_to_fix_above_minutes or 0
    other_fix_minutes = other.time_to_fix_above_minutes or 0
    return own_fix_minutes >= other_fix_minutes and _has_ranges_within(rule, other)


def rules_overlap(rule: DecisionRule, other: DecisionRule) -> bool:
    """Return True if two comparable decision rules match some of the same incidents, and neither is more specific."""
    uses_fix_time = rule.time_to_fix_above_minutes is not None
    other_uses_fix_time = other.time_to_fix_above_minutes is not None
    if uses_fix_time != other_uses_fix_time:  # not comparable
        return False

    own_symptoms = set(rule.symptoms)
    other_symptoms = set(other.symptoms)
    either_lists_symptoms = bool(own_symptoms or other_symptoms)
    if either_lists_symptoms and own_symptoms.isdisjoint(other_symptoms):  # different symptoms, or only one has any
        return False
    for own_range, other_range in _pair_ranges(rule, other):  # affected users and error rate
        overlap_start = max(own_range.above, other_range.above)
        overlap_end = min(own_range.up_to, other_range.up_to)
        if overlap_start >= overlap_end:
            return False

    is_within_other = own_symptoms <= other_symptoms and _has_ranges_within(rule, other)
    contains_other = other_symptoms <= own_symptoms and _has_ranges_within(other, rule)
    is_more_specific = is_within_other and not contains_other
    other_is_more_specific = contains_other and not is_within_other
    return not (is_more_specific or other_is_more_specific)


class _PercentRange(NamedTuple):
    above: float
    up_to: float


def _has_ranges_within(rule: DecisionRule, other: DecisionRule) -> bool:
    return all(own.above >= others.above and own.up_to <= others.up_to for own, others in _pair_ranges(rule, other))


def _pair_ranges(rule: DecisionRule, other: DecisionRule) -> Iterable[tuple[_PercentRange, _PercentRange]]:
    return zip(_get_ranges(rule), _get_ranges(other), strict=True)


def _get_ranges(rule: DecisionRule) -> list[_PercentRange]:
    """Return the rule's ranges of affected users and of the error rate."""
    bounds = [
        (rule.affected_users_above_percent, rule.affected_users_up_to_percent),
        (rule.error_rate_above_percent, rule.error_rate_up_to_percent),
    ]
    return [_PercentRange(above or 0, 100 if up_to is None else up_to) for above, up_to in bounds]
