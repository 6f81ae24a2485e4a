"""ASGI lifespan of a web process: the checks at startup and graceful shutdown.

A load balancer needs time to notice that a process is stopping. For UVICORN_TIMEOUT_LAME_DUCK seconds `/readyz` returns
503 while all other requests are served normally. Then the server closes and open streams end, so their pages reconnect
to another process.
"""

from __future__ import annotations

import asyncio
import logging
import os
import signal
import threading
from collections.abc import Awaitable, Callable
from functools import partial
from types import FrameType

from django.db import DatabaseError, connections

from apps.core.database_errors import log_database_error
from apps.core.schema_version import NewerDatabaseError, require_known_migrations
from apps.providers.runners.long_polls import end_long_polls
from apps.rollbacks.engine import known_keys
from apps.timeline.live.hub import close_all_streams
from rollback_portal.instance import thread_watchdog

logger = logging.getLogger(__name__)

KEY_CHECK_TIMEOUT_SECONDS = 3.0  # a hung Postgres must not block the liveness probe
_shutting_down = threading.Event()


def is_shutting_down() -> bool:
    """Return True once this process has received SIGTERM or SIGINT."""
    return _shutting_down.is_set()


async def handle_lifespan(
    receive: Callable[[], Awaitable[object]], send: Callable[[dict[str, str]], Awaitable[None]]
) -> None:
    """Handle the ASGI lifespan protocol: check the database at startup and install the signal handlers."""
    loop = asyncio.get_running_loop()
    loop.set_exception_handler(thread_watchdog.handle_loop_exception)
    await receive()  # lifespan.startup
    key_check = loop.run_in_executor(None, _get_startup_error)
    await asyncio.wait([key_check], timeout=KEY_CHECK_TIMEOUT_SECONDS)
    # Start anyway if the check times out, so that a hung Postgres does not block the liveness probe.
    error_message = key_check.result() if key_check.done() else ""
    if error_message:
        await send({"type": "lifespan.startup.failed", "message": error_message})
        return
    if threading.current_thread() is threading.main_thread():  # only the main thread can set signal handlers
        _install_signal_handlers(loop)
    await send({"type": "lifespan.startup.complete"})
    await receive()  # lifespan.shutdown
    await send({"type": "lifespan.shutdown.complete"})


def _get_startup_error() -> str:
    """Return an error if the database is newer than this version or has other secret keys registered, otherwise "".

    If Postgres is down, the process starts anyway and `/readyz` checks both later.
    """
    try:
        require_known_migrations()
        known_keys.register_keys(check_instance=True)
    except (NewerDatabaseError, known_keys.KeyMismatchError) as refusal:
        return f"{refusal} Nothing was started."
    except DatabaseError as error:
        log_database_error(logger, error, "Comparing keys at startup")
    finally:
        connections.close_all()
    return ""


def _install_signal_handlers(loop: asyncio.AbstractEventLoop) -> None:
    """Wrap the server's SIGTERM and SIGINT handlers, which are still called."""
    for signum in (signal.SIGTERM, signal.SIGINT):
        server_handler = signal.getsignal(signum)
        if callable(server_handler):
            signal.signal(signum, partial(_handle_shutdown_signal, loop, server_handler))


def _handle_shutdown_signal(
    loop: asyncio.AbstractEventLoop,
    server_handler: Callable[[int, FrameType | None], object],
    number: int,
    frame: FrameType | None,
) -> None:
    """Mark the process as stopping, schedule the end of open streams and long polls, then call the server's handler."""
    if not _shutting_down.is_set():
        _shutting_down.set()
        # The process keeps serving for this long, so that a load balancer can notice that it is stopping.
        #: UVICORN_TIMEOUT_LAME_DUCK [web]: Whole seconds for which a web process keeps serving after SIGTERM while
        #: `/readyz` returns 503, so that a load balancer can drain it. At most 50 with Docker Compose. Default: `0`.
        lame_duck_seconds = float(os.environ.get("UVICORN_TIMEOUT_LAME_DUCK") or 0)
        loop.call_soon_threadsafe(loop.call_later, lame_duck_seconds, close_all_streams)
        loop.call_soon_threadsafe(loop.call_later, lame_duck_seconds, end_long_polls)
    server_handler(number, frame)
