"""Whether an approved rollback could run right now. `/readyz`, `/metrics` and `doctor` all report this status."""

from __future__ import annotations

from dataclasses import dataclass

from django.db import connection

from apps.deployments.models import Freeze
from apps.portal.http import server_errors
from apps.portal.monitoring import disk
from apps.rollbacks.engine import restore_guard
from apps.rollbacks.engine.self_test import WorkerStatus, get_worker_status
from apps.rollbacks.engine.worker import get_live_workers
from apps.rollbacks.models import Worker

# `transaction_read_only` is on for a standby, and for a primary that its provider has switched to read-only.
DATABASE_STATE_SQL = (
    "SELECT current_setting('transaction_read_only')::bool, rollbacks_schema_epoch(), clock_timestamp()"
)


@dataclass(frozen=True)
class EngineStatus:
    """The state of the database, the freezes and the live workers. The freeze counts cover all organisations."""

    is_read_only: bool
    schema_epoch: int
    workers: dict[Worker, WorkerStatus]
    self_test_age_seconds: float | None  # of the latest pass on a live worker with the right schema epoch
    restore_freeze_count: int
    user_freeze_count: int

    @property
    def healthy_worker_count(self) -> int:
        return list(self.workers.values()).count(WorkerStatus.OK)

    def list_blockers(self) -> list[str]:
        """Return a code for each reason why a rollback could not run. Deliberate freezes by users do not count."""
        conditions = {
            "database_read_only": self.is_read_only,
            "disk_full": disk.is_embedded_database_full(),
            "writes_failing": server_errors.has_recent_write_error(),
            "restore_freeze": self.restore_freeze_count > 0,
            "no_worker": not self.workers,
        }
        blockers = {code for code, is_met in conditions.items() if is_met}
        if not self.healthy_worker_count:
            # Each worker's status says why it is unhealthy.
            blockers.update(status.value for status in self.workers.values())
        return sorted(blockers)


def load_engine_status() -> EngineStatus:
    """Read the status without writing, so that it is available on a standby or a full disk. Raises DatabaseError."""
    with connection.cursor() as cursor:
        cursor.execute(DATABASE_STATE_SQL)
        is_read_only, schema_epoch, now = cursor.fetchone()
    workers = list(get_live_workers().order_by("owner"))
    self_test_ages = []
    for worker in workers:
        can_take_runs = worker.schema_epoch == schema_epoch  # the epoch increases with each incompatible migration
        if worker.self_test_passed_at and can_take_runs:
            age = now - worker.self_test_passed_at
            self_test_ages.append(max(0.0, age.total_seconds()))

    # Rollbacks are frozen either automatically after a database restore, or by users.
    freeze_count = Freeze.objects.active().filter(stops="rollbacks").count()
    restore_freeze_count = restore_guard.get_restore_freezes().count() if freeze_count else 0
    return EngineStatus(
        is_read_only=is_read_only,
        schema_epoch=schema_epoch,
        workers={worker: get_worker_status(worker, schema_epoch=schema_epoch, now=now) for worker in workers},
        self_test_age_seconds=min(self_test_ages, default=None),
        restore_freeze_count=restore_freeze_count,
        user_freeze_count=max(0, freeze_count - restore_freeze_count),  # the two queries can see different snapshots
    )
