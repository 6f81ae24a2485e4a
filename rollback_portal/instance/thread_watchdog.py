"""Exits the process when a thread dies during startup, because `Thread.start` would then block forever.

A thread that runs out of memory while starting is reported only to `sys.unraisablehook`, and `Thread.start` keeps
waiting for it. In the web process that blocks the event loop and all requests. So the process exits, its supervisor
restarts it, and other workers take over its runs.
"""

from __future__ import annotations

import os
import sys
import threading
from collections.abc import Callable
from queue import SimpleQueue

EXIT_OUT_OF_MEMORY = 71
OUT_OF_MEMORY_MESSAGE = b"Out of memory while starting a thread. Exiting so that the process can be restarted.\n"


def install() -> None:
    """Start the watchdog in this process and in every process that it forks."""
    _start_watchdog()
    os.register_at_fork(after_in_child=_start_watchdog)


def _start_watchdog() -> None:
    """Start a thread that receives Python's unraisable exceptions, which include failures to start a thread."""
    # The dying thread cannot run Python code, but it can put an item on a queue for a thread that is already running.
    reports: SimpleQueue[sys.UnraisableHookArgs] = SimpleQueue()
    threading.Thread(
        target=_exit_on_failed_thread_start, args=(reports, sys.__unraisablehook__), daemon=True, name="lost threads"
    ).start()
    sys.unraisablehook = reports.put


def _exit_on_failed_thread_start(
    failures: SimpleQueue[sys.UnraisableHookArgs], default_hook: Callable[[sys.UnraisableHookArgs], object]
) -> None:
    """Exit the process if a thread dies while starting, because `Thread.start` would then block forever.

    That happens when memory runs out. Other unraisable exceptions in `failures` are passed to `default_hook`.
    """
    while True:
        unraisable = failures.get()
        message = unraisable.err_msg or ""
        if "in thread started by" in message:  # CPython's wording for this failure
            stderr_fd = sys.__stderr__.fileno() if sys.__stderr__ else 2
            os.write(stderr_fd, OUT_OF_MEMORY_MESSAGE)
            os._exit(EXIT_OUT_OF_MEMORY)
        default_hook(unraisable)
