"""Leases that determine which worker advances a run. A lease is stored in the run's row with a fencing token.

A worker may not notice that it has lost its lease, so the lease alone guarantees nothing. The fencing token does: it
increases with every new lease, and Postgres rejects writes made with an older one (migration 0002).
"""

from __future__ import annotations

import logging
import os
import signal
import socket
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any, NamedTuple
from uuid import UUID

from django.conf import settings
from django.db import DatabaseError, connection
from django.db.models import F, Func, TextField, Value
from django.db.models.functions import Now

from apps.core.clock import clock_timestamp, frozen_at
from apps.core.database_errors import log_database_error
from apps.rollbacks.models import Rollback, Worker
from apps.rollbacks.states import ACTIVE_STATES
from apps.timeline.audit import atomic_batch

logger = logging.getLogger(__name__)


class LeaseLostError(Exception):
    """Another worker now holds the lease. Stop and write nothing more."""


@dataclass(frozen=True)
class LeaseTable:
    """A table whose rows can be leased, and the SQL expressions for a row's state and organisation."""

    model: Any
    state_sql: str = "state"
    organisation_sql: str = "organisation_id"

    @property
    def name(self) -> str:
        return str(self.model._meta.db_table)


RUN_TABLE = LeaseTable(Rollback)
# The self-test leases its worker's row, which is always active and belongs to no organisation.
SELF_TEST_TABLE = LeaseTable(Worker, state_sql="'running'::text", organisation_sql="NULL::uuid")


@dataclass(frozen=True)
class Lease:
    """The exclusive claim to advance one run. `fence` is its fencing token."""

    rollback_id: UUID
    organisation_id: UUID | None
    fence: int
    owner: str
    table: LeaseTable = RUN_TABLE


@cache
def get_owner_id() -> str:
    """Return a permanently unique ID for this process: host, boot ID, PID namespace, PID and start time."""
    return "|".join(
        (
            socket.gethostname(),
            _read_boot_id(),
            _read_pid_namespace(),
            str(os.getpid()),
            get_process_start_time(os.getpid()),
        )
    )


os.register_at_fork(after_in_child=lambda: get_owner_id.cache_clear())


def _read_boot_id() -> str:
    path = Path("/proc/sys/kernel/random/boot_id")
    return path.read_text().strip() if path.exists() else "unknown-boot"


def _read_pid_namespace() -> str:
    try:
        return os.readlink("/proc/self/ns/pid")
    except OSError:
        return "unknown-namespace"


def get_process_start_time(pid: int) -> str:
    """Return a process's start time in clock ticks since boot, or "" if it does not exist."""
    return _read_process_stat(pid).started_ticks


class ProcessStat(NamedTuple):
    """A process's entry in proc(5). Both fields are empty if it is gone."""

    state: str = ""
    started_ticks: str = ""

    @property
    def is_suspended(self) -> bool:
        return self.state in {"T", "t"}


def _read_process_stat(pid: int) -> ProcessStat:
    """Return the process's state and start time from /proc, or empty fields if it has exited."""
    try:
        # The command name is in parentheses and may contain spaces, so split only what follows it.
        _, _, after_command = Path(f"/proc/{pid}/stat").read_text().rpartition(")")
        stat_fields = after_command.split()
        process = ProcessStat(state=stat_fields[0], started_ticks=stat_fields[19])  # fields 3 and 22 in proc(5)
    except OSError, IndexError:
        return ProcessStat()
    is_dead = process.state in {"Z", "X"}  # zombie or dead
    return ProcessStat() if is_dead else process


def _is_local_owner(owner_id: str) -> bool:
    """Return True if the owner ID has the same host, boot ID and PID namespace as this process."""
    local_host, local_boot_id, local_namespace, *_ = get_owner_id().split("|")
    try:
        host, boot_id, namespace, _pid, _started_ticks = owner_id.split("|")
    except ValueError:
        return False
    if "unknown" in boot_id or "unknown" in namespace:  # the owner could not read them from /proc
        return False
    return host == local_host and boot_id == local_boot_id and namespace == local_namespace


def is_confirmed_dead(owner_id: str) -> bool:
    """Return True if the owner ran in this host, boot and PID namespace and has definitely exited."""
    if not _is_local_owner(owner_id):
        return False
    _host, _boot_id, _namespace, pid, started_ticks = owner_id.split("|")
    return get_process_start_time(int(pid)) != started_ticks  # the PID is gone, or another process has reused it


