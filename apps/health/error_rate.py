"""The rolling window behind every displayed error rate: the chart's points, its readings and the health text."""

from __future__ import annotations

import math
from collections.abc import Iterable
from datetime import datetime, timedelta
from typing import NamedTuple

MIN_WINDOW = timedelta(minutes=1)
MAX_WINDOW = timedelta(minutes=5)
MIN_SAMPLE_SIZE = 30  # the window grows towards MAX_WINDOW until it holds this many requests
MAX_ROUNDS_PER_WINDOW = 30  # MIN_WINDOW at the shortest probe interval, or MIN_SAMPLE_SIZE single requests


class ErrorSample(NamedTuple):
    """Request and failure counts. `measured_at` is the time of the latest round, and `span` reaches to the earliest.

    `live_since` identifies the release that was live.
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
    def description(self) -> str:
        """The sample size and window, such as "24 of 72 requests in 1 min"."""
        minutes = math.floor(self.span / timedelta(minutes=1)) + 1  # count the minute in progress, so never "0 min"
        noun = "request" if self.request_count == 1 else "requests"
        return f"{self.failure_count} of {self.request_count} {noun} in {minutes} min"


def sum_window(rounds: Iterable[ErrorSample]) -> ErrorSample | None:
    """Total the requests and failures of the latest probe rounds, or return None if the last round sent no requests.

    `rounds` is newest first. The window never mixes two releases.
    """
    samples = iter(rounds)
    latest = next(samples, None)
    if latest is None or not latest.request_count:
        return None

    window_end = latest.measured_at
    request_count = latest.request_count
    failure_count = latest.failure_count
    window_length = latest.span
    for sample in samples:
        age = window_end - sample.measured_at
        has_enough_requests = request_count >= MIN_SAMPLE_SIZE
        max_age = MIN_WINDOW if has_enough_requests else MAX_WINDOW
        if age >= max_age or sample.live_since != latest.live_since:
            break
        request_count += sample.request_count
        failure_count += sample.failure_count
        window_length = age
    return ErrorSample(request_count, failure_count, window_end, latest.live_since, window_length)
