"""The loop of every worker process: show that it lives, advance what is due, and do the periodic work.

It needs only Postgres: without Celery's broker it goes on.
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
from django.db import DatabaseError, connections, transaction
from django.db.backends.signals import connection_created
from django.db.models import Q, QuerySet
from django.db.models.functions import Now

from apps.periodic_tasks import PERIODIC_TASKS, PeriodicTask
from apps.rollbacks.engine import known_keys, loop, restore_guard, shared_settings
from apps.rollbacks.lease import lease
from apps.rollbacks.lease.lease import SCHEMA_EPOCH
from apps.rollbacks.models import Rollback, Worker
from apps.timeline.clock import database_now
from apps.timeline.database_errors import log_database_error

logger = logging.getLogger(__name__)

AT_ONCE = 8
BEAT_SECONDS = 4
FRESH_SECONDS = 15


def due() -> list[UUID]:
    """Return the rollbacks that somebody should advance now, the longest waiting first."""
    free = Q(lease_expires_at=None) | Q(lease_expires_at__lt=Now())
    lapsed = Q(lease_expires_at__lt=Now())
    waiting = Rollback.objects.active().filter(free).filter(Q(wake_at__lte=Now()) | lapsed)
    return list(waiting.order_by("wake_at").values_list("pk", flat=True)[:100])


def advance_due() -> int:
    """Advance everything that is due, one after the other. Returns how many were really advanced."""
    lease.free_the_dead()
    return sum(loop.advance(rollback_id) for rollback_id in due())


def beat() -> None:
    """Write that this process is alive, and with which settings."""
    now = database_now()
    told = {"beat_at": now, "schema_epoch": SCHEMA_EPOCH, "details": {"settings": shared_settings.fingerprints()}}
    Worker.objects.update_or_create(owner=lease.owner(), defaults=told, create_defaults={"started_at": now, **told})
    with transaction.atomic():
        Worker.objects.filter(beat_at__lt=Now() - timedelta(days=1)).delete()
    if settings.WORKER_BEAT_FILE:
        with contextlib.suppress(OSError):  # a health check then calls this worker ill, and its rollbacks go on
            Path(settings.WORKER_BEAT_FILE).touch()


def alive() -> QuerySet[Worker]:
    """Return the worker processes that have beaten lately."""
    lately = timedelta(seconds=FRESH_SECONDS)
    return Worker.objects.filter(beat_at__gt=Now() - lately, beat_at__lt=Now() + lately)


def workers_alive() -> int:
    """Return how many worker processes have beaten lately."""
    return alive().count()


class Poll:
    """The loop of one worker process. `start` returns at once; `stop` waits for what is under way."""

    def __init__(self) -> None:
        self.stopping = threading.Event()
        self.threads = ThreadPoolExecutor(AT_ONCE, thread_name_prefix="poll")
        self.busy: set[UUID] = set()
        self.lock = threading.Lock()
        self.standing = False
        self.connection_guard = restore_guard.ConnectionGuard()
        self.beats_at = 0.0
        self.loops = [threading.Thread(target=self._run, name="poll", daemon=True)]
        self.loops += [
            threading.Thread(target=self._run_periodic_task, args=[task], name=task.name, daemon=True)
            for task in PERIODIC_TASKS
        ]

    def start(self) -> None:
        """Begin polling."""
        connection_created.connect(self.connection_guard.verify)
        RUNNING.append(self)
        for each in self.loops:
            each.start()

    def stop(self) -> None:
        """Take no new work, and wait for what is under way."""
        self.stopping.set()
        RUNNING.remove(self)
        self.threads.shutdown(wait=True, cancel_futures=True)
        connection_created.disconnect(self.connection_guard.verify)

    def _run(self) -> None:
        while not self.stopping.is_set():
            began = time.monotonic()
            try:
                if not self.standing:
                    known_keys.make_known()
                if time.monotonic() >= self.beats_at:
                    beat()
                    self.beats_at = time.monotonic() + BEAT_SECONDS
                self._stand()
                lease.free_the_dead()
                for rollback_id in due():
                    self._advance(rollback_id)
            except DatabaseError as error:
                self.standing = False
                log_database_error(logger, error, "Polling for due rollbacks")
            except known_keys.OtherKeys as other:
                logger.critical("%s This worker ends.", other)
                os.kill(os.getpid(), signal.SIGTERM)
                return
            except Exception:  # without its poll a worker would seem to live and do nothing
                logger.exception("The poll met something unforeseen; it goes on.")
            finally:
                connections.close_all()
            self.stopping.wait(max(0.05, settings.ENGINE_POLL_SECONDS - (time.monotonic() - began)))

    def _stand(self) -> None:
        """Before anything is advanced, and whenever Postgres was away: is it still the database we know?

        While the anchors cannot be read it is asked every time; the poll goes on, and hints are left to it.
        """
        if not self.standing:
            self.standing = restore_guard.hold_after_restore()

    def _advance(self, rollback_id: UUID) -> None:
        with self.lock:
            if rollback_id in self.busy:
                return
            self.busy.add(rollback_id)
        try:
            self.threads.submit(self._advance_one, rollback_id)
        except RuntimeError as exhausted:  # no thread can be started: it stays due
            logger.warning("%s waits: %s.", rollback_id, exhausted)
            with self.lock:
                self.busy.discard(rollback_id)

    def _advance_one(self, rollback_id: UUID) -> None:
        try:
            loop.advance(rollback_id)
        except DatabaseError as error:
            log_database_error(logger, error, f"Advancing rollback {rollback_id}")
        except Exception:
            logger.exception("%s could not be taken up; the poll tries again.", rollback_id)
        finally:
            with self.lock:
                self.busy.discard(rollback_id)
            connections.close_all()

    def _run_periodic_task(self, task: PeriodicTask) -> None:
        while not self.stopping.is_set():
            try:
                task.function()
            except DatabaseError as error:
                log_database_error(logger, error, f"The periodic task “{task.name}”")
            except Exception:
                logger.exception("The periodic task “%s” failed; retrying in %s s.", task.name, task.interval_seconds)
            finally:
                connections.close_all()
            self.stopping.wait(task.interval_seconds)


RUNNING: list[Poll] = []


def is_standing() -> bool:
    """Say whether the polls of this process know the database they work on."""
    return all(poll.standing for poll in RUNNING)


def stop_all() -> None:
    """Stop every poll of this process, which is about to end."""
    loop.this_process_ends.set()
    for poll in list(RUNNING):
        poll.stop()
