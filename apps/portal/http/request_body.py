"""Limits request body size: 1 MB, or more for authenticated uploads and some webhooks.

Django buffers the whole body before any view, authentication or size check runs, so one anonymous request could fill
the disk. Excess bytes are read and discarded here, so that the client still receives the 413 response.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from io import BytesIO
from typing import Any

from asgiref.sync import sync_to_async
from django.conf import settings
from django.core.exceptions import RequestDataTooBig
from django.core.handlers.asgi import ASGIRequest
from django.db import connections

from apps.portal.views import webhooks
from apps.providers.views import runner_protocol
from apps.web.upload_auth import is_authenticated

TOO_LARGE_SCOPE_KEY = "portal.too_large"  # set in the ASGI scope of a truncated request
BYTES_PER_MEGABYTE = 1_048_576
Message = dict[str, Any]


class BodyTooLargeError(RequestDataTooBig):
    """The body exceeds the limit, which is given in `megabytes`."""

    def __init__(self, limit: int) -> None:
        super().__init__(f"The request body exceeds {limit} bytes.")
        self.megabytes = limit // BYTES_PER_MEGABYTE


def get_limit_megabytes(error: object) -> int:
    """Return the size limit that `error` refers to, in megabytes."""
    if isinstance(error, BodyTooLargeError):
        return error.megabytes
    # Django's own error refers to its limit for bodies without files.
    return settings.DATA_UPLOAD_MAX_MEMORY_SIZE // BYTES_PER_MEGABYTE


class SizeLimitedRequest(ASGIRequest):
    """A request that raises BodyTooLargeError when its truncated body is read."""

    @property
    def body(self) -> bytes:
        """The request body. Raises BodyTooLargeError if it was truncated."""
        self._require_complete_body()
        return super().body

    def _load_post_and_files(self) -> None:
        self._require_complete_body()
        super()._load_post_and_files()  # type: ignore[misc]

    def _require_complete_body(self) -> None:
        if TOO_LARGE_SCOPE_KEY in self.scope:
            raise BodyTooLargeError(self.scope[TOO_LARGE_SCOPE_KEY])


class LimitedReceiver:
    """An ASGI `receive` wrapper that truncates the body one byte past the limit, so size checks still fail."""

    def __init__(self, scope: Message, receive: Callable[[], Awaitable[Message]]) -> None:
        self.scope = scope
        self.receive = receive
        self.limit = settings.DATA_UPLOAD_MAX_MEMORY_SIZE
        self.received_bytes = 0
        self.upload_checked = False

    async def __call__(self) -> Message:
        """Return the next message, with its body truncated once the limit is exceeded."""
        message = await self.receive()
        chunk = message.get("body", b"") if message["type"] == "http.request" else b""
        previous_bytes = self.received_bytes
        self.received_bytes += len(chunk)
        if self.received_bytes > self.limit and not self.upload_checked:
            # Uploads, webhooks and runner requests may be larger. Look up their limit once, and only when it matters.
            self.upload_checked = True
            higher_limit = await sync_to_async(_resolve_limit, thread_sensitive=False)(self.scope)
            if higher_limit:
                self.limit = higher_limit
        if self.received_bytes <= self.limit:
            return message

        self.scope[TOO_LARGE_SCOPE_KEY] = self.limit
        # Pass on one byte more than the limit, so that later size checks still fail.
        allowed_bytes = max(0, self.limit + 1 - previous_bytes)
        return {**message, "body": chunk[:allowed_bytes]}


def _is_multipart(scope: Message) -> bool:
    return any(name == b"content-type" and value.startswith(b"multipart/form-data") for name, value in scope["headers"])


def _resolve_limit(scope: Message) -> int | None:
    """Return the higher body size limit of a signed-in upload, a webhook or a runner request, or else None."""
    request = ASGIRequest(scope, BytesIO())  # without its body, which is still being received
    try:
        if _is_multipart(scope) and is_authenticated(request):
            return int(settings.LARGEST_UPLOAD)
        return webhooks.get_request_limit(request) or runner_protocol.get_request_limit(request)
    finally:
        connections.close_all()  # this thread is outside Django's request cycle, which would normally do this
