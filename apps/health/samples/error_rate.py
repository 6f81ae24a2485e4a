"""The rolling window behind every displayed error rate: the chart's points, its readings and the health text."""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta
from itertools import pairwise, takewhile
from typing import NamedTuple

from rollback_portal.text import format_count

MIN_WINDOW = timedelta(minutes=1)
MAX_WINDOW = timedelta(minutes=5)
MIN_SAMPLE_SIZE = 30  # the window grows towards MAX_WINDOW until it holds this many requests
# MIN_WINDOW at the shortest probe interval, or MIN_SAMPLE_SIZE single requests, and one more to recognise an outage.
MAX_ROUNDS_PER_WINDOW = 31
MIN_FAILED_ROUNDS = 2  # a single one is common in a healthy service
MIN_RECOVERY_TIME = timedelta(minutes=1)
MIN_RECOVERY_ROUNDS = 3
MAX_FAILURE_GAP = timedelta(minutes=2)  # extended for checks with a longer interval
RECOVERY_GAP_FACTOR = 4  # intermittent failures must stay away this many times longer than they did before


class ErrorSample(NamedTuple):
    """Request and failure counts. `measured_at` is the time of the latest round, and `span` reaches to the earliest.

    `live_since` is that of the `ProbeRound`.
    """

    request_count: int
    failure_count: int
    measured_at: datetime
    live_since: datetime | None = None
    span: timedelta = timedelta(0)

    @property
    def percent(self) -> float:
        """The error rate, 0 to 100."""
        return 100.0 * self.failure_count / self.request_count

    @property
    def minutes(self) -> int:
        """The length of the window. It counts the minute in progress, so it is never 0."""
        return math.floor(self.span / timedelta(minutes=1)) + 1

    @property
    def description(self) -> str:
        """The sample size and window, such as "24 of 72 requests in 1 min"."""
        return f"{self.failure_count} of {format_count(self.request_count, 'request')} in {self.minutes} min"


def sum_window(rounds: Iterable[ErrorSample]) -> ErrorSample | None:
    """Total the rounds of `select_window`, or return None if the last round sent no requests."""
    window = select_window(list(rounds))
    return sum_samples(window) if window else None


def sum_samples(window: Sequence[ErrorSample]) -> ErrorSample:
    """Total one or more samples, which are given newest first."""
    return window[0]._replace(
        request_count=sum(sample.request_count for sample in window),
        failure_count=sum(sample.failure_count for sample in window),
        span=window[0].measured_at - window[-1].measured_at,
    )


def select_window(rounds: Sequence[ErrorSample]) -> Sequence[ErrorSample]:
    """Return the rounds that describe the present, newest first. They never mix releases, or one with its warm-up."""
    if not rounds or not rounds[0].request_count:
        return []
    latest = rounds[0]
    same_release = list(takewhile(lambda sample: sample.live_since == latest.live_since, rounds))
    window = []
    request_count = 0
    for sample in drop_recovered_failures(same_release):
        if latest.measured_at - sample.measured_at >= (MIN_WINDOW if request_count >= MIN_SAMPLE_SIZE else MAX_WINDOW):
            break
        window.append(sample)
        request_count += sample.request_count
    return window


def is_passing(rounds: Sequence[ErrorSample], threshold_percent: float) -> bool:
    """Return whether one path's rounds, newest first, are within the threshold."""
    percent = 100 * sum(row.failure_count for row in rounds) / sum(row.request_count for row in rounds)
    # The rate of a long period can hide an outage at its end.
    is_down = all(row.percent > threshold_percent and row.percent == 100 for row in rounds[:MIN_FAILED_ROUNDS])
    return percent <= threshold_percent and not is_down


def is_failing(rounds: Sequence[ErrorSample], threshold_percent: float) -> bool:
    """Return whether one path's rounds, newest first, exceed the threshold because of repeated failures."""
    failed_count = sum(row.failure_count > 0 for row in rounds)
    return failed_count >= MIN_FAILED_ROUNDS and not is_passing(rounds, threshold_percent)


def drop_recovered_failures(rounds: Sequence[ErrorSample]) -> Sequence[ErrorSample]:
    """Return the rounds since the last failure if they show a recovery, and otherwise all rounds. Newest first."""
    failed_indexes = [index for index, sample in enumerate(rounds) if sample.failure_count]
    if not failed_indexes:
        return rounds
    success_count = failed_indexes[0]
    longest_gap = max((older - newer - 1 for newer, older in pairwise(failed_indexes)), default=0)
    has_recovered = (
        sum(sample.request_count > 0 for sample in rounds[:success_count])
        >= MIN_RECOVERY_ROUNDS + RECOVERY_GAP_FACTOR * longest_gap
        and rounds[0].measured_at - rounds[success_count].measured_at >= MIN_RECOVERY_TIME
    )
    return rounds[:success_count] if has_recovered else rounds


def get_max_failure_gap(interval_seconds: float) -> timedelta:
    """Return how far apart two failed rounds of one streak can be."""
    return max(MAX_FAILURE_GAP, timedelta(seconds=2 * interval_seconds))


def find_streak_start(
    failure_times: Iterable[datetime], until: datetime, max_gap: timedelta = MAX_FAILURE_GAP
) -> datetime:
    """Return the start of the unbroken failure streak leading up to `until`. Pass the latest failure first."""
    streak_start = until
    for failed_at in failure_times:
        if streak_start - failed_at > max_gap:
            break
        streak_start = failed_at
    return streak_start
