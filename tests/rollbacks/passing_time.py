"""Time that passes at once: what a run waits for is moved nearer, instead of waiting for it."""

from __future__ import annotations

import time
from datetime import datetime, timedelta
from typing import Any

from django.db.models import DateTimeField, F
from django.utils import timezone

from apps.rollbacks.models import Attempt, Rollback, Step
from tests.unguarded import without_rules


def let_pass(rollback: Rollback, outside: Any) -> float:
    """Let the time pass until somebody should advance the run, here and outside. Returns how many seconds that was.

    Every moment in the rows of the run is so much longer ago, as it would be after waiting.
    """
    seconds = _until_due(rollback)
    if not seconds:
        return 0.0
    outside.advance(seconds)
    grow_older(rollback, timedelta(seconds=seconds))
    return seconds


def grow_older(rollback: Rollback, passed: timedelta) -> None:
    """Let everything of a run have happened so much earlier."""
    with without_rules():
        move_back(Rollback.objects.filter(pk=rollback.pk), passed)
        move_back(Step.objects.filter(rollback=rollback), passed)
        move_back(Attempt.objects.filter(rollback=rollback), passed)
        for step in Step.objects.filter(rollback=rollback, holding__isnull=False):
            Step.objects.filter(pk=step.pk).update(holding=_earlier(step.holding, passed))


def wait(rollback: Rollback) -> float:
    """Wait until somebody should advance the run. Returns 0.0: no more time has passed than on the clock."""
    time.sleep(_until_due(rollback))
    return 0.0


def move_back(rows: Any, passed: timedelta) -> None:
    """Let every moment in these rows be so much longer ago. No rule of theirs may be on."""
    moments = [field.name for field in rows.model._meta.fields if isinstance(field, DateTimeField)]
    rows.update(**{name: F(name) - passed for name in moments})


def _until_due(rollback: Rollback) -> float:
    moment = rollback.lease_expires_at or rollback.wake_at
    return max(0.0, (moment - timezone.now()).total_seconds() + 0.001) if moment else 0.0


def _earlier(holding: dict[str, Any], passed: timedelta) -> dict[str, Any]:
    moments = {name: holding[name] for name in ("looked_at", "since") if holding[name]}
    return holding | {name: (datetime.fromisoformat(at) - passed).isoformat() for name, at in moments.items()}