def kill_if_suspended(owner_id: str) -> bool:
    """SIGKILL a previous lease owner if it is a suspended (SIGSTOP) process on this host.

    It may have stopped between checking its lease and calling a provider, and would make that call if it resumed.
    Return True if the process was suspended and is now gone.
    """
    if not owner_id or owner_id == get_owner_id() or not _is_local_owner(owner_id):
        return False
    _host, _boot_id, _namespace, pid, started_ticks = owner_id.split("|")
    process = _read_process_stat(int(pid))
    is_pid_reused = process.started_ticks != started_ticks
    if is_pid_reused or not process.is_suspended:
        return False
    try:
        os.kill(int(pid), signal.SIGKILL)
    except ProcessLookupError:
        return True
    except PermissionError:
        logger.warning("Cannot kill suspended worker %s: the process belongs to another user.", pid)
        return False
    logger.warning("Killed suspended worker %s before taking over its run.", pid)
    return True


def acquire(rollback_id: UUID, table: LeaseTable = RUN_TABLE) -> Lease | None:
    """Take the exclusive lease on a run, with a new fencing token. Return None if it is held or the run is inactive."""
    try:
        row = _claim_row(rollback_id, table)
    except DatabaseError as error:
        if getattr(error.__cause__, "sqlstate", "") != "RG014":
            raise
        _log_epoch_mismatch()  # RG014: the database schema is not the version that this code expects
        return None
    if row is None:
        return None
    kill_if_suspended(row.previous_owner)  # so that it cannot wake up and send a request
    return Lease(rollback_id, row.organisation_id, row.fence, get_owner_id(), table)


@cache
def _log_epoch_mismatch() -> None:
    """Log the mismatch once per process, since polling retries every second."""
    logger.error(
        "This worker's schema epoch (%s) does not match the database, so it will not run rollbacks. Restart "
        "it with the version that the database was migrated to.",
        SCHEMA_EPOCH,
    )


class ClaimedRow(NamedTuple):
    organisation_id: UUID | None
    fence: int
    previous_owner: str


def _claim_row(rollback_id: UUID, table: LeaseTable) -> ClaimedRow | None:
    """Take the lease and increment its fencing token in one statement. Return None if it is held or not active."""
    with connection.cursor() as cursor:
        cursor.execute(
            # The CTE locks the row and keeps its previous owner; RETURNING old.* would need Postgres 18.
            f"""WITH previous AS (
                   SELECT id, lease_owner FROM {table.name}
                    WHERE id = %s AND {table.state_sql} = ANY(%s)
                      AND (lease_expires_at IS NULL OR lease_expires_at < clock_timestamp())
                      FOR NO KEY UPDATE)
               UPDATE {table.name}
                  SET fence = fence + 1, lease_owner = %s, lease_epoch = %s, wake_at = NULL,
                      lease_expires_at = clock_timestamp() + make_interval(secs => %s)
                 FROM previous WHERE {table.name}.id = previous.id
            RETURNING {table.organisation_sql}, fence, previous.lease_owner""",  # noqa: S608 # constants only
            [rollback_id, sorted(ACTIVE_STATES), get_owner_id(), SCHEMA_EPOCH, settings.ENGINE_LEASE_SECONDS],
        )
        row = cursor.fetchone()
    return ClaimedRow(*row) if row else None


def renew(lease: Lease) -> bool:
    """Extend the lease. Return False if the fencing token has changed."""
    with connection.cursor() as cursor:
        cursor.execute(
            f"""UPDATE {lease.table.name} SET lease_expires_at = clock_timestamp() + make_interval(secs => %s)
                WHERE id = %s AND fence = %s AND lease_owner = %s""",  # noqa: S608 # constants only
            [settings.ENGINE_LEASE_SECONDS, lease.rollback_id, lease.fence, lease.owner],
        )
        return cursor.rowcount == 1


def release(lease: Lease, wake_in_seconds: float | None) -> None:
    """Release the lease and schedule the run in `wake_in_seconds`. With None, it waits until it is woken.

    A wake-up requested while the lease was held is preserved: the earlier time wins (LEAST ignores NULL).
    """
    with connection.cursor() as cursor:
        cursor.execute(
            f"""UPDATE {lease.table.name}
                  SET lease_owner = '', lease_expires_at = NULL,
                      wake_at = LEAST(wake_at, clock_timestamp() + make_interval(secs => %s::float8))
                WHERE id = %s AND fence = %s""",  # noqa: S608 # constants only
            [wake_in_seconds, lease.rollback_id, lease.fence],
        )


def revoke(rollback: Rollback) -> None:
    """Revoke an ended run's lease by incrementing the fencing token, so that its worker cannot write or send."""
    Rollback.objects.filter(pk=rollback.pk).update(
        fence=F("fence") + 1, lease_epoch=SCHEMA_EPOCH, lease_owner="", lease_expires_at=None, wake_at=None
    )


