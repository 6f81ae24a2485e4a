"""The worker's entry point: the Celery app, and the threads that start and stop with it."""

import logging
import os
import threading
from typing import TYPE_CHECKING

import django
from celery import signals
from django.conf import settings

from apps.core.celery import app
from rollback_portal import connection_pool
from rollback_portal.instance import start_gate, thread_watchdog

if TYPE_CHECKING:
    from celery.apps.worker import Worker

#: DJANGO_SETTINGS_MODULE [internal]: The Django settings module.
os.environ.setdefault("DJANGO_SETTINGS_MODULE", "rollback_portal.settings")
#: CELERY_SKIP_CHECKS [internal]: Stops Celery from running Django's system checks, whose result it would discard.
os.environ.setdefault("CELERY_SKIP_CHECKS", "1")

app.autodiscover_tasks()

MAX_PREPARED_STATEMENTS = 400  # per connection

stop_listeners = threading.Event()


@signals.setup_logging.connect
def disable_celery_logging_setup(**_: object) -> None:
    """Stop Celery from configuring logging; the Django settings do that."""


@signals.celeryd_init.connect
def route_output_to_log(instance: "Worker", **_: object) -> None:
    """Suppress Celery's banner and send its warnings to the log, which may be machine-read."""
    instance.quiet = True
    logging.captureWarnings(True)


@signals.worker_init.connect
def start_polling(**_: object) -> None:
    """Start polling Postgres for work, even if the broker is down, and listening for events on providers' sockets."""
    thread_watchdog.install()
    connection_pool.install(MAX_PREPARED_STATEMENTS)
    django.setup()
    # These modules can only be imported once Django is set up.
    from apps.portal.database.startup import wait_for_migrations
    from apps.portal.monitoring import worker_watchdog
    from apps.portal.warm_up import warm_up
    from apps.providers.connections.listeners import run_listeners
    from apps.rollbacks.engine.worker import Poller

    settings.SERVES_API = False
    warm_up("tasks")
    start_gate.wait_for_release()
    wait_for_migrations()
    poller = Poller()
    poller.start()
    worker_watchdog.start(poller)
    listener_thread = threading.Thread(target=run_listeners, args=(stop_listeners,), daemon=True, name="lines")
    listener_thread.start()


@signals.worker_shutting_down.connect
@signals.worker_shutdown.connect
def stop_polling(**_: object) -> None:
    """Stop taking work, hand over runs in progress and stop the provider listeners.

    Connected to both signals because a cold shutdown during a task skips `worker_shutting_down`: Celery cannot cancel
    a task in a thread.
    """
    stop_listeners.set()
    from apps.rollbacks.engine import worker

    worker.stop_all()
