"""Celery, which only wakes things up: Postgres holds what is to be done, and every worker also polls it."""

import logging
import os
import threading
from typing import Any

import django
from celery import Celery, signals

from rollback_portal import lost_threads

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "rollback_portal.settings")

app = Celery("rollback_portal")
app.config_from_object("django.conf:settings", namespace="CELERY")
app.autodiscover_tasks()

logger = logging.getLogger(__name__)
no_more_lines = threading.Event()


@signals.setup_logging.connect
def leave_the_log_alone(**_: Any) -> None:
    """Keep Celery from setting up a log of its own: the settings have said what is written, and how much."""


@signals.celeryd_init.connect
def say_everything_in_the_log(instance: Any, **_: Any) -> None:
    """Leave out Celery's banner and turn its warnings into lines of the log, which a program may have to read."""
    instance.quiet = True
    logging.captureWarnings(True)


@signals.beat_init.connect
def say_that_nobody_needs_beat(**_: Any) -> None:
    """Tell whoever still starts Celery beat, as the Compose file once did, that it sends nothing any more."""
    logger.warning("Beat has nothing to do: the workers keep the time themselves. Take this process away.")


@signals.worker_init.connect
def start_polling(**_: Any) -> None:
    """Poll Postgres from the first moment, whether the broker can be reached or not, and hold lines to providers."""
    lost_threads.watch()
    django.setup()
    from apps.providers.connections.listeners import keep_lines
    from apps.rollbacks.engine.worker import Poll
    from rollback_portal.warm_up import warm_up

    warm_up()
    Poll().start()
    threading.Thread(target=keep_lines, args=(no_more_lines,), daemon=True, name="lines").start()


@signals.worker_shutting_down.connect
@signals.worker_shutdown.connect
def stop_polling(**_: Any) -> None:
    """Take no new work, give away what is under way, and let the lines go.

    A cold shutdown that finds a task at work skips the first signal: Celery cannot cancel what runs in a thread.
    """
    no_more_lines.set()
    from apps.rollbacks.engine import worker

    worker.stop_all()