def release_dead_owners() -> int:
    """Release the leases of owners confirmed dead, so that their runs resume immediately. Return the count."""
    leases = Rollback.objects.active().exclude(lease_owner="").values_list("pk", "lease_owner")
    released_count = 0
    for rollback_id, owner_id in leases:
        if is_confirmed_dead(owner_id):
            released_count += Rollback.objects.filter(pk=rollback_id, lease_owner=owner_id).update(
                lease_expires_at=None, lease_owner="", wake_at=Now()
            )
    return released_count


@contextmanager
def fenced(lease: Lease) -> Iterator[Rollback]:
    """Open a transaction that locks the run's row and checks the fencing token. Raises `LeaseLostError`."""
    # Database triggers check each write against the token in the Postgres setting `app.fence`.
    # The locking query sets it as a side effect, by selecting set_config() as an extra column.
    is_transaction_local = Value(True)
    set_fence = Func(
        Value("app.fence"),
        Value(str(lease.fence)),
        is_transaction_local,
        function="set_config",
        output_field=TextField(),
    )
    locked_runs = lease.table.model.objects.select_for_update(no_key=True).annotate(
        fence_setting=set_fence, now=clock_timestamp()
    )
    with atomic_batch():  # a transaction that sends its batched writes at the end
        rollback = locked_runs.get(pk=lease.rollback_id)
        if rollback.fence != lease.fence:
            raise LeaseLostError
        with frozen_at(rollback.now):  # all writes in the block share this timestamp
            yield rollback


class Heartbeat:
    """Renews a lease from a thread, but only while the work makes progress: each phase has a deadline.

    `on_beat`, if set, is called after each renewal.
    """

    def __init__(self, lease: Lease) -> None:
        self.lease = lease
        self.deadline = time.monotonic() + settings.ENGINE_CALL_SECONDS
        self.lease_until = time.monotonic() + settings.ENGINE_LEASE_SECONDS
        self.on_beat: Callable[[], None] | None = None
        self.stop_event = threading.Event()
        self.thread = threading.Thread(target=self._renew_loop, name=f"heartbeat-{lease.rollback_id}", daemon=True)

    def __enter__(self) -> Heartbeat:
        self.thread.start()
        ACTIVE_HEARTBEATS.add(self)
        return self

    def __exit__(self, *_: object) -> None:
        ACTIVE_HEARTBEATS.discard(self)
        self.stop_event.set()
        self.thread.join(5)

    def start_phase(self, seconds: float) -> None:
        """Set the deadline of the next phase. Renewal stops if it takes longer than `seconds`."""
        self.deadline = time.monotonic() + seconds

    def ensure_lease(self, seconds: float) -> None:
        """Renew the lease now if it may expire within `seconds`. Raises `LeaseLostError`."""
        # Require at most 5/6 of a full term. With more than that left, renewing would gain little.
        required_seconds = min(seconds, settings.ENGINE_LEASE_SECONDS * 5 / 6)
        if self.covers(required_seconds):
            return
        started_at = time.monotonic()
        is_renewed = renew(self.lease)
        if not is_renewed:
            raise LeaseLostError
        self.lease_until = started_at + settings.ENGINE_LEASE_SECONDS

    def covers(self, seconds: float) -> bool:
        """Return True if the lease is certain to last another `seconds`."""
        return time.monotonic() + seconds < self.lease_until

    def _renew_loop(self) -> None:
        """Renew the lease at each heartbeat until stopped, the current phase is overdue, or the lease is lost."""
        while not self.stop_event.wait(settings.ENGINE_HEARTBEAT_SECONDS):
            started_at = time.monotonic()
            if started_at > self.deadline:  # the worker seems to hang, so let its lease expire
                return
            try:
                is_renewed = renew(self.lease)
                if not is_renewed:
                    return
                self.lease_until = started_at + settings.ENGINE_LEASE_SECONDS
                if callback := self.on_beat:
                    callback()
            except LeaseLostError:
                return
            except DatabaseError as error:  # the lease expires by itself if this keeps failing
                log_database_error(logger, error, f"Lease heartbeat for rollback {self.lease.rollback_id}")
            finally:
                connection.close()


ACTIVE_HEARTBEATS: set[Heartbeat] = set()


def list_overdue_seconds() -> list[float]:
    """Return how far each run in this process is past the deadline of its phase. Negative values are on time."""
    now = time.monotonic()
    return [now - heartbeat.deadline for heartbeat in ACTIVE_HEARTBEATS.copy()]


# Increment this, and the matching database row, in every migration after which older code must not take runs.
SCHEMA_EPOCH = 5
