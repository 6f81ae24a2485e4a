"""The life of a web process: it begins only with the keys of the others, and before it ends it says so.

A balancer needs a moment to learn that a process is about to end. For the seconds of UVICORN_TIMEOUT_LAME_DUCK
`/readyz` answers 503, and everything else is answered as before. Then the server closes, and open streams end, so that
their pages go on at another process.
"""

from __future__ import annotations

import asyncio
import logging
import os
import signal
import threading
from collections.abc import Callable
from functools import partial
from types import FrameType
from typing import Any

from django.db import DatabaseError, connections

from apps.rollbacks.engine import known_keys
from apps.timeline.database_errors import log_database_error
from apps.timeline.live.hub import end_streams

logger = logging.getLogger(__name__)

PATIENCE_SECONDS = 3.0  # with a Postgres that hangs; whoever asks whether the process lives wants an answer
_ending = threading.Event()


def is_ending() -> bool:
    """Say whether this process was told to end."""
    return _ending.is_set()


async def live(receive: Any, send: Any) -> None:
    """Speak the lifespan protocol of ASGI: refuse to begin with other keys, and hear of the end."""
    loop = asyncio.get_running_loop()
    await receive()  # that the server begins
    refusal = loop.run_in_executor(None, _why_not)
    await asyncio.wait([refusal], timeout=PATIENCE_SECONDS)
    if refusal.done() and (sentence := refusal.result()):
        await send({"type": "lifespan.startup.failed", "message": sentence})
        return
    if threading.current_thread() is threading.main_thread():
        _hear_of_the_end(loop)
    await send({"type": "lifespan.startup.complete"})
    await receive()  # that it has ended
    await send({"type": "lifespan.shutdown.complete"})


def _why_not() -> str:
    """Return why this process must not begin. While Postgres is away it may, and `/readyz` compares the keys later."""
    try:
        known_keys.make_known(cookies=True)
    except known_keys.OtherKeys as other:
        return f"{other} Nothing was started."
    except DatabaseError as error:
        log_database_error(logger, error, "Comparing keys at startup")
    finally:
        connections.close_all()
    return ""


def _hear_of_the_end(loop: asyncio.AbstractEventLoop) -> None:
    """Hear the signals that the server has put its own handlers on, which are called as before."""
    for number in (signal.SIGTERM, signal.SIGINT):
        servers = signal.getsignal(number)
        if callable(servers):
            signal.signal(number, partial(_end, loop, servers))


def _end(loop: asyncio.AbstractEventLoop, servers: Callable[..., Any], number: int, frame: FrameType | None) -> None:
    if not _ending.is_set():
        _ending.set()
        seconds = float(os.environ.get("UVICORN_TIMEOUT_LAME_DUCK") or 0)
        loop.call_soon_threadsafe(loop.call_later, seconds, end_streams)
    servers(number, frame)
