"""Functions for zygote forks: advance a run or a group until it is idle or the process dies, or burn CPU."""

from __future__ import annotations

import time
from uuid import UUID

from django.db import OperationalError

from apps.core.clock import database_now
from apps.rollbacks.engine import loop
from apps.rollbacks.groups import coordinator
from apps.rollbacks.models import Rollback

IDLE_STATES = frozenset({"succeeded", "failed", "cancelled", "needs_operator", "paused"})
POLL_SECONDS = 0.1


def burn(*, seconds: float) -> None:
    """Busy-loop for `seconds`."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        pass


def coordinate() -> int:
    """Advance every unfinished group once. Exits early at the FAILPOINT, if set."""
    return coordinator.coordinate_unfinished()


def advance(*, rollback: str, within: float) -> str:
    """Advance a run until it is idle and return its state. Exits early at the FAILPOINT, if set."""
    deadline = time.monotonic() + within
    while time.monotonic() < deadline:
        try:
            loop.advance(UUID(rollback))
            run = Rollback.objects.get(pk=rollback)
        except OperationalError:  # connection timeout under load; retry like a worker
            time.sleep(POLL_SECONDS)
            continue
        if run.state in IDLE_STATES:
            return str(run.state)
        delay = (run.wake_at - database_now()).total_seconds() if run.wake_at else POLL_SECONDS
        time.sleep(min(1.0, max(POLL_SECONDS, delay)))  # until the run is due
    return str(Rollback.objects.get(pk=rollback).state)
