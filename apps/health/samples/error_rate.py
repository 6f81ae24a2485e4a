"""The rolling window behind every displayed error rate: the chart's points, its readings and the health text."""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta
from itertools import takewhile
from typing import NamedTuple

from rollback_portal.text import format_count

MIN_WINDOW = timedelta(minutes=1)
MAX_WINDOW = timedelta(minutes=5)
MIN_SAMPLE_SIZE = 30  # the window grows towards MAX_WINDOW until it holds this many requests
# MIN_WINDOW at the shortest probe interval, or MIN_SAMPLE_SIZE single requests, and one more to recognise an outage.
MAX_ROUNDS_PER_WINDOW = 31
MIN_RECOVERY_ROUNDS = 6
MIN_OUTAGE_REQUESTS = 2  # a single failure may be one of many scattered ones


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
    def description(self) -> str:
        """The sample size and window, such as "24 of 72 requests in 1 min"."""
        minutes = math.floor(self.span / timedelta(minutes=1)) + 1  # count the minute in progress, so never "0 min"
        return f"{self.failure_count} of {format_count(self.request_count, 'request')} in {minutes} min"


def sum_window(rounds: Iterable[ErrorSample]) -> ErrorSample | None:
    """Total the requests and failures of the latest probe rounds, or return None if the last round sent no requests.

    `rounds` is newest first. The window never mixes two releases, or a release with its warm-up.
    """
    samples = iter(_drop_recovered_outage(list(rounds)))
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


def _drop_recovered_outage(rounds: Sequence[ErrorSample]) -> Sequence[ErrorSample]:
    """Return the rounds since a total outage if they all succeeded for MIN_WINDOW, and otherwise all rounds."""
    successes = list(takewhile(lambda sample: not sample.failure_count, rounds))
    outage = list(takewhile(lambda sample: sample.failure_count == sample.request_count, rounds[len(successes) :]))
    has_recovered = (
        sum(sample.failure_count for sample in outage) >= MIN_OUTAGE_REQUESTS
        and len(successes) >= MIN_RECOVERY_ROUNDS
        and successes[0].measured_at - outage[0].measured_at >= MIN_WINDOW
    )
    return successes if has_recovered else rounds
