"""Exits the process when running out of memory would otherwise leave it hung.

A thread that runs out of memory while starting is reported only to `sys.unraisablehook`, and `Thread.start` keeps
waiting for it. In the web process that blocks the event loop and all requests. So the process exits, its supervisor
restarts it, and other workers take over its runs.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import sys
import threading
from collections.abc import Callable
from queue import SimpleQueue
from typing import Any, NoReturn

EXIT_OUT_OF_MEMORY = 71
OUT_OF_MEMORY_MESSAGE = b"Out of memory. Exiting so that the process can be restarted.\n"


def install() -> None:
    """Start the watchdog in this process and in every process that it forks."""
    _start_watchdog()
    os.register_at_fork(after_in_child=_start_watchdog)


def handle_loop_exception(loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
    """Exit on a MemoryError in an event loop callback, and log other errors as usual.

    If the callback that accepts a connection fails, uvloop keeps the port open but never accepts another one.
    """
    if isinstance(context.get("exception"), MemoryError):
        _exit_out_of_memory()
    loop.default_exception_handler(context)


def _exit_out_of_memory() -> NoReturn:
    try:
        os.write(2, OUT_OF_MEMORY_MESSAGE)
    finally:  # the log's disk may be full
        os._exit(EXIT_OUT_OF_MEMORY)


def _start_watchdog() -> None:
    """Start a thread that receives Python's unraisable exceptions, which include failures to start a thread."""
    # The dying thread cannot run Python code, but it can put an item on a queue for a thread that is already running.
    reports: SimpleQueue[sys.UnraisableHookArgs] = SimpleQueue()
    threading.Thread(
        target=_watch_unraisable_exceptions, args=(reports, sys.__unraisablehook__), daemon=True, name="lost threads"
    ).start()
    sys.unraisablehook = reports.put


def _watch_unraisable_exceptions(
    failures: SimpleQueue[sys.UnraisableHookArgs], default_hook: Callable[[sys.UnraisableHookArgs], object]
) -> None:
    """Exit the process if a thread dies while starting, or if a callback is too short of memory to report its error.

    Other unraisable exceptions in `failures` are passed to `default_hook`.
    """
    while True:
        unraisable = failures.get()
        is_thread_start = "in thread started by" in (unraisable.err_msg or "")  # CPython's wording for this failure
        if is_thread_start or issubclass(unraisable.exc_type, MemoryError):
            _exit_out_of_memory()
        with contextlib.suppress(OSError, MemoryError):  # this thread must outlive a failure to write the log
            default_hook(unraisable)
