"""Finds the short periods in which the public URL was unavailable, as during a start or one restart. No I/O."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import takewhile

from apps.deployments.models import PUBLIC_URL_SOURCE
from apps.health.models import VerificationSample
from apps.health.window import Interval, Window

MAX_INTERRUPTION = timedelta(seconds=45)  # from the first failed sample to the last


@dataclass(frozen=True)
class Interruptions:
    """Neither fails a release. Samples from the `start_up` are ignored, whereas a `restart` can prevent a pass."""

    start_up: Interval | None = None
    restart: Interval | None = None


def find_interruptions(samples: Sequence[VerificationSample], window: Window) -> Interruptions:
    """Return the brief unavailability at the start of the window, and any other if it is brief and the only one."""
    measurements = [sample for sample in samples if sample.source == PUBLIC_URL_SOURCE and not sample.problem]
    times = sorted({sample.measured_at for sample in measurements})
    down_times = {sample.measured_at for sample in measurements if sample.unavailable}
    leading_times = list(takewhile(down_times.__contains__, times))
    start_up = None
    has_started = 0 < len(leading_times) < len(times)
    if has_started and _is_brief(leading_times) and leading_times[0] <= window.first_sample_at + MAX_INTERRUPTION:
        start_up = Interval(window.start, leading_times[-1])
        down_times.difference_update(leading_times)
    later_times = sorted(down_times)
    restart = Interval(later_times[0], later_times[-1]) if later_times and _is_brief(later_times) else None
    return Interruptions(start_up, restart)


def is_affected(sample: VerificationSample, interruption: Interval | None) -> bool:
    """Return True if the interruption can explain the sample's failures."""
    if interruption is None or not sample.failures:
        return False
    if sample.source == PUBLIC_URL_SOURCE:
        return sample.unavailable == sample.failures and interruption.start <= sample.measured_at <= interruption.end
    # A connection may count a proxy's errors. The outage can extend beyond the samples that saw it.
    return (
        sample.started_at <= interruption.end + MAX_INTERRUPTION / 3
        and sample.measured_at >= interruption.start - MAX_INTERRUPTION / 3
    )


def _is_brief(times: Sequence[datetime]) -> bool:
    return times[-1] - times[0] < MAX_INTERRUPTION
