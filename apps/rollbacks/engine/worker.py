"""The loop of every worker process: write heartbeats, advance due runs and run periodic tasks.

It depends only on Postgres and keeps working if the Celery broker is down.
"""

from __future__ import annotations

import contextlib
import logging
import os
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from pathlib import Path
from uuid import UUID

from django.conf import settings
from django.db import DatabaseError, connections
from django.db.backends.signals import connection_created
from django.db.models import Q, QuerySet
from django.db.models.functions import Now

from apps.core.clock import database_now
from apps.core.database_errors import log_database_error
from apps.core.periodic_tasks import list_periodic_tasks
from apps.core.schema_version import NewerDatabaseError, require_known_migrations
from apps.rollbacks.engine import known_keys, loop, periodic, restore_guard, shared_settings, task_health
from apps.rollbacks.engine.due_query import DueQuery
from apps.rollbacks.engine.self_test import SelfTestScheduler
from apps.rollbacks.lease import lease
from apps.rollbacks.lease.lease import SCHEMA_EPOCH
from apps.rollbacks.models import Rollback, Worker

logger = logging.getLogger(__name__)

MAX_CONCURRENT_RUNS = 8
HEARTBEAT_SECONDS = 4
MAX_HEARTBEAT_AGE_SECONDS = 15
HAS_ACTIVE_RUNS = DueQuery([[Rollback.objects.active]])


def list_due_run_ids() -> list[UUID]:
    """Return the IDs of up to 100 runs that are due, the longest waiting first."""
    is_scheduled = Q(lease_expires_at=None, wake_at__lte=Now())
    has_expired_lease = Q(lease_expires_at__lt=Now())
    due_runs = Rollback.objects.active().filter(is_scheduled | has_expired_lease)
    return list(due_runs.order_by("wake_at").values_list("pk", flat=True)[:100])


def write_heartbeat() -> None:
    """Record that this process is alive, with its settings fingerprints and its failing periodic tasks."""
    now = database_now()
    fields = {
        "heartbeat_at": now,
        "schema_epoch": SCHEMA_EPOCH,
        "details": {"settings": shared_settings.get_fingerprints(), **task_health.build_report()},
    }
    owner = lease.get_owner_id()
    if not Worker.objects.filter(owner=owner).update(**fields):  # the first heartbeat, or the row was deleted
        Worker.objects.get_or_create(owner=owner, defaults={"started_at": now, **fields})
        Worker.objects.filter(heartbeat_at__lt=Now() - timedelta(days=1)).delete()
    if settings.WORKER_BEAT_FILE:
        with contextlib.suppress(OSError):  # the health check fails, but runs continue
            Path(settings.WORKER_BEAT_FILE).touch()


def get_live_workers() -> QuerySet[Worker]:
    max_age = timedelta(seconds=MAX_HEARTBEAT_AGE_SECONDS)
    return Worker.objects.filter(heartbeat_at__gt=Now() - max_age, heartbeat_at__lt=Now() + max_age)


def count_live_workers() -> int:
    return get_live_workers().count()


