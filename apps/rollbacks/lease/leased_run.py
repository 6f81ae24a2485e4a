"""The in-memory state of a run while this worker holds its lease: the approved plan, steps and attempts.

Only the holder of the latest fencing token writes steps and attempts, so they are read once and kept current by its
writes. Operator decisions are the exception: Postgres counts them (`decisions` in `migrations/0002_promises.py`), and
the rows are reloaded when the count changes.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from datetime import datetime
from functools import cached_property
from itertools import count
from typing import Any, NamedTuple, NoReturn

from django.db import DatabaseError, connection

from apps.core.clock import frozen_at
from apps.rollbacks.causes import Cause, Phase
from apps.rollbacks.lease.call_log import Journal
from apps.rollbacks.lease.lease import Heartbeat, Lease, LeaseLostError
from apps.rollbacks.lease.optimistic_writes import (
    LOCK_SQL,
    MAX_WRITE_DELAY_SECONDS,
    MUTABLE_FIELDS,
    PRECONDITION_SQL,
    READ_SQL,
    DatabaseClock,
    LostWriteHandler,
    StaleStateError,
    T,
    UnexpectedQueryError,
    WriteOperation,
    abandon_connection,
    is_stale_write,
)
from apps.rollbacks.lease.snapshot import RunSnapshot, StepSnapshot, build_snapshot
from apps.rollbacks.models import Attempt, Rollback, Step
from apps.rollbacks.planning.approved_plan import PlannedStep, load_planned_steps
from apps.rollbacks.planning.plan_types import PlanDocument, load_plan
from apps.rollbacks.states import APPLIED_STATES, DONE_STEP_STATES
from apps.timeline.audit import Batch, TransactionPipeline, atomic_batch, collect
from rollback_portal.sdk.contract import ConnectionConfig, ErrorCause

RELATED = ("plan", "incident", "service", "target", "environment", "approval_request")  # needed throughout every run


class CachedStep(NamedTuple):
    """A step's snapshot, and the values that its model instance had when the snapshot was taken."""

    snapshot: StepSnapshot
    field_values: dict[str, object]


