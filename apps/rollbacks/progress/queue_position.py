"""Finds the run that a rollback would have to wait for, its expected end, and whether it can be superseded."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

from apps.rollbacks.environment_queue import list_runs_ahead
from apps.rollbacks.models import Rollback
from apps.rollbacks.progress.forecast import estimate_recovery_at
from apps.rollbacks.states import RollbackState


@dataclass(frozen=True)
class RunAhead:
    """The run that is ahead in the queue. `ends_at` is None if unknown. A run that only monitors is superseded."""

    rollback: Rollback
    ends_at: datetime | None
    can_be_superseded: bool


def find_run_ahead(rollback: Rollback, now: datetime) -> RunAhead | None:
    """Return the run that a waiting rollback is queued behind, or None."""
    if rollback.state not in {RollbackState.AWAITING_APPROVAL, RollbackState.QUEUED}:
        return None
    runs = list_runs_ahead(rollback)
    if not runs:
        return None
    # A run that has made all its changes and is only watching its checks can be cut short, so it does not block.
    blocking_runs = [run for run in runs if not run.is_only_monitoring()]
    run = blocking_runs[0] if blocking_runs else runs[0]
    # An empty `blocker` gives the best case, in which no freeze or worker outage delays that run.
    ends_at = estimate_recovery_at(run, run.steps.all(), now, blocker="")
    return RunAhead(run, ends_at, can_be_superseded=not blocking_runs)