class Poller:
    """The polling loop of one worker process. `start` does not block; `stop` waits for work in progress."""

    def __init__(self) -> None:
        self.stopping = threading.Event()
        self.executor = ThreadPoolExecutor(MAX_CONCURRENT_RUNS, thread_name_prefix="poll")
        self.busy_run_ids: set[UUID] = set()
        self.lock = threading.Lock()
        self.database_verified = False
        self.connection_guard = restore_guard.ConnectionGuard()
        self.next_heartbeat_at = 0.0
        self.polled_at = time.monotonic()  # read by the watchdog
        self.self_test = SelfTestScheduler(self.executor)
        self.loop_threads = [threading.Thread(target=self._poll_loop, name="poll", daemon=True)]
        self.loop_threads += periodic.build_threads(list_periodic_tasks(), self.stopping)

    def start(self) -> None:
        connection_created.connect(self.connection_guard.verify)
        ACTIVE_POLLERS.append(self)
        for thread in self.loop_threads:
            thread.start()

    def stop(self) -> None:
        """Stop taking new work and wait for work in progress."""
        self.stopping.set()
        ACTIVE_POLLERS.remove(self)
        self.executor.shutdown(wait=True, cancel_futures=True)
        connection_created.disconnect(self.connection_guard.verify)

    def _poll_loop(self) -> None:
        """Poll for due runs until stopped. Errors are retried, but other keys or a newer database end the worker."""
        while not self.stopping.is_set():
            self.polled_at = time.monotonic()
            try:
                self._poll_once()
            except DatabaseError as error:
                self.database_verified = False  # it may come back restored from a backup
                log_database_error(logger, error, "Polling for due rollbacks")
            except (known_keys.KeyMismatchError, NewerDatabaseError) as mismatch:
                logger.critical("%s Shutting down this worker.", mismatch)
                os.kill(os.getpid(), signal.SIGTERM)
                return
            except Exception:  # otherwise the worker would look alive but do nothing
                logger.exception("Unexpected error while polling for due rollbacks; retrying.")
            finally:
                connections.close_all()
            elapsed_seconds = time.monotonic() - self.polled_at
            remaining_seconds = settings.ENGINE_POLL_SECONDS - elapsed_seconds
            self.stopping.wait(max(0.05, remaining_seconds))  # pause briefly even after a slow poll

    def _poll_once(self) -> None:
        """Write a heartbeat if one is due, and hand the due runs to the thread pool."""
        is_startup_or_reconnect = not self.database_verified
        if is_startup_or_reconnect:
            require_known_migrations()
            known_keys.register_keys()  # raises if this process's secret keys differ from the installation's
        if time.monotonic() >= self.next_heartbeat_at:
            write_heartbeat()
            self.next_heartbeat_at = time.monotonic() + HEARTBEAT_SECONDS
        self._verify_database()
        self._submit_due_runs()
        self.self_test.submit_if_due()

    def _verify_database(self) -> None:
        """Halt all runs if the database was restored from a backup. Checked at startup and after each Postgres outage.

        Until the check completes, it repeats on every poll and the worker ignores wake-up messages.
        """
        if not self.database_verified:
            self.database_verified = restore_guard.halt_if_restored()  # False if the check could not be completed

    def _submit_due_runs(self) -> None:
        has_active_runs = any(HAS_ACTIVE_RUNS.execute())
        if has_active_runs:
            lease.release_dead_owners()
            for rollback_id in list_due_run_ids():
                self._submit_run(rollback_id)

    def _submit_run(self, rollback_id: UUID) -> None:
        with self.lock:
            if rollback_id in self.busy_run_ids:
                return
            self.busy_run_ids.add(rollback_id)
        try:
            self.executor.submit(self._advance_run, rollback_id)
        except RuntimeError as error:  # cannot start a thread; the run stays due
            logger.warning("Could not schedule rollback %s: %s.", rollback_id, error)
            with self.lock:
                self.busy_run_ids.discard(rollback_id)

    def _advance_run(self, rollback_id: UUID) -> None:
        try:
            loop.advance(rollback_id)
        except DatabaseError as error:
            log_database_error(logger, error, f"Advancing rollback {rollback_id}")
        except Exception:
            logger.exception("Could not advance rollback %s; retrying on the next poll.", rollback_id)
        finally:
            with self.lock:
                self.busy_run_ids.discard(rollback_id)
            connections.close_all()


ACTIVE_POLLERS: list[Poller] = []


def is_database_verified() -> bool:
    """Return True if every poller in this process has completed its database restore check."""
    return all(poller.database_verified for poller in ACTIVE_POLLERS)


def stop_all() -> None:
    """Stop all pollers of this process before it exits."""
    loop.shutting_down.set()
    for poller in list(ACTIVE_POLLERS):
        poller.stop()
