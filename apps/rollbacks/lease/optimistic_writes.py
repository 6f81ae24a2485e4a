"""Optimistic writes: the lease holder writes without reading first, and Postgres rejects stale writes.

This module has the precondition SQL, the errors that mean "reload", and a local estimate of the database clock.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from datetime import datetime, timedelta
from typing import TypeVar

import psycopg
from django.db import DatabaseError, connection

from apps.rollbacks.models import Rollback

T = TypeVar("T")
WriteOperation = Callable[[Rollback], T]
LostWriteHandler = Callable[[], object]

# Fields that others may change while we hold the lease.
MUTABLE_FIELDS = ("state", "fence", "pause_requested", "cancel_requested", "compensating", "first_call_at", "decisions")
MUTABLE_COLUMNS = ", ".join(MUTABLE_FIELDS)
LAST_LINE_SQL = "(SELECT max(line.number) FROM rollbacks_logline line WHERE line.rollback_id = rollbacks_rollback.id)"
READ_SQL = f"SELECT clock_timestamp(), {LAST_LINE_SQL}, {MUTABLE_COLUMNS} FROM rollbacks_rollback WHERE id = %s"  # noqa: S608 # constants only
LOCK_SQL = f"""SELECT clock_timestamp(), {LAST_LINE_SQL}, {MUTABLE_COLUMNS}, set_config('app.fence', %s, true)
             FROM rollbacks_rollback WHERE id = %s FOR NO KEY UPDATE"""  # noqa: S608 # constants only
# Locks the row like LOCK_SQL, and raises RG020 if the row or the time differs from what we expect.
PRECONDITION_SQL = f"""WITH run AS (
    SELECT FROM rollbacks_rollback
     WHERE id = %s AND {" AND ".join(f"{name} IS NOT DISTINCT FROM %s" for name in MUTABLE_FIELDS)} FOR NO KEY UPDATE
  )
  SELECT clock_timestamp(), set_config('app.fence', %s, true), set_config('app.chain_at_once', 'on', true),
         require_fresh_state(EXISTS (SELECT FROM run)
                             AND extract(epoch FROM clock_timestamp() - %s) BETWEEN 0 AND %s)"""  # noqa: S608 # constants only
MAX_WRITE_DELAY_SECONDS = 0.2  # for a write to reach Postgres
MAX_CLOCK_ERROR_SECONDS = 0.02  # tolerance of an estimated timestamp
STALE_SQLSTATE = "RG020"
LOG_LINE_CONSTRAINT = "one_log_line_per_number"  # violated if a write presumed lost did commit


class StaleStateError(Exception):
    """A write was rejected because the rows have changed since they were read. Reload and decide again."""


class UnexpectedQueryError(Exception):
    """A write-only operation tried to run a query."""


class DatabaseClock:
    """Estimates the database time from the local monotonic clock. The estimate is never ahead.

    Postgres reads its clock between request and response, so each response gives bounds for the offset between the two
    clocks. The estimate uses the lower bound.
    """

    def __init__(self) -> None:
        self._earliest: datetime | None = None
        self._latest: datetime | None = None

    @property
    def is_synchronised(self) -> bool:
        """Whether the estimate is precise enough to write without reading the database time."""
        if self._earliest is None or self._latest is None:
            return False
        return (self._latest - self._earliest).total_seconds() <= MAX_CLOCK_ERROR_SECONDS

    def now(self) -> datetime:
        """Return the estimated database time. Postgres validates it when it is written."""
        assert self._earliest
        return self._earliest + timedelta(seconds=time.monotonic())

    def add_sample(self, database_time: datetime, sent_at: float) -> None:
        """Tighten the bounds on the offset between the clocks: the database time minus `time.monotonic()`.

        Postgres read `database_time` at some point between the monotonic time `sent_at` and now.
        """
        received_at = time.monotonic()
        earliest = database_time - timedelta(seconds=received_at)
        latest = database_time - timedelta(seconds=sent_at)
        self._earliest = max(self._earliest, earliest) if self._earliest else earliest
        self._latest = min(self._latest, latest) if self._latest else latest


def is_stale_write(error: DatabaseError) -> bool:
    """Return True if Postgres rejected a write because the worker's in-memory copy of the run was out of date."""
    cause = error.__cause__
    if not isinstance(cause, psycopg.Error):
        return False
    failed_precondition = cause.sqlstate == STALE_SQLSTATE
    # A duplicate log line number means that an earlier write did commit, although the worker got no confirmation.
    return failed_precondition or cause.diag.constraint_name == LOG_LINE_CONSTRAINT


def abandon_connection(on_lost: LostWriteHandler) -> None:
    """Close a connection whose writes are in an unknown state, then call `on_lost`."""
    connection.close()
    on_lost()
