"""The format of durations in messages and on pages. static/js/formatting.js mirrors it."""

from __future__ import annotations

from datetime import timedelta

MIN_HOURS_SHOWN_AS_DAYS = 48


def format_duration(duration: timedelta | float) -> str:
    """Format a timedelta or seconds in the two largest units: "40s", "3m 5s", "26h 10m", "4 days 3h".

    A negative duration, which occurs when a clock is set back, is "0s".
    """
    total_seconds = duration.total_seconds() if isinstance(duration, timedelta) else duration
    whole_seconds = max(round(total_seconds), 0)
    minutes, seconds = divmod(whole_seconds, 60)
    hours, minutes = divmod(minutes, 60)
    if hours >= MIN_HOURS_SHOWN_AS_DAYS:
        days, hours = divmod(hours, 24)
        return f"{days} days {hours}h" if hours else f"{days} days"
    if hours:
        return f"{hours}h {minutes}m" if minutes else f"{hours}h"
    if minutes:
        return f"{minutes}m {seconds}s" if seconds else f"{minutes}m"
    return f"{seconds}s"
