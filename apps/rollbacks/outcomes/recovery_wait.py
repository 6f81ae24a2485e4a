"""The wait between a successful run and the measurements that can confirm a recovery."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import takewhile

from apps.deployments.models import Environment
from apps.health.paths import find_last_failure
from apps.health.samples import MIN_RECOVERY_ROUNDS, MIN_RECOVERY_TIME
from apps.health.status import Health, WarningKind
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.path_comparison import get_window
from apps.rollbacks.outcomes.results import list_unassessed_ids


@dataclass(frozen=True)
class RecoveryWait:
    """An estimate, which assumes that the remaining checks pass. `seconds_left` is 0 if one is late."""

    seconds_elapsed: int
    seconds_left: int

    @property
    def total_seconds(self) -> int:
        return self.seconds_elapsed + max(self.seconds_left, 1)  # the progress bar is never full


def find_recovery_wait(run: Rollback, health: Health, now: datetime) -> RecoveryWait | None:
    """Return the wait for a recovery that is not confirmed, or None if there is a problem or waiting would not help."""
    assert run.finished_at is not None
    if health.exceeds_threshold or any(warning.kind is not WarningKind.AWAITING_CHECK for warning in health.warnings):
        return None
    if health.is_awaiting_check or health.is_recovery_unconfirmed:
        ends_at = _estimate_last_check(run.environment)
    else:
        ends_at = _estimate_verdict(run, now)
    if ends_at is None:
        return None
    elapsed, left = now - run.finished_at, ends_at - now
    return RecoveryWait(max(round(elapsed.total_seconds()), 0), max(round(left.total_seconds()), 0))


def _estimate_last_check(environment: Environment) -> datetime | None:
    """Return when enough rounds of synthetic checks will have passed since the last failure."""
    rounds = list(environment.probe_rounds.order_by("-at").only("at", "failures")[:MIN_RECOVERY_ROUNDS])
    if not rounds:
        return None
    passed_count = len(list(takewhile(lambda probe_round: not probe_round.failures, rounds)))
    remaining_count = max(MIN_RECOVERY_ROUNDS - passed_count, 1)
    return rounds[0].at + timedelta(seconds=remaining_count * environment.monitoring.interval_seconds)


def _estimate_verdict(run: Rollback, now: datetime) -> datetime | None:
    """Return when the portal will have judged a failure that it measured. Only a user can judge any other."""
    assert run.finished_at is not None
    if run.previous and run.previous.has_failed_verification and list_unassessed_ids([run]):
        return (run.environment.live_since or run.finished_at) + get_window(run.environment)
    deadline = run.finished_at + MIN_RECOVERY_TIME
    if now < deadline and find_last_failure(run.environment, run.incident.started_at, run.finished_at):
        return deadline
    return None
