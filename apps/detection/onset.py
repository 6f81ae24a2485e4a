"""Estimates when a problem began. Using the time its trigger was met would make time to detect always zero."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime, timedelta

from apps.deployments.models import Environment
from apps.detection.measurement import get_counted_reports
from apps.detection.trigger import MAX_READING_GAP
from apps.health.samples import list_failure_times
from apps.playbooks.definition import Trigger

MAX_LOOKBACK = timedelta(hours=1)  # older failures are a separate problem


def estimate_onset(environment: Environment, trigger: Trigger, since: datetime) -> datetime:
    """Estimate when a problem began, from probe failures and user reports. It breached its threshold at `since`."""
    streak_start = find_streak_start(list_failure_times(environment, since - MAX_LOOKBACK, since), since)

    reports = get_counted_reports(environment, trigger, since)
    first_reported_at = reports.order_by("reported_at").values_list("reported_at", flat=True).first()
    return min(streak_start, first_reported_at or since)


def find_streak_start(failure_times: Iterable[datetime], since: datetime) -> datetime:
    """Return the start of the unbroken failure streak leading up to `since`. Pass the latest failure first."""
    streak_start = since
    for failed_at in failure_times:
        if streak_start - failed_at > MAX_READING_GAP:
            break
        streak_start = failed_at
    return streak_start
