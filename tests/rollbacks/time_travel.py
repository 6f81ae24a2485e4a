"""Helpers that skip a run's waits by backdating its timestamps instead of sleeping."""

from __future__ import annotations

import time
from datetime import datetime, timedelta
from typing import Any

from django.db.models import DateTimeField, F
from django.utils import timezone

from apps.rollbacks.models import Attempt, Rollback, Step
from tests.db_triggers import constraints_disabled


def fast_forward(rollback: Rollback, outside: Any) -> float:
    """Skip ahead until the run is due, in the database and the simulators. Return the seconds skipped.

    Every timestamp in the run's rows is backdated by that amount.
    """
    seconds = _get_seconds_until_due(rollback)
    if not seconds:
        return 0.0
    outside.advance(seconds)
    backdate_run(rollback, timedelta(seconds=seconds))
    return seconds


def backdate_run(rollback: Rollback, elapsed: timedelta) -> None:
    """Backdate all timestamps of a run, its steps and its attempts."""
    with constraints_disabled():
        backdate_rows(Rollback.objects.filter(pk=rollback.pk), elapsed)
        backdate_rows(Step.objects.filter(rollback=rollback), elapsed)
        backdate_rows(Attempt.objects.filter(rollback=rollback), elapsed)
        for step in Step.objects.filter(rollback=rollback, hold_progress__isnull=False):
            Step.objects.filter(pk=step.pk).update(hold_progress=_backdate_hold_state(step.hold_progress, elapsed))


def sleep_until_due(rollback: Rollback) -> float:
    """Sleep until the run is due. Return 0.0, because no time is skipped."""
    time.sleep(_get_seconds_until_due(rollback))
    return 0.0


def backdate_rows(rows: Any, elapsed: timedelta) -> None:
    """Backdate every timestamp in these rows. Their database triggers must be disabled."""
    timestamp_fields = [field.name for field in rows.model._meta.fields if isinstance(field, DateTimeField)]
    rows.update(**{name: F(name) - elapsed for name in timestamp_fields})


def _get_seconds_until_due(rollback: Rollback) -> float:
    due_at = rollback.lease_expires_at or rollback.wake_at
    return max(0.0, (due_at - timezone.now()).total_seconds() + 0.001) if due_at else 0.0


def _backdate_hold_state(holding: dict[str, Any], elapsed: timedelta) -> dict[str, Any]:
    timestamps = {name: holding[name] for name in ("looked_at", "since") if holding[name]}
    return holding | {
        name: (datetime.fromisoformat(timestamp) - elapsed).isoformat() for name, timestamp in timestamps.items()
    }
