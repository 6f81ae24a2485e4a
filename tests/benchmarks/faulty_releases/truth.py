"""Decides from the visitors' records alone whether a release was faulty."""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from statistics import median

from tests.benchmarks.faulty_releases.visitors import PageView

MAX_FAILED_PERCENT, MAX_SLOWDOWN, TOLERATED_OUTAGE_SECONDS = 1, 3, 15
MIN_VIEWS_PER_PATH = 10
MIN_NOTICEABLE_SECONDS = 0.05  # keeps the ratio meaningful for a page that the proxy serves in a millisecond


@dataclass(frozen=True)
class Truth:
    """What visitors saw. `sustained_failed_percent` omits the worst outage; `slowdown` is that of the worst path."""

    page_views: int
    failed_percent: float
    sustained_failed_percent: float
    slowdown: float | None

    @property
    def is_faulty(self) -> bool:
        return self.sustained_failed_percent > MAX_FAILED_PERCENT or (self.slowdown or 0) > MAX_SLOWDOWN


def measure_truth(baseline: Sequence[PageView], candidate: Sequence[PageView]) -> Truth:
    """Compare the candidate's page views after its warm-up with those of the baseline."""
    failure_times = sorted(view.started_at for view in candidate if view.problem)
    failures_per_outage = [
        bisect_right(failure_times, started_at + TOLERATED_OUTAGE_SECONDS) - index
        for index, started_at in enumerate(failure_times)
    ]
    sustained_failures = len(failure_times) - max(failures_per_outage, default=0)
    before, after = _get_median_seconds(baseline), _get_median_seconds(candidate)
    return Truth(
        page_views=len(candidate),
        failed_percent=100 * len(failure_times) / max(len(candidate), 1),
        sustained_failed_percent=100 * sustained_failures / max(len(candidate), 1),
        slowdown=max((after[path] / before[path] for path in before.keys() & after.keys()), default=None),
    )


def _get_median_seconds(page_views: Sequence[PageView]) -> dict[str, float]:
    """Return the median load time of each path that has enough successful views."""
    durations = defaultdict(list)
    for view in page_views:
        if not view.problem:
            durations[view.path].append(view.seconds)
    return {
        path: max(median(seconds), MIN_NOTICEABLE_SECONDS)
        for path, seconds in durations.items()
        if len(seconds) >= MIN_VIEWS_PER_PATH
    }
