"""The stored comparison of an environment's monitored paths before and after a rollback.

Ask the predicates of `RunOutcome` instead of comparing its verdict. A `match_*` function is a predicate as a filter on
runs, where `prefix` is the path to them, such as "rollbacks__". Its negation includes the runs without an outcome.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from http import HTTPStatus
from http.client import responses
from statistics import mean
from typing import Any, Self

from django.db.models import Q

from apps.health.path_types import UNAVAILABLE_STATUSES, PathState
from apps.health.signals import format_percent
from apps.health.statistics import EARLY_ERROR_CRITERIA, ErrorCounts, Trend, compute_difference_p, find_error_trend
from rollback_portal.stored_json import parse_stored

MIN_DOWN_PERCENT = 50


class OutcomeVerdict(StrEnum):
    BETTER = "better"
    SAME = "same"
    WORSE = "worse"
    UNKNOWN = "unknown"


@dataclass(frozen=True)
class PathReading:
    """A path's state on one release, with the HTTP status of its last failure or response.

    `errors` is None if no request failed, and in the outcomes of earlier versions, which are compared by state.
    """

    state: PathState = PathState.UNKNOWN
    status: int | None = None
    errors: ErrorCounts | None = None
    has_broken_asset: bool = False  # the page itself responded
    is_learned: bool = False  # synthetic checks do not request it

    @property
    def error_percent(self) -> float | None:
        return self.errors.percent if self.errors else None

    @property
    def impact_percent(self) -> float:
        """The share of requests that did not get the page. Without counts, that is all or none."""
        if self.errors:
            return self.errors.percent
        return 0.0 if self.is_passing else 100.0

    @property
    def is_passing(self) -> bool:
        return self.state is PathState.PASSING

    @property
    def is_failing(self) -> bool:
        return self.state is PathState.FAILING

    @property
    def has_responded(self) -> bool:
        return self.status is not None and self.status not in UNAVAILABLE_STATUSES

    @property
    def is_unavailable(self) -> bool:
        """Whether the application did not respond at all, as opposed to returning an error."""
        return self.is_failing and not self.has_responded

    @property
    def is_down(self) -> bool:
        """Whether it is unavailable for most requests. An occasional timeout is an error like any other."""
        return self.is_unavailable and self.impact_percent > MIN_DOWN_PERCENT

    @property
    def label(self) -> str:
        if self.is_failing and self.impact_percent < 100:
            return f"{self._response_label} ({self.impact_percent:.3g}% of requests)"
        return self._response_label

    @property
    def _response_label(self) -> str:
        if self.has_broken_asset:
            return "Broken script or stylesheet"
        if self.state is PathState.UNKNOWN:
            return "Unknown"
        if self.state is PathState.CHANGED:
            return "Different page"
        if self.status is None:
            return "No response" if self.is_failing else "Passed"
        if self.is_failing and self.status < HTTPStatus.BAD_REQUEST:
            return f"{self.status}, but the check failed"
        return f"{self.status} {responses.get(self.status, '')}".strip()


@dataclass(frozen=True)
class PathOutcome:
    path: str
    before: PathReading
    after: PathReading

    @property
    def trend(self) -> Trend | None:
        """How the error rate of a failing path compares with that before, or None if it had no errors then."""
        if self.after.is_failing and self.before.errors and self.after.errors:
            return find_error_trend(self.before.errors, self.after.errors)
        return None

    @property
    def is_provisional(self) -> bool:
        """Whether a higher rate fails the stricter test for early looks, whose repetition finds chance differences."""
        before, after = self.before.errors, self.after.errors
        if before is None or after is None or self.has_gone_down:
            return False
        return compute_difference_p(before, after) > EARLY_ERROR_CRITERIA.significance_level

    @property
    def is_unknown(self) -> bool:
        return self.verdict is OutcomeVerdict.UNKNOWN

    @property
    def has_gone_down(self) -> bool:
        return self.after.is_down and self.before.has_responded and self.trend is not Trend.LOWER

    @property
    def change_percent(self) -> float:
        """The share of requests for which the path got better or worse."""
        if self.has_gone_down or (self.before.state is PathState.CHANGED and self.after.is_failing):
            return self.after.impact_percent  # each failure is worse than the response before
        return abs(self.after.impact_percent - self.before.impact_percent)

    @property
    def verdict(self) -> OutcomeVerdict:
        """A different page afterwards is unknown, because it can be a maintenance page or an older design."""
        before, after, trend = self.before, self.after, self.trend
        if self.has_gone_down or trend is Trend.HIGHER:
            return OutcomeVerdict.WORSE
        if before.state is PathState.UNKNOWN or after.state in (PathState.UNKNOWN, PathState.CHANGED):
            return OutcomeVerdict.UNKNOWN
        if after.is_passing:
            return OutcomeVerdict.SAME if before.is_passing else OutcomeVerdict.BETTER
        if before.is_failing and after.has_broken_asset and before.impact_percent <= MIN_DOWN_PERCENT:
            return OutcomeVerdict.WORSE  # most visitors used to get a working page
        if trend is None:
            return OutcomeVerdict.SAME if before.is_failing else OutcomeVerdict.WORSE
        if trend is Trend.UNCLEAR:
            return OutcomeVerdict.UNKNOWN
        return OutcomeVerdict.BETTER if trend is Trend.LOWER else OutcomeVerdict.SAME


@dataclass(frozen=True)
class RegressionChange:
    """A latency in milliseconds, or a connection's error rate, that had failed the replaced release's verification."""

    source: str
    path: str
    is_latency: bool
    before: float
    after: float

    def describe(self) -> str:
        location = f"on {self.path}" if self.path else f"in the {self.source} connection"
        if self.is_latency:
            return f"Latency {location}: {self.before:,.0f} ms → {self.after:,.0f} ms."
        return f"Errors {location}: {format_percent(self.before)} → {format_percent(self.after)}."


def _describe_rate_change(paths: Sequence[PathOutcome]) -> str:
    """Return the mean error rate before and after, or "" if no path failed or one was not measured."""
    readings = [reading for row in paths for reading in (row.before, row.after)]
    if not all(row.is_passing or row.is_failing for row in readings) or not any(row.is_failing for row in readings):
        return ""
    before = format_percent(mean(row.before.impact_percent for row in paths))
    return f"{before} → {format_percent(mean(row.after.impact_percent for row in paths))}"


@dataclass(frozen=True)
class RunOutcome:
    """What was measured `assessed_after_seconds` after the run's approval. The conditions say what became of it.

    `has_regression` means that the verdict rests on a regression that verification found in both releases.
    Only earlier versions, which followed the target, set `has_ended`, `is_repaired` and `has_target_recovered`.
    """

    verdict: OutcomeVerdict
    reason: str
    paths: tuple[PathOutcome, ...] = ()
    has_ended: bool = False
    is_repaired: bool = False
    has_regression: bool = False
    has_target_recovered: bool = False
    regressions: tuple[RegressionChange, ...] = ()
    assessed_after_seconds: float | None = None

    @classmethod
    def parse(cls, stored: Mapping[str, Any]) -> Self:
        paths = tuple(
            PathOutcome(row["path"], _parse_reading(row["before"]), _parse_reading(row["after"]))
            for row in stored["paths"]
        )
        return cls(
            OutcomeVerdict(stored["verdict"]),
            stored["reason"],
            paths,
            has_ended=stored["has_ended"],
            is_repaired=stored["is_repaired"],
            has_regression=stored.get("has_regression", False),
            has_target_recovered=stored.get("has_target_recovered", False),
            regressions=tuple(parse_stored(RegressionChange, row) for row in stored.get("regressions", [])),
            assessed_after_seconds=stored.get("assessed_after_seconds"),
        )

    @property
    def figures(self) -> str:
        """Each figure that was at fault, before and after the run. The error rate needs every path at both times."""
        sentences = [row.describe() for row in self.regressions]
        # Learned pages are listed only if they failed, so a mean over them would be no rate of the site.
        learned = [row for row in self.paths if row.before.is_learned or row.after.is_learned]
        monitored = [row for row in self.paths if row not in learned]
        groups = {"Errors": [row for row in monitored if row.path] or monitored}
        groups |= {f"Errors on {row.path}": [row] for row in learned}
        rates = [f"{label}: {change}." for label, paths in groups.items() if (change := _describe_rate_change(paths))]
        return " ".join([*rates, *sentences])

    @property
    def has_remaining_fault(self) -> bool:
        """Whether the target was measured as faulty too. A better outcome is then an improvement, but no recovery."""
        return self.has_regression or bool(self.failing_after)

    @property
    def has_helped(self) -> bool:
        """Whether the failure ended or got smaller."""
        return self.verdict is OutcomeVerdict.BETTER

    @property
    def has_recovered(self) -> bool:
        """Whether the run ended the failure."""
        return self.has_helped and not self.has_remaining_fault

    @property
    def is_ineffective(self) -> bool:
        """Whether the same failure continued on the target."""
        return self.verdict is OutcomeVerdict.SAME

    @property
    def is_worse(self) -> bool:
        """Whether the target was measured as worse, whatever has happened since."""
        return self.verdict is OutcomeVerdict.WORSE

    @property
    def made_worse(self) -> bool:
        """Whether the target was worse, and was not repaired. It stays true after an undo."""
        return self.is_worse and not self.is_repaired

    @property
    def has_left_failure(self) -> bool:
        """Whether the service failed on the target, be it less, as much or more than before."""
        return self.is_adverse or self.is_ineffective

    @property
    def is_adverse(self) -> bool:
        return self.is_worse or self.has_remaining_fault

    @property
    def is_unknown(self) -> bool:
        return self.verdict is OutcomeVerdict.UNKNOWN

    @property
    def compared_paths(self) -> list[PathOutcome]:
        """Omit the paths that had no result yet when others settled the verdict. They are not read again."""
        return [row for row in self.paths if self.is_unknown or row.after.state is not PathState.UNKNOWN]

    @property
    def worse_paths(self) -> list[PathOutcome]:
        return [row for row in self.paths if row.verdict is OutcomeVerdict.WORSE]

    @property
    def failing_before(self) -> list[str]:
        return [row.path for row in self.paths if row.before.is_failing]

    @property
    def failing_after(self) -> list[str]:
        return [row.path for row in self.paths if row.after.is_failing]

    @property
    def changed_after(self) -> list[str]:
        return [row.path for row in self.paths if row.after.state is PathState.CHANGED]


def match_helped(prefix: str = "") -> Q:
    return _match_stored(prefix, verdict=OutcomeVerdict.BETTER)


def match_ineffective(prefix: str = "") -> Q:
    return _match_stored(prefix, verdict=OutcomeVerdict.SAME)


def match_made_worse(prefix: str = "") -> Q:
    return _match_stored(prefix, verdict=OutcomeVerdict.WORSE, is_repaired=False)


def match_target_recovered(prefix: str = "") -> Q:
    return _match_stored(prefix, has_target_recovered=True)


def _match_stored(prefix: str, **values: object) -> Q:
    # Without the second lookup, the result is NULL instead of false for a run that has no outcome.
    return Q(**{f"{prefix}stored_outcome__contains": values, f"{prefix}stored_outcome__isnull": False})


def _parse_reading(stored: Mapping[str, Any]) -> PathReading:
    errors = parse_stored(ErrorCounts, stored["errors"]) if stored.get("errors") else None
    return parse_stored(PathReading, stored, state=PathState(stored["state"]), errors=errors)
