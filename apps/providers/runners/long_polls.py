"""Responses that wait for a runner or a job to change, without holding a thread or a database connection."""

from __future__ import annotations

import asyncio
import contextlib
import json
import logging
import threading
import time
from collections.abc import AsyncIterator, Callable
from concurrent.futures import ThreadPoolExecutor
from uuid import UUID

from django.db import DatabaseError, connections
from django.http import JsonResponse
from django.http.response import HttpResponseBase

from apps.core.database_errors import log_database_error
from apps.core.wakeups import Channel, Topic, listener
from apps.timeline.live import build_unbuffered_response

logger = logging.getLogger(__name__)

FALLBACK_POLL_SECONDS = 2.0
# Takes whether the time is up. Returns the response's body, or None to keep waiting.
BodySource = Callable[[bool], dict[str, object] | None]
_executor = ThreadPoolExecutor(2, thread_name_prefix="long-poll")
_closing = threading.Event()


def respond_when_ready(row_id: UUID, get_body: BodySource, *, wait_seconds: float) -> HttpResponseBase:
    """Respond as soon as `get_body` returns a body. It is called again whenever the row may have changed."""
    is_final = wait_seconds <= 0  # tells `get_body` that there is no time left to wait
    body = get_body(is_final)
    if body is not None:
        return JsonResponse(body, headers={"Cache-Control": "no-store"})
    return build_unbuffered_response(_stream_body(row_id, get_body, wait_seconds), "application/json")


def end_long_polls() -> None:
    """Complete every waiting response of this process, so that runners reconnect to another one."""
    _closing.set()
    listener.wake()


async def _stream_body(row_id: UUID, get_body: BodySource, wait_seconds: float) -> AsyncIterator[str]:
    """Wait until `get_body` returns a body or the time is up, then yield the body as JSON."""
    loop = asyncio.get_running_loop()
    changed = asyncio.Event()
    deadline = time.monotonic() + wait_seconds

    def notify_from_listener_thread() -> None:
        if not loop.is_closed():
            loop.call_soon_threadsafe(changed.set)

    body = None
    with listener.subscribe(Topic(Channel.RUNNER_JOBS, str(row_id)), notify_from_listener_thread):
        while True:
            changed.clear()
            remaining_seconds = deadline - time.monotonic()
            is_final = remaining_seconds <= 0 or _closing.is_set()
            body = await loop.run_in_executor(_executor, _try_get_body, get_body, is_final)
            if body is not None or is_final:
                break
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(changed.wait(), min(remaining_seconds, FALLBACK_POLL_SECONDS))
    if body is not None:  # without the database the body stays empty, and the runner retries
        yield json.dumps(body)


def _try_get_body(get_body: BodySource, is_final: bool) -> dict[str, object] | None:
    """Call `get_body` in a pool thread. Treat a database error as "no body yet" (None), so that the poll goes on."""
    try:
        return get_body(is_final)
    except DatabaseError as error:
        log_database_error(logger, error, "Serving a runner's long poll")
        return None
    finally:
        connections.close_all()  # a waiting poll must not hold a database connection
