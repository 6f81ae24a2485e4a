"""The worker's self-test: a no-op that takes the path of a run, through the executor, a lease and a fenced write.

A heartbeat shows only that the polling thread is alive. The self-test leases the worker's own row, so it needs no
organisation and appears in no list, metric or audit log of one.
"""

from __future__ import annotations

import logging
import os
import time
from concurrent.futures import Executor, Future
from datetime import datetime, timedelta
from enum import StrEnum
from uuid import UUID

from django.db import DatabaseError, connection, connections
from django.db.models.functions import Now
from psycopg.errors import DiskFull

from apps.core.database_errors import is_connection_error, log_database_error
from apps.rollbacks.lease import lease
from apps.rollbacks.models import Attempt, Worker
from apps.timeline.models import Event

logger = logging.getLogger(__name__)

INTERVAL_SECONDS = 20.0
RETRY_SECONDS = 4.0
MAX_AGE = timedelta(seconds=60)
MAX_OVERDUE_SECONDS = 60.0  # past the deadline of a run's phase, after which its thread counts as stuck
PADDING_BYTES = 8192  # with its headers, more than one Postgres page
NO_RUN_ID = UUID(int=0)


class WorkerStatus(StrEnum):
    """Whether a live worker can run a rollback, or why it cannot."""

    OK = "ok"
    STARTING = "worker_starting"
    STUCK = "worker_stuck"
    SCHEMA_EPOCH_MISMATCH = "schema_epoch_mismatch"
    DISK_FULL = "disk_full"
    FAILED = "self_test_failed"


class SelfTestScheduler:
    """Submits the self-test to the executor that advances runs, at most one at a time."""

    def __init__(self, executor: Executor) -> None:
        self._executor = executor
        self._future: Future[bool] | None = None
        self._submitted_at = 0.0

    @property
    def pending_seconds(self) -> float:
        """How long the current self-test has been queued or running; 0 if there is none."""
        return time.monotonic() - self._submitted_at if self._future and not self._future.done() else 0.0

    def submit_if_due(self) -> None:
        """Start a self-test on the first call, then at an interval that is shorter after a failure. Runs no query."""
        if self._future is not None:
            if not self._future.done() or self._future.cancelled():  # only the worker's shutdown cancels it
                return
            last_test_passed = self._future.result()
            interval = INTERVAL_SECONDS if last_test_passed else RETRY_SECONDS
            if time.monotonic() - self._submitted_at < interval:
                return
        self._submitted_at = time.monotonic()
        try:
            self._future = self._executor.submit(run_self_test)
        except RuntimeError as error:  # cannot start a thread, or the worker is stopping
            logger.info("Could not schedule the self-test: %s.", error)


def run_self_test() -> bool:
    """Run the self-test and store its result in this worker's row. Return True if it passed; never raises."""
    try:
        if has_stuck_run():
            _record_failure(WorkerStatus.STUCK)
            return False
        return _run_no_op()
    except Exception as error:
        log_database_error(logger, error, "The self-test")
        if not is_connection_error(error):  # recording the failure needs a database connection
            is_disk_full = isinstance(error.__cause__, DiskFull)
            _record_failure(WorkerStatus.DISK_FULL if is_disk_full else WorkerStatus.FAILED)
        return False
    finally:
        connections.close_all()


def has_stuck_run() -> bool:
    """Return True if a thread of this process is still in a phase that should have ended long ago."""
    return max(lease.list_overdue_seconds(), default=0.0) > MAX_OVERDUE_SECONDS


def _run_no_op() -> bool:
    """Test that this worker can claim a row with a lease and write to it, using its own row in place of a rollback's.

    Return False if the row is missing or cannot be leased.
    """
    _check_run_tables()
    worker_row = Worker.objects.filter(owner=lease.get_owner_id())
    worker_id = worker_row.values_list("pk", flat=True).first()
    if worker_id is None:
        return False
    worker_lease = lease.acquire(worker_id, lease.SELF_TEST_TABLE)
    if worker_lease is None:
        return False
    try:
        # As in a run: keep renewing the lease, and write in a transaction that fails if the lease has been lost.
        with lease.Heartbeat(worker_lease), lease.fenced(worker_lease):
            # Detect a full disk. A small update could reuse a page, so write incompressible bytes that need a new one.
            worker_row.update(self_test_padding=os.urandom(PADDING_BYTES))
            worker_row.update(self_test_padding=None, self_test_passed_at=Now(), self_test_failure="")
    finally:
        lease.release(worker_lease, None)  # None: schedule no wake-up
    return True


def _check_run_tables() -> None:
    """Raise DatabaseError if a missing privilege or a table lock would stop a run. Changes no row."""
    lease.acquire(NO_RUN_ID)  # runs the lease's UPDATE, which matches no row
    with connection.cursor() as cursor:
        for model in (Attempt, Event):
            # EXPLAIN checks the privilege and takes the table lock without inserting.
            cursor.execute(f"EXPLAIN INSERT INTO {model._meta.db_table} DEFAULT VALUES")


def _record_failure(status: WorkerStatus) -> None:
    try:
        Worker.objects.filter(owner=lease.get_owner_id()).update(self_test_failure=status)
    except DatabaseError as error:  # the age of the last pass still shows the failure
        log_database_error(logger, error, "Recording the failed self-test")


def get_worker_status(worker: Worker, *, schema_epoch: int, now: datetime) -> WorkerStatus:
    if worker.schema_epoch != schema_epoch:
        return WorkerStatus.SCHEMA_EPOCH_MISMATCH
    if worker.self_test_failure:
        try:
            return WorkerStatus(worker.self_test_failure)
        except ValueError:  # a newer version stored a status that this one does not know
            return WorkerStatus.FAILED
    if now - (worker.self_test_passed_at or worker.started_at) > MAX_AGE:
        return WorkerStatus.STUCK
    return WorkerStatus.OK if worker.self_test_passed_at else WorkerStatus.STARTING
