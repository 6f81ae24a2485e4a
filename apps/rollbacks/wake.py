"""Tells a worker through Celery that a rollback is due. A lost hint costs a second: workers also ask Postgres."""

from __future__ import annotations

import logging
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from queue import Empty, Queue
from typing import Any
from uuid import UUID

from celery import current_app
from django.db import transaction
from kombu.exceptions import OperationalError

from apps.providers.models import Connection
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.approved_plan import steps_of
from apps.rollbacks.states import RollbackState
from apps.timeline.clock import database_now

logger = logging.getLogger(__name__)


class Messenger:
    """Sends hints from a thread of its own: a broker that hangs holds up neither whoever approved nor a process's end.

    Each hint is tried once. When one fails, those that wait behind it are dropped: the workers' poll is quicker.
    """

    def __init__(self) -> None:
        self.waiting: Queue[UUID] = Queue()
        self._starting = threading.Lock()
        self._thread: threading.Thread | None = None

    def take(self, rollback_id: UUID) -> None:
        """Take a hint to send; returns at once."""
        self.waiting.put(rollback_id)
        with self._starting:
            if self._thread is None or not self._thread.is_alive():  # after a fork it is not
                self._thread = threading.Thread(target=self._send, daemon=True, name="hints")
                self._thread.start()

    def _send(self) -> None:
        while True:
            rollback_id = self.waiting.get()
            try:
                if not hint(rollback_id):
                    self._drop()
            finally:
                self.waiting.task_done()

    def _drop(self) -> None:
        try:
            while True:
                self.waiting.get_nowait()
                self.waiting.task_done()
        except Empty:
            pass


messenger = Messenger()
_first: ContextVar[list[UUID] | None] = ContextVar("first", default=None)


def wake(rollback: Rollback) -> None:
    """Send a hint once the transaction is committed."""
    if (hints := _first.get()) is not None:
        hints.append(rollback.pk)
    else:
        transaction.on_commit(lambda: messenger.take(rollback.pk))


@contextmanager
def before_all_else() -> Iterator[None]:
    """Let the hints of a block leave before whatever else it puts off until the commit, such as telling people."""
    hints: list[UUID] = []

    def send() -> None:
        for rollback_id in hints:
            messenger.take(rollback_id)

    transaction.on_commit(send)
    token = _first.set(hints)
    try:
        yield
    finally:
        _first.reset(token)


def hint(rollback_id: UUID) -> bool:
    """Send a hint now, and return whether the broker took it; its being away is nobody's failure."""
    try:
        current_app.send_task("apps.rollbacks.tasks.advance_rollback", args=[str(rollback_id)], retry=False)
    except (OperationalError, OSError) as away:
        logger.info("The broker is away (%s); the workers' poll finds the rollback.", type(away).__name__)
        return False
    return True


LISTENING = (RollbackState.RUNNING, RollbackState.CANCELLING)


def hear(sender: Any, *, connection: Connection, **_: Any) -> None:
    """Wake the runs whose plan uses this connection, in the transaction that takes the report.

    A run whose row is locked is being advanced just now and looks anyway: it gets only the hint.
    """
    runs = Rollback.objects.filter(organisation_id=connection.organisation_id, state__in=LISTENING)
    concerned = [run for run in runs.select_related("plan") if _uses(run, connection)]
    free = Rollback.objects.select_for_update(no_key=True, skip_locked=True).order_by("pk")
    for run in free.filter(pk__in=[each.pk for each in concerned]):
        run.wake_at = database_now()
        run.save(update_fields=["wake_at"])
    for run in concerned:
        wake(run)


def _uses(run: Rollback, connection: Connection) -> bool:
    planned = (step.said.get("connection") or {} for step in steps_of(run).values())
    return any(each.get("id") == str(connection.pk) for each in planned)
