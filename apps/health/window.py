"""An observation window and its sampling schedule. No I/O."""

from __future__ import annotations

import math
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime, timedelta

MINUTE = timedelta(minutes=1)

MAX_WARM_UP = MINUTE
WARM_UP_FRACTION = 1 / 12

TARGET_SAMPLES = 120
MIN_SAMPLE_INTERVAL = timedelta(seconds=5)
MAX_SAMPLE_INTERVAL = MINUTE
TARGET_REQUESTS = 300  # without a failure, this shows an error rate below 1% at 95% confidence
MAX_REQUESTS_PER_SAMPLE = 12

TARGET_READINGS = 15
MAX_READING_MINUTES = 5
MIN_READINGS_FOR_WARM_UP = 5

COVERAGE_SLICES = 6
MIN_COVERED_SLICES = 4


@dataclass(frozen=True)
class Interval:
    """The time that a sample covers."""

    start: datetime
    end: datetime


@dataclass(frozen=True)
class Window(Interval):
    """The period for which a release is observed. `end` includes the `extension`."""

    extension: timedelta = timedelta(0)

    @property
    def length(self) -> timedelta:
        return self.end - self.start

    @property
    def first_sample_at(self) -> datetime:
        """When sampling of the public URL starts. Errors during the switch are common in healthy releases."""
        return self.start + min(self.length * WARM_UP_FRACTION, MAX_WARM_UP)

    @property
    def sample_interval(self) -> timedelta:
        """The time between samples of the public URL."""
        return min(max(self.length / TARGET_SAMPLES, MIN_SAMPLE_INTERVAL), MAX_SAMPLE_INTERVAL)

    @property
    def requests_per_sample(self) -> int:
        sample_count = self.length / self.sample_interval
        return min(math.ceil(TARGET_REQUESTS / sample_count), MAX_REQUESTS_PER_SAMPLE)

    @property
    def reading_minutes(self) -> int:
        """The time between readings of a connection's metrics, which is also the time that each one covers."""
        return min(max(self.length // MINUTE // TARGET_READINGS, 1), MAX_READING_MINUTES)

    def get_next_reading_at(self, now: datetime) -> datetime | None:
        """Return the end of the current interval, when its metrics are read, or None if that is after the window."""
        interval = self.reading_minutes * MINUTE
        elapsed_intervals = (now - self.start) // interval
        # The first interval covers the release's warm-up, so skip it if the window has enough others.
        can_skip_warm_up = self.length >= MIN_READINGS_FOR_WARM_UP * interval
        skipped_intervals = 1 if can_skip_warm_up else 0
        interval_start = self.start + max(elapsed_intervals, skipped_intervals) * interval
        reading_at = interval_start + interval
        return reading_at if reading_at <= self.end else None

    def get_progress(self, now: datetime) -> float:
        """Return the elapsed fraction of the window, from 0 to 1."""
        return min(max((now - self.start) / self.length, 0.0), 1.0)

    def is_covered_by(self, intervals: Iterable[Interval]) -> bool:
        """Return True if the sampled intervals are spread across the window, rather than bunched in one part of it."""
        slice_length = self.length / COVERAGE_SLICES
        covered_slices: set[int] = set()
        for interval in intervals:
            first_slice = (interval.start - self.start) // slice_length
            last_slice = (interval.end - self.start) // slice_length
            covered_slices.update(range(max(first_slice, 0), min(last_slice + 1, COVERAGE_SLICES)))
        return len(covered_slices) >= MIN_COVERED_SLICES
