"""Tracks how long a check has passed continuously, and whether it can still reach its hold time. Pure functions.

A failed poll resets the count. Time does not count while the source is unreadable. While no polling happens (a pause, a
freeze, no worker), both the count and the step's timeout are suspended.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from apps.rollbacks.models import StoredHold

POLLS_PER_HOLD = 30  # evenly spaced over the hold time


MIN_POLL_SECONDS, MAX_POLL_SECONDS = 2.0, 30.0
MIN_FINAL_POLL_SECONDS = 0.05


MAX_POLL_DELAY_SECONDS = 60.0  # a later poll means that polling had stopped


@dataclass(frozen=True)
class HoldProgress:
    """The progress of a check that must pass continuously for `required`. `unobserved` is time without polling."""

    required: timedelta
    polled_at: datetime
    passing_since: datetime | None = None
    unobserved: timedelta = timedelta()

    @property
    def passed_for(self) -> timedelta:
        """How long the check has passed without interruption."""
        return self.polled_at - self.passing_since if self.passing_since else timedelta()

    @property
    def is_complete(self) -> bool:
        return self.passing_since is not None and self.passed_for >= self.required

    @property
    def completes_at(self) -> datetime | None:
        """When the hold time will be reached if the check keeps passing."""
        return self.passing_since + self.required if self.passing_since else None

    @property
    def next_poll_seconds(self) -> float:
        """The delay until the next poll of a check that must keep passing for the `required` duration."""
        even_interval = self.required.total_seconds() / POLLS_PER_HOLD
        interval = min(max(even_interval, MIN_POLL_SECONDS), MAX_POLL_SECONDS)
        if self.passing_since is None:
            return interval
        # Shorten the last delay, so that the final poll happens as soon as the duration is reached.
        seconds_left = (self.required - self.passed_for).total_seconds()
        return max(MIN_FINAL_POLL_SECONDS, min(interval, seconds_left))

    def will_time_out(self, started_at: datetime, timeout: timedelta) -> bool:
        """Return True if the step will time out before the check can have passed for the required duration."""
        # The timeout is extended by any time in which no worker polled, and by one last poll.
        poll_interval = timedelta(seconds=self.next_poll_seconds)
        deadline = started_at + timeout + self.unobserved + poll_interval
        # `completes_at` is None if the check is not passing, so the whole duration is still to come.
        earliest_completion = self.completes_at or (self.polled_at + self.required)
        return earliest_completion > deadline

    def as_row(self) -> StoredHold:
        """Serialize for `Step.hold_progress`."""
        return {
            "needed_seconds": self.required.total_seconds(),
            "looked_at": self.polled_at.isoformat(),
            "since": self.passing_since.isoformat() if self.passing_since else None,
            "lost_seconds": self.unobserved.total_seconds(),
        }


def parse_progress(stored: StoredHold | None) -> HoldProgress | None:
    """Deserialize `Step.hold_progress`. Return None before the first poll."""
    if not stored:
        return None
    return HoldProgress(
        required=timedelta(seconds=stored["needed_seconds"]),
        polled_at=datetime.fromisoformat(stored["looked_at"]),
        passing_since=datetime.fromisoformat(stored["since"]) if stored["since"] else None,
        unobserved=timedelta(seconds=stored["lost_seconds"]),
    )


def apply_poll(previous: HoldProgress | None, passing: bool | None, now: datetime, required: timedelta) -> HoldProgress:
    """Update the progress of a check that must pass continuously for `required`, after one more poll.

    `passing` is the result of that poll, or None if the data source could not be read.
    """
    if previous is None:
        return HoldProgress(required, polled_at=now, passing_since=now if passing else None)

    elapsed = now - previous.polled_at
    # The time before a late poll was not observed. `elapsed` is negative if the clock was set back.
    on_schedule = 0 <= elapsed.total_seconds() <= MAX_POLL_DELAY_SECONDS + previous.next_poll_seconds
    unobserved = timedelta() if on_schedule else elapsed

    if passing is False:
        passing_since = None
    elif previous.passing_since is None:
        passing_since = now if passing else None
    else:
        # Time without a reading does not count as passing, so move the start of the streak forward by that much.
        time_without_reading = elapsed if passing is None else unobserved
        passing_since = previous.passing_since + time_without_reading
    return replace(previous, polled_at=now, passing_since=passing_since, unobserved=previous.unobserved + unobserved)
