"""Reduces an environment's latest rounds to its current error rate and its failing paths. No I/O."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import NamedTuple

from apps.health.models import StoredPathResult, StoredResponse
from apps.health.path_types import UNAVAILABLE_STATUSES
from apps.health.periods import MAX_START_UP_DURATION
from apps.health.samples.error_rate import (
    MIN_RECOVERY_ROUNDS,
    ErrorSample,
    is_failing,
    is_passing,
    select_window,
    sum_samples,
    sum_window,
)

MIN_RECOVERY_REQUESTS = 10


class RecentRound(NamedTuple):
    """Fields of a `ProbeRound`. Only one with failures or an unclear page needs `paths` and `responses`."""

    requests: int
    failures: int
    at: datetime
    live_since: datetime | None
    paths: Mapping[str, StoredPathResult]
    responses: Mapping[str, StoredResponse]
    edge_failure: str = ""

    def has_failed(self, path: str, threshold_percent: float = 0) -> bool:
        """Return whether more than that share of the path's requests failed. "" is all paths together."""
        if not path:
            return 100 * self.failures > threshold_percent * self.requests
        result = self.paths.get(path)
        return result is not None and 100 * result["failures"] > threshold_percent * result["requests"]

    @property
    def failed_paths(self) -> list[str]:
        return [path for path, result in self.paths.items() if result["failures"]]

    @property
    def is_start_up(self) -> bool:
        """Whether it failed only because a release that had just gone live was not listening yet."""
        if not (self.failures and self.responses and self.live_since):
            return False
        statuses = {self.responses[path]["status"] for path in self.failed_paths}
        return self.at - self.live_since < MAX_START_UP_DURATION and statuses <= {None, *UNAVAILABLE_STATUSES}


@dataclass(frozen=True)
class CurrentErrors:
    """The rolling window of all paths together, and that of each failing one. Rounds without paths have the path ""."""

    total: ErrorSample
    failing_paths: Mapping[str, ErrorSample]
    is_starting: bool
    unclear_paths: Mapping[str, str]  # in the latest round, with the reason
    is_recovery_unconfirmed: bool = False
    # The rounds in the window of each path that is not passing, even if only one of them failed.
    paths_above_threshold: Mapping[str, Sequence[ErrorSample]] = field(default_factory=dict)


def summarize_rounds(rounds: Sequence[RecentRound], threshold_percent: float) -> CurrentErrors | None:
    """Return the current errors, or None if the latest round measured nothing. `rounds` is newest first."""
    is_starting = rounds[0].is_start_up
    if not rounds[0].failures:
        rounds = [row for row in rounds if not row.is_start_up]
    total = sum_window(ErrorSample(row.requests, row.failures, row.at, row.live_since) for row in rounds)
    if total is None:
        return None
    failing_paths, above_threshold = {}, {}
    for path, series in _iter_failed_series([row for row in rounds if row.requests]):
        window = select_window(series)
        if not is_passing(window, threshold_percent):
            above_threshold[path] = window
        if is_failing(window, threshold_percent):
            failing_paths[path] = sum_samples(window)
    unclear_paths = {path: response["detail"] for path, response in rounds[0].responses.items() if "detail" in response}
    is_unconfirmed = _is_recovery_unconfirmed(rounds, total)
    return CurrentErrors(total, failing_paths, is_starting, unclear_paths, is_unconfirmed, above_threshold)


def _is_recovery_unconfirmed(rounds: Sequence[RecentRound], total: ErrorSample) -> bool:
    """A release or the end of its warm-up starts a new window, whose first few requests may pass by chance."""
    has_just_failed = any(row.failures for row in rounds[:MIN_RECOVERY_ROUNDS])
    return has_just_failed and not total.failure_count and total.request_count < MIN_RECOVERY_REQUESTS


def _iter_failed_series(rounds: Sequence[RecentRound]) -> Iterator[tuple[str, list[ErrorSample]]]:
    """Yield the rounds of each path that had a failure.

    A round in which the path did not fail counts as a success, because a cached path is measured only when it fails.
    """
    if any(row.failures and not row.paths for row in rounds):
        yield "", [ErrorSample(row.requests, row.failures, row.at, row.live_since) for row in rounds]
    round_sizes = {path: row.paths[path]["requests"] for row in rounds for path in row.failed_paths}
    for path, size in round_sizes.items():
        series = []
        for row in rounds:
            result = row.paths.get(path) if row.failures else None
            requests, failures = (result["requests"], result["failures"]) if result else (size, 0)
            series.append(ErrorSample(requests, failures, row.at, row.live_since))
        yield path, series
