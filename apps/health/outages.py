"""Measures how long and how fully synthetic checks have failed, which decides whether people are told."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta
from itertools import takewhile

from apps.deployments.models import Environment
from apps.health.onset import find_first_failed_check
from apps.health.samples import RecentRound, filter_measured

MIN_OUTAGE_DURATION = timedelta(minutes=1)
MIN_FAILED_ROUNDS = 5  # or as many as fit in that time, so that two stray errors wake no one
MAX_ROUNDS = 100


def list_streak_times(environment: Environment, earliest: datetime, until: datetime) -> list[datetime]:
    """Return the streak of failed rounds that leads up to `until`, latest first, without those of a start-up."""
    since = find_first_failed_check(environment, earliest, until)
    failed = environment.probe_rounds.filter(failures__gt=0, at__gte=since).order_by("-at")
    rounds = [RecentRound(*row) for row in failed.values_list(*RecentRound._fields)[:MAX_ROUNDS]]
    times = [row.at for row in rounds if not row.is_start_up]
    return [*times, since] if len(rounds) == MAX_ROUNDS else times


def is_sustained(environment: Environment, failure_times: Sequence[datetime]) -> bool:
    interval = timedelta(seconds=environment.monitoring.interval_seconds)
    min_count = min(MIN_FAILED_ROUNDS, MIN_OUTAGE_DURATION // interval + 1)
    return len(failure_times) >= min_count and failure_times[0] - failure_times[-1] >= MIN_OUTAGE_DURATION


def is_total_outage(environment: Environment, failure_times: Sequence[datetime]) -> bool:
    """Return whether a streak ends with a sustained time in which every request failed."""
    measured = filter_measured(failure_times[-1]).filter(environment=environment, at__lte=failure_times[0])
    rounds = measured.only("at", "requests", "failures").order_by("-at")[:MAX_ROUNDS]
    return is_sustained(environment, [row.at for row in takewhile(lambda row: row.failures == row.requests, rounds)])


def was_passing(environment: Environment, since: datetime, until: datetime) -> bool:
    """Return whether the last round that measured something in the interval had no failure."""
    latest = filter_measured(since, until).filter(environment=environment).order_by("at").last()
    return latest is not None and not latest.failures
