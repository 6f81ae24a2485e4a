"""Wakes periodic tasks, threads and long polls through Postgres NOTIFY, with one LISTEN connection per process.

A wake-up carries no work. Every subscriber also polls, so a lost one only delays it.
"""

from __future__ import annotations

import logging
import selectors
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from enum import StrEnum

import psycopg
from django.conf import settings
from django.db import connection

from apps.core.database_errors import log_database_error

logger = logging.getLogger(__name__)

KEEPALIVE_SECONDS = 10.0  # between checks that the connection is alive and still needed
RECONNECT_SECONDS = 1.0


class Channel(StrEnum):
    """The NOTIFY channels to which the listener subscribes."""

    QUEUES = "queues"  # the payload names a queue
    RUNNER_JOBS = "runner_jobs"  # sent by triggers, with the ID of a runner or a job
    AUDIT_LOG = "timeline"  # sent by a trigger, with the ID of an organisation


@dataclass(frozen=True)
class Topic:
    """The notifications on a channel that have this payload or, without one, all of them.

    A periodic task waits `delay_seconds` after a wake-up, so that one call handles a burst of them.
    """

    channel: Channel
    payload: str = ""
    delay_seconds: float = 0.0

    def notify(self) -> None:
        """Wake the subscribers in all processes when the current transaction commits. Postgres merges duplicates."""
        with connection.cursor() as cursor:
            cursor.execute("SELECT pg_notify(%s, %s)", [self.channel.value, self.payload])


class Listener:
    """Calls subscribers from a thread that runs only while there are any."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._callbacks: dict[tuple[str, str], list[Callable[[], object]]] = {}
        self._thread: threading.Thread | None = None
        self._was_used = False

    @contextmanager
    def subscribe(self, topic: Topic, callback: Callable[[], object]) -> Iterator[None]:
        """Call `callback`, which must not block, whenever the topic may have been notified.

        Read the database only after subscribing, so that no change is missed.
        """
        key = (topic.channel.value, topic.payload)
        with self._lock:
            self._callbacks.setdefault(key, []).append(callback)
            self._was_used = True  # keeps the listener thread alive through its next idle check
            if self._thread is None or not self._thread.is_alive():
                self._thread = threading.Thread(target=self._run, name="wake-up listener", daemon=True)
                self._thread.start()
        try:
            yield
        finally:
            with self._lock:
                self._callbacks[key].remove(callback)
                if not self._callbacks[key]:
                    del self._callbacks[key]

    def wake(self, notification: psycopg.Notify | None = None) -> None:
        """Call the subscribers of one notification, or all of them."""
        with self._lock:
            if notification is None:
                keys = set(self._callbacks)
            else:
                keys = {(notification.channel, notification.payload), (notification.channel, "")}
            for key in keys:
                for callback in self._callbacks.get(key, ()):
                    callback()

    def _run(self) -> None:
        """Listen until no subscribers are left, reconnecting after errors."""
        is_stopped = False
        while not is_stopped:
            try:
                self._listen()
                is_stopped = True
            except (psycopg.Error, OSError) as error:
                log_database_error(logger, error, "Listening for wake-ups")
                time.sleep(RECONNECT_SECONDS)
                is_stopped = self._stop_if_idle()

    def _listen(self) -> None:
        """Pass Postgres notifications to subscribers over a dedicated connection, until no subscribers remain."""
        with psycopg.connect(
            settings.DATABASE_CONNINFO,
            dbname=connection.settings_dict["NAME"],
            autocommit=True,
            tcp_user_timeout=10_000,
        ) as listen_connection:
            for channel in Channel:
                listen_connection.execute(f"LISTEN {channel}")
            self.wake()  # catch up on missed notifications
            while not self._stop_if_idle():
                for notification in _receive_notifications(listen_connection, KEEPALIVE_SECONDS):
                    self.wake(notification)
                listen_connection.execute("SELECT 1")  # raises if the connection has died

    def _stop_if_idle(self) -> bool:
        """Return whether the listener thread should exit because it has had no subscriber since the last call."""
        with self._lock:
            is_idle = not self._callbacks and not self._was_used
            self._was_used = False
            if is_idle:
                self._thread = None  # the next subscriber starts a new thread
            return is_idle


def _receive_notifications(listen_connection: psycopg.Connection, seconds: float) -> Iterator[psycopg.Notify]:
    """Yield notifications for `seconds`. Unlike `notifies(timeout=seconds)`, this does not wake ten times a second."""
    deadline = time.monotonic() + seconds
    with selectors.DefaultSelector() as selector:
        selector.register(listen_connection.fileno(), selectors.EVENT_READ)
        while (remaining_seconds := deadline - time.monotonic()) > 0:
            yield from listen_connection.notifies(timeout=0)
            selector.select(remaining_seconds)


listener = Listener()
