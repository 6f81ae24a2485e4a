"""An ASGI handler that runs each request in one call to a small thread pool. Open streams hold no thread.

Django's handler switches between the event loop and a per-request thread about two dozen times, and keeps that thread
while a stream is open. That is unnecessary here: middleware and views are synchronous, and only stream frames are
awaited.

The event loop serves the liveness probe itself, so that the process is not considered dead while every thread waits for
the database, for example when fifty voters contend for one row.
"""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from asgiref.sync import sync_to_async
from django.core.exceptions import BadRequest
from django.core.handlers.asgi import ASGIHandler
from django.db import connections
from django.http import HttpRequest, HttpResponseBadRequest, JsonResponse
from django.http.response import HttpResponseBase

from apps.core.base_path import is_runner_path, with_base_path, without_base_path
from apps.portal.http.request_body import LimitedReceiver, SizeLimitedRequest
from apps.portal.http.server_errors import SERVER_ERRORS

MAX_CONCURRENT_REQUESTS = 16  # each uses at most one database connection; a few may wait for a provider
MAX_CONCURRENT_RUNNER_REQUESTS = 3  # a separate pool, because all other threads may be waiting for a runner
LIVENESS_PATH, READINESS_PATH, METRICS_PATH = "/healthz", "/readyz", "/metrics"
MONITORING_HEADERS = (b"authorization", b"accept", b"accept-encoding")


class ThreadPoolHandler(ASGIHandler):
    """Handles requests in a pool of MAX_CONCURRENT_REQUESTS threads."""

    request_class = SizeLimitedRequest

    def __init__(self) -> None:
        super().__init__()
        self.user_pool = ThreadPoolExecutor(MAX_CONCURRENT_REQUESTS, "request")
        self.runner_pool = ThreadPoolExecutor(MAX_CONCURRENT_RUNNER_REQUESTS, "runner-request")

    def load_middleware(self, is_async: bool = False) -> None:
        """Load the middleware in synchronous mode, for `get_response()`."""
        super().load_middleware(is_async=False)

    def create_request(self, scope: Any, body_file: Any) -> Any:
        """Answer an invalid Content-Type header with 400. Django's ASGI handler lets that error escape."""
        try:
            return super().create_request(scope, body_file)
        except BadRequest:
            return None, HttpResponseBadRequest()

    async def get_response_async(self, request: HttpRequest) -> HttpResponseBase:
        """Run Django's synchronous `get_response()` in a thread. Remote job runners and users have separate pools."""
        pool = self.runner_pool if is_runner_path(request.path_info) else self.user_pool
        run_in_pool = sync_to_async(_get_response, thread_sensitive=False, executor=pool)
        return await run_in_pool(self.get_response, request)

    async def __call__(self, scope: Any, receive: Any, send: Any) -> None:
        """Handle one ASGI connection without a dedicated thread."""
        if scope["type"] == "lifespan":
            from apps.portal.http import lifespan  # imports models, so Django must be set up first
            from apps.portal.monitoring.self_monitor import SelfMonitor

            with SelfMonitor().running():
                await lifespan.handle_lifespan(receive, send)
            return
        if scope["type"] != "http":
            raise ValueError(f"Unsupported ASGI scope type {scope['type']}: only HTTP is supported.")

        path = without_base_path(scope["path"])
        if path == LIVENESS_PATH:
            await self.send_response(JsonResponse({"status": "alive"}), send)
            return

        scope = {**scope, "path": with_base_path(path)}  # a proxy may have stripped the base path
        if path in (READINESS_PATH, METRICS_PATH):
            # Probes and scrapes address one process by IP, which ALLOWED_HOSTS would reject, so replace the host.
            # Neither response depends on the host or a session, so keep only the headers that they need.
            headers = [(name, value) for name, value in scope["headers"] if name in MONITORING_HEADERS]
            scope["headers"] = [(b"host", b"localhost"), *headers]
        limited_receive: Any = LimitedReceiver(scope, receive)  # its messages are plain dicts
        await self.handle(scope, limited_receive, send)


def _get_response(handler: Callable[[HttpRequest], HttpResponseBase], request: HttpRequest) -> HttpResponseBase:
    """Call the handler, then release this thread's database connection before the response is sent."""
    try:
        response = handler(request)
    finally:
        connections.close_all()
    # A 5xx from the readiness probe reports "not ready", so it does not count as a server error.
    if response.status_code >= 500 and without_base_path(request.path_info) != READINESS_PATH:
        SERVER_ERRORS.inc()
    return response
