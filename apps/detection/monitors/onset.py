"""Estimates when a problem began. Using the time its trigger was met would make time to detect always zero."""

from __future__ import annotations

from datetime import datetime, timedelta

from apps.deployments.models import Environment
from apps.detection.monitors.measurement import get_counted_reports
from apps.health.onset import find_first_failed_check
from apps.playbooks.definition import Trigger

MAX_LOOKBACK = timedelta(hours=1)  # older failures are a separate problem


def estimate_onset(environment: Environment, trigger: Trigger, since: datetime) -> datetime:
    """Estimate when a problem began, from probe failures and user reports. It breached its threshold at `since`."""
    streak_start = find_first_failed_check(environment, since - MAX_LOOKBACK, since)

    reports = get_counted_reports(environment, trigger, since)
    first_reported_at = reports.order_by("reported_at").values_list("reported_at", flat=True).first()
    return min(streak_start, first_reported_at or since)
