"""Sends Celery hints that a rollback is due. A lost hint costs about a second, as workers also poll Postgres."""

from __future__ import annotations

import logging
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from queue import Empty, Queue
from uuid import UUID

from django.db import transaction
from kombu.exceptions import OperationalError

from apps.core.celery import app as celery_app
from apps.core.clock import database_now
from apps.providers.models import Connection
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.approved_plan import load_planned_steps
from apps.rollbacks.states import RollbackState

logger = logging.getLogger(__name__)


class HintSender:
    """Sends hints from a daemon thread, so that a hung broker blocks neither a request nor process exit.

    Each hint is tried once. After a failure the queued hints are dropped, because polling will be faster.
    """

    def __init__(self) -> None:
        self.pending: Queue[UUID] = Queue()
        self._start_lock = threading.Lock()
        self._thread: threading.Thread | None = None

    def enqueue(self, rollback_id: UUID) -> None:
        """Queue a wake-up for the rollback without blocking, and start the sender thread if it is not running."""
        self.pending.put(rollback_id)
        with self._start_lock:
            if self._thread is None or not self._thread.is_alive():  # threads die on fork
                self._thread = threading.Thread(target=self._send_loop, daemon=True, name="hints")
                self._thread.start()

    def _send_loop(self) -> None:
        while True:
            rollback_id = self.pending.get()
            try:
                was_sent = send_hint(rollback_id)
                if not was_sent:  # the broker is unavailable; workers will find the queued rollbacks by polling
                    self._drop_pending()
            finally:
                self.pending.task_done()

    def _drop_pending(self) -> None:
        try:
            while True:
                self.pending.get_nowait()
                self.pending.task_done()
        except Empty:
            pass


hint_sender = HintSender()
_priority_hints: ContextVar[list[UUID] | None] = ContextVar("priority_hints", default=None)


def wake_on_commit(rollback: Rollback) -> None:
    """After the commit, ask a worker to advance this rollback now instead of at its next poll."""
    priority_ids = _priority_hints.get()
    if priority_ids is not None:  # an enclosing `prioritise_hints()` block sends these first when it commits
        priority_ids.append(rollback.pk)
    else:
        transaction.on_commit(lambda: hint_sender.enqueue(rollback.pk))


@contextmanager
def prioritise_hints() -> Iterator[None]:
    """Send the block's worker wake-ups (hints) before its other on-commit callbacks, such as notifications."""
    hints: list[UUID] = []

    def send() -> None:
        for rollback_id in hints:
            hint_sender.enqueue(rollback_id)

    transaction.on_commit(send)
    token = _priority_hints.set(hints)
    try:
        yield
    finally:
        _priority_hints.reset(token)


def send_hint(rollback_id: UUID) -> bool:
    """Ask a worker to advance the rollback now. Return False if the broker is unavailable, which is not an error."""
    try:
        celery_app.send_task("apps.rollbacks.tasks.advance_rollback", args=[str(rollback_id)], retry=False)
    except (OperationalError, OSError) as error:
        logger.info("Broker unavailable (%s); workers will pick up the rollback by polling.", type(error).__name__)
        return False
    return True


WAKEABLE_STATES = (RollbackState.RUNNING, RollbackState.CANCELLING)


def on_webhook_received(sender: object, *, connection: Connection, **_: object) -> None:
    """Wake the runs whose plan uses this connection. Runs in the webhook delivery's transaction."""
    runs = Rollback.objects.filter(organisation_id=connection.organisation_id, state__in=WAKEABLE_STATES)
    affected_runs = [run for run in runs.select_related("plan") if _uses_connection(run, connection)]
    # A worker is already advancing any run whose row is locked, so do not wait for that lock.
    unlocked_runs = Rollback.objects.select_for_update(no_key=True, skip_locked=True).order_by("pk")
    for run in unlocked_runs.filter(pk__in=[affected_run.pk for affected_run in affected_runs]):
        run.wake_at = database_now()
        run.save(update_fields=["wake_at"])
    for run in affected_runs:
        wake_on_commit(run)


def _uses_connection(run: Rollback, connection: Connection) -> bool:
    connection_specs = (step.spec.get("connection") for step in load_planned_steps(run).values())
    return any(spec["id"] == str(connection.pk) for spec in connection_specs if spec)
