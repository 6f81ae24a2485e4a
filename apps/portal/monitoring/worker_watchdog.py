"""Exits a worker whose threads are stuck, so that its supervisor restarts it. Python cannot interrupt a thread.

The watchdog also updates WORKER_LIVENESS_FILE, by which a supervisor detects that the whole process is frozen. That
needs no database connection, and no worker exits while Postgres is unreachable.
"""

from __future__ import annotations

import contextlib
import logging
import os
import sys
import threading
import time
import traceback
from pathlib import Path

import psycopg
from django.conf import settings

from apps.portal.database.pooler_check import open_raw_connection
from apps.rollbacks.engine import self_test
from apps.rollbacks.engine.worker import Poller
from apps.rollbacks.lease import lease
from rollback_portal.instance import liveness

logger = logging.getLogger(__name__)

EXIT_HUNG = 70
MAX_STALL_SECONDS = 60.0
MIN_FAILED_CHECKS = 3  # in a row: after the machine was paused, the other threads need time to catch up


def start(poller: Poller) -> None:
    """Watch the poller from a daemon thread for the life of the process."""
    threading.Thread(target=_watch, args=[poller], daemon=True, name="watchdog").start()


def diagnose_hang(poller: Poller) -> str:
    """Return why the worker must be restarted, or "".

    No restart is requested while any rollback run is within its deadline, as that could interrupt a provider request.
    """
    if poller.stopping.is_set():
        return ""
    seconds_past_deadline = lease.list_overdue_seconds()  # one per active run, negative while it is on time
    has_run_within_deadline = any(seconds <= 0 for seconds in seconds_past_deadline)
    if has_run_within_deadline:
        return ""
    if self_test.has_stuck_run():
        return "A run is stuck past its deadline"
    # The poller periodically submits a no-op job to the execution threads, to test that they respond.
    if poller.self_test.pending_seconds > MAX_STALL_SECONDS:
        return "The execution threads are stuck"
    if time.monotonic() - poller.polled_at > MAX_STALL_SECONDS + settings.ENGINE_POLL_SECONDS:
        return "The polling thread is stuck"
    return ""


def _watch(poller: Poller) -> None:
    """Keep the liveness file fresh, and exit once several consecutive checks find the worker hung."""
    failed_checks = 0
    while True:
        if settings.WORKER_LIVENESS_FILE:
            with contextlib.suppress(OSError):  # the supervisor then reports and restarts this worker
                liveness.report_alive(Path(settings.WORKER_LIVENESS_FILE))
        time.sleep(liveness.INTERVAL_SECONDS)
        reason = diagnose_hang(poller)
        if reason:
            failed_checks += 1
        else:
            failed_checks = 0
        # A database outage also stalls the worker, but restarting would then lose the results waiting to be stored.
        if failed_checks >= MIN_FAILED_CHECKS and _is_database_reachable():
            logger.critical("%s. Exiting so that this worker can be restarted.\n%s", reason, _format_thread_stacks())
            os._exit(EXIT_HUNG)


def _is_database_reachable() -> bool:
    """Return whether Postgres accepts a new connection. If not, log that this postpones the worker's restart."""
    try:
        open_raw_connection("default").close()  # bounded by connect_timeout
    except psycopg.OperationalError as error:
        logger.warning("This worker is stalled, but is not restarted because Postgres is unreachable: %s", error)
        return False
    return True


def _format_thread_stacks() -> str:
    frames = sys._current_frames()
    sections = []
    for thread in threading.enumerate():
        if thread.ident in frames:
            stack = "".join(traceback.format_stack(frames[thread.ident]))
            sections.append(f"Thread {thread.name}:\n{stack}")
    return "\n".join(sections)