class LeasedRun:
    """The state of one `advance` call. The plan is immutable during a run, so it is read once.

    As a context manager it enables optimistic writes, and waits for their results only when necessary.
    """

    def __init__(self, lease: Lease, heartbeat: Heartbeat) -> None:
        self.lease = lease
        self.heartbeat = heartbeat
        self.rollback = Rollback.objects.select_related(*RELATED).get(pk=lease.rollback_id)
        self.planned_steps: dict[int, PlannedStep] = load_planned_steps(self.rollback)

        # Cached rows and values derived from them.
        self.steps: dict[int, Step] = {}
        self.attempts: list[Attempt] = []
        self._cached_steps: dict[int, CachedStep] = {}
        self._loaded_version: int | None = None  # the run's count of operator decisions when the rows were loaded
        self._last_write_at: datetime | None = None  # cleared by the next read
        self._line_numbers: Iterator[int] = count(1)  # next log line numbers
        self._connection_configs: dict[str, ConnectionConfig] = {}
        self._approved_connection_ids: set[str] = set()  # configs with approved credentials

        # State of optimistic writes.
        self._clock = DatabaseClock()
        self._pipeline = TransactionPipeline()
        self._exit_stack = ExitStack()
        self._failed_writes: list[tuple[WriteOperation[object], LostWriteHandler | None]] = []
        self._pessimistic = True  # writes take the row lock until the context manager is entered
        self._collecting = False  # True while writes are being collected into a batch

    def __enter__(self) -> LeasedRun:
        self._exit_stack.enter_context(connection.execute_wrapper(self._intercept_query))
        self._pessimistic = False
        return self

    def __exit__(self, *_: object) -> None:
        with self._exit_stack:
            self.flush()

    @cached_property
    def plan(self) -> PlanDocument:
        return load_plan(self.rollback)

    def refresh(self) -> datetime:
        """Reload mutable state and return the database time. Raises `LeaseLostError` if another worker took over."""
        # Every write checks the run's row too, so the first refresh after a write needs no query.
        if self._last_write_at:
            written_at = self._last_write_at
            self._last_write_at = None  # the next refresh reads the row again
            return written_at
        self.flush()
        sent_at = time.monotonic()
        with connection.cursor() as cursor:
            cursor.execute(READ_SQL, [self.lease.rollback_id])
            return self._apply_row(cursor.fetchone(), sent_at)

    @contextmanager
    def fenced(self) -> Iterator[Rollback]:
        """Open a transaction that locks the run's row. Raises `LeaseLostError` if another worker has taken over.

        Inside it, `self.steps` and `self.attempts` are up to date; modify those instances instead of reloading them.
        Batched writes are sent to Postgres together at the end.
        """
        self.flush()  # wait for earlier deferred writes
        self._last_write_at = None
        try:
            with atomic_batch():
                sent_at = time.monotonic()
                row = self._lock_row()
                now = self._apply_row(row, sent_at)  # refreshes the cached run and returns the database time
                with frozen_at(now):  # all writes in the block share this timestamp
                    yield self.rollback
        except BaseException:
            self._invalidate_cache()
            raise
        self._last_write_at = now  # lets the next `refresh()` skip its query

    @contextmanager
    def fenced_if_unchanged(self) -> Iterator[Rollback]:
        """Open a transaction that locks the run's row. Raises `StaleStateError` if it changed since the last read."""
        expected_row = self._get_mutable_values()
        with self.fenced() as run:  # reloads the row under the lock
            if self._get_mutable_values() != expected_row:
                raise StaleStateError
            yield run

    def write(
        self, operation: WriteOperation[T], *, deferred: bool = False, on_lost: LostWriteHandler | None = None
    ) -> T:
        """Run `operation` with optimistic locking: its writes commit as one batch if the run's row is unchanged.

        `on_lost` is a fallback, called if the write may not have been saved because the lease or the database failed.
        """
        # A batch needs an accurate estimate of the database time, and must be its own transaction.
        must_lock = self._pessimistic or not self._clock.is_synchronised or connection.in_atomic_block
        if must_lock:
            return self._write_locked(operation, on_lost)

        now = self._clock.now()
        expected_row = self._get_mutable_values()
        try:
            with self._collect_batch(now) as batch:
                return_value = operation(self.rollback)
        except UnexpectedQueryError:  # an operation that reads from the database cannot be batched
            return self._write_locked(operation, on_lost)

        if deferred:  # do not wait for the commit; the next `flush` handles any failure
            self._send_batch(
                now, expected_row, batch, on_failure=lambda: self._failed_writes.append((operation, on_lost))
            )
            return return_value

        self._send_batch(now, expected_row, batch, on_failure=self._invalidate_cache)
        is_committed = self._wait_for_commit()
        if not is_committed:  # the row has changed, so run the operation again under the row lock
            return self._write_locked(operation, on_lost)
        return return_value

    def _wait_for_commit(self) -> bool:
        """Wait for all pending batches. Return False if the latest had a write conflict; raise on other failures."""
        try:
            self._pipeline.flush()
        except DatabaseError as error:
            has_earlier_batch_failed = bool(self._failed_writes)  # if so, the latest did not run at all
            if has_earlier_batch_failed:
                self._recover_and_raise(error)
            if is_stale_write(error):
                return False
            raise
        return True

    @contextmanager
    def _collect_batch(self, now: datetime) -> Iterator[Batch]:
        """Collect the block's writes into a batch instead of executing them."""
        self._collecting = True
        try:
            with collect() as batch, frozen_at(now):
                yield batch
        except BaseException:
            self._invalidate_cache()
            raise
        finally:
            self._collecting = False

    def _send_batch(
        self, now: datetime, expected_row: list[object], batch: Batch, on_failure: Callable[[], None]
    ) -> None:
        """Send a batch of writes, timestamped `now`, without waiting for the result.

        A query before it aborts the batch unless the run's row equals `expected_row` and `now` is in the recent past.
        """
        if self._pipeline.error:
            self.flush()  # an earlier batch has failed, so this raises instead of sending another
        fencing_token = str(self.lease.fence)
        precondition = (
            PRECONDITION_SQL,
            [self.lease.rollback_id, *expected_row, fencing_token, now, MAX_WRITE_DELAY_SECONDS],
        )
        sent_at = time.monotonic()

        def sample_clock(precondition_row: Sequence[datetime]) -> None:
            database_time = precondition_row[0]
            self._clock.add_sample(database_time, sent_at)

        self._pipeline.send(precondition, batch, sample_clock, on_failure)
        self._last_write_at = now

    def _get_mutable_values(self) -> list[object]:
        return [getattr(self.rollback, name) for name in MUTABLE_FIELDS]

    def flush(self) -> None:
        """Wait for all pending writes. Raises `StaleStateError` if any of their preconditions failed."""
        try:
            self._pipeline.flush()
        except DatabaseError as error:
            self._recover_and_raise(error)

    def _recover_and_raise(self, error: DatabaseError) -> NoReturn:
        """Handle writes that failed in the background. Raises `StaleStateError` after a conflict, or else `error`."""
        self._invalidate_cache()
        failed_writes = self._failed_writes
        self._failed_writes = []
        for operation, on_lost in failed_writes:
            if on_lost is None:  # a write that must not be lost has this fallback, so this one can be dropped
                continue
            if is_stale_write(error):  # a write conflict, so retry under the row lock
                self._write_locked(operation, on_lost)
            else:
                abandon_connection(on_lost)  # closes the database connection, then calls the fallback
        if is_stale_write(error):
            raise StaleStateError from error
        raise error

    def _write_locked(self, operation: WriteOperation[T], on_lost: LostWriteHandler | None) -> T:
        """Run the operation under the row lock. If the lease or the database fails, call `on_lost` and re-raise."""
        try:
            with self.fenced() as run:  # locks the row and checks that this worker still holds the lease
                return operation(run)
        except LeaseLostError, DatabaseError:
            if on_lost:
                abandon_connection(on_lost)  # closes the database connection, then calls `on_lost`
            raise

    def _intercept_query(self, execute: Callable[..., T], *args: object) -> T:
        """Wait for pending batches before any other query. No query is allowed while a batch is being collected."""
        if self._collecting:
            raise UnexpectedQueryError
        self._pipeline.wait()
        return execute(*args)

    def _invalidate_cache(self) -> None:
        """Discard cached state, which may be ahead of the database."""
        self._loaded_version = self._last_write_at = None
        self._clock = DatabaseClock()

    def _lock_row(self) -> tuple[Any, ...]:
        """Lock the run's row, set the fencing token for the transaction, and return the row's mutable state."""
        # Pipeline mode saves a separate round trip for BEGIN.
        with connection.cursor() as cursor, connection.wrap_database_errors, connection.connection.pipeline():
            cursor.execute(LOCK_SQL, [str(self.lease.fence), self.lease.rollback_id])
            *row, _fence_setting = cursor.fetchone()
            return tuple(row)

    def write_log_lines(self, journal: Journal, position: int) -> None:
        """Save a step's buffered log lines. Call inside a fenced transaction."""
        if journal.lines:
            journal.write(self.rollback, position, self._line_numbers)

    def snapshot(self) -> RunSnapshot:
        """Return an immutable snapshot for the scheduler. Snapshots of finished and unchanged steps are reused."""
        if self.rollback.compensating:  # the run is undoing its steps, so finished ones can change again
            self._cached_steps = {}
        attempted_positions = {attempt.position for attempt in self.attempts}
        cached = {
            position: snapshot
            for position, (snapshot, field_values) in self._cached_steps.items()
            if snapshot.state in DONE_STEP_STATES
            or (position not in attempted_positions and field_values == vars(self.steps[position]))
        }
        uncached_steps = [step for position, step in self.steps.items() if position not in cached]
        uncached_attempts = [attempt for attempt in self.attempts if attempt.position not in cached]
        run_snapshot = build_snapshot(self.rollback, self.planned_steps, uncached_steps, uncached_attempts, cached)
        for step in run_snapshot.steps:
            if step.position not in cached:
                self._cached_steps[step.position] = CachedStep(step, vars(self.steps[step.position]).copy())
        return run_snapshot

    def get_access(self, planned_step: PlannedStep) -> ConnectionConfig:
        """Return the step's connection config, cached. Propagates errors from `PlannedStep.get_read_access`."""
        connection_id = planned_step.spec["connection"]["id"]
        if connection_id not in self._connection_configs:
            self._connection_configs[connection_id] = planned_step.get_read_access(self.rollback)
        return self._connection_configs[connection_id]

    def require_approved_access(self, planned_step: PlannedStep) -> None:
        """Load the step's connection config with approved credentials. Propagates `get_approved_access` errors."""
        connection_id = planned_step.spec["connection"]["id"]
        if connection_id not in self._approved_connection_ids:
            self._connection_configs[connection_id] = planned_step.get_approved_access(self.rollback)
            self._approved_connection_ids.add(connection_id)

    def build_cause(self, position: int, error_cause: ErrorCause | None, phase: Phase) -> Cause | None:
        """Serialise an error from the step's provider. Runs no query if the connection's config is already cached."""
        if error_cause is None:
            return None
        planned_step = self.planned_steps[position]
        return {
            "category": error_cause.category.value,
            "status": error_cause.status,
            "provider_message": error_cause.provider_message,
            "provider": planned_step.provider.name,
            "connection": {"id": planned_step.spec["connection"]["id"], "name": self.get_access(planned_step).name},
            "phase": phase,
        }

    def is_applied(self, position: int) -> bool:
        """Return True if every item that the step acts on (its `parts`) was changed or needed no change."""
        satisfied_parts = self.steps[position].baseline.get("already", [])  # already in the desired state
        for part in self.planned_steps[position].parts:
            if part in satisfied_parts:
                continue
            attempts = self.get_attempts(position, "apply", part)
            if not any(attempt.state in APPLIED_STATES for attempt in attempts):
                return False
        return True

    def get_attempts(self, position: int, kind: str, part: str) -> list[Attempt]:
        """Return a step's attempts to "apply" or "compensate" (`kind`) one item (`part`), oldest first."""
        return [
            attempt
            for attempt in self.attempts
            if (attempt.position, attempt.kind, attempt.part) == (position, kind, part)
        ]

    def _apply_row(self, row: tuple[Any, ...], sent_at: float) -> datetime:
        """Update the cached run, its steps and the clock estimate from a freshly read row. Return the database time.

        `sent_at` is the query's monotonic start time. Raises `LeaseLostError` if the fencing token has changed.
        """
        now, last_log_line_number, *field_values = row
        self._clock.add_sample(now, sent_at)
        for name, value in zip(MUTABLE_FIELDS, field_values, strict=True):
            setattr(self.rollback, name, value)
        if self.rollback.fence != self.lease.fence:
            raise LeaseLostError
        self._line_numbers = count((last_log_line_number or 0) + 1)  # continue the numbering of the run's log
        self._reload_steps_if_stale()
        return now

    def _reload_steps_if_stale(self) -> None:
        """Reload the cached steps and attempts if an operator has intervened. Nobody else can change them."""
        decision_count = self.rollback.decisions  # serves as the cache version
        if self._loaded_version != decision_count:
            self.steps = {step.position: step for step in Step.objects.filter(rollback_id=self.rollback.pk)}
            self.attempts = list(Attempt.objects.filter(rollback_id=self.rollback.pk).order_by("number"))
            self._cached_steps = {}
            self._loaded_version = decision_count
