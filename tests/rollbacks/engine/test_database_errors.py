"""Only a connection error is logged as an outage; any other database error is logged with its traceback."""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable
from typing import Any
from uuid import uuid4

import psycopg
import pytest
from django.db import connection
from psycopg_pool import PoolTimeout

from apps.core.periodic_tasks import PeriodicTask
from apps.portal.http import lifespan
from apps.portal.monitoring import metrics
from apps.providers.connections import listeners
from apps.rollbacks.engine import known_keys, loop, periodic, worker

pytestmark = pytest.mark.core

Fail = Callable[..., None]


def advance(fail: Fail, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(loop, "advance", fail)
    worker.Poller()._advance_run(uuid4())


def poll_once(fail: Fail, monkeypatch: pytest.MonkeyPatch) -> None:
    poll = worker.Poller()
    monkeypatch.setattr(known_keys, "register_keys", lambda: (poll.stopping.set(), fail()))
    poll._poll_loop()


def periodic_job(fail: Fail, monkeypatch: pytest.MonkeyPatch) -> None:
    stopping = threading.Event()
    periodic.TaskRunner(PeriodicTask("job", 1, lambda: (stopping.set(), fail())), stopping).run()


def web_startup(fail: Fail, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(known_keys, "register_keys", fail)
    lifespan._get_startup_error()


def collect_metrics(fail: Fail, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(metrics, "_collect_database_metrics", fail)
    list(metrics.PortalCollector().collect())


def list_listeners(fail: Fail, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(listeners.Connection.objects, "filter", fail)
    listeners._list_socket_connection_ids()


@pytest.mark.usefixtures("transactional_db")
@pytest.mark.parametrize("operation", [advance, poll_once, periodic_job, web_startup, collect_metrics, list_listeners])
@pytest.mark.parametrize(
    ("error_class", "is_outage"),
    [
        (PoolTimeout, True),
        (psycopg.errors.AdminShutdown, True),
        (psycopg.errors.SyntaxError, False),
        (psycopg.errors.QueryCanceled, False),  # an OperationalError, like the two outages
    ],
)
def test_only_connection_errors_are_logged_without_a_traceback(
    operation: Callable[[Fail, pytest.MonkeyPatch], None],
    error_class: type[psycopg.Error],
    is_outage: bool,
    monkeypatch: pytest.MonkeyPatch,
    caplog: pytest.LogCaptureFixture,
) -> None:
    def fail(*args: Any, **kwargs: Any) -> None:
        with connection.wrap_database_errors:
            raise error_class("injected")

    operation(fail, monkeypatch)

    expected = (logging.WARNING, False) if is_outage else (logging.ERROR, True)
    assert [(record.levelno, bool(record.exc_info)) for record in caplog.records] == [expected]
