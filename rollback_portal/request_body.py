"""Keeps of a request's body only what may be taken: 1 MB, more for signed-in users' files and for some webhooks.

Django stores a whole body before any view, sign-in or limit is asked, so a stranger could fill the disk with one
request. What is too much is read and dropped here, so that whoever sends it still hears the refusal (413).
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
from django.http import HttpRequest

TOO_LARGE = "portal.too_large"  # in the scope of a request whose body was not kept whole
Message = dict[str, Any]
_known_by: list[Callable[[HttpRequest], bool]] = []
_limit_resolvers: list[Callable[[HttpRequest], int | None]] = []


def may_send_files(knows: Callable[[HttpRequest], bool]) -> None:
    """Take files from whomever `knows` knows. Called once, when the models are there."""
    _known_by.append(knows)


def register_limit(resolver: Callable[[HttpRequest], int | None]) -> None:
    """Register a function that returns a larger limit in bytes for some requests, and None for all others."""
    _limit_resolvers.append(resolver)


class TooLarge(RequestDataTooBig):
    """More came than may; `megabytes` is how many may."""

    def __init__(self, limit: int) -> None:
        super().__init__(f"The body is larger than {limit} bytes.")
        self.megabytes = limit // 1_048_576


def megabytes_of(refusal: object) -> int:
    """Return how many megabytes may be sent, by the refusal; Django's own are about bodies without files."""
    return refusal.megabytes if isinstance(refusal, TooLarge) else settings.DATA_UPLOAD_MAX_MEMORY_SIZE // 1_048_576


class Request(ASGIRequest):
    """A request that refuses to be read where its body was not kept whole."""

    @property
    def body(self) -> bytes:
        """Return the body. Raises TooLarge."""
        self._demand_whole()
        return super().body

    def _load_post_and_files(self) -> None:
        self._demand_whole()
        super()._load_post_and_files()  # type: ignore[misc]

    def _demand_whole(self) -> None:
        if TOO_LARGE in self.scope:
            raise TooLarge(self.scope[TOO_LARGE])


class Body:
    """What arrives of one request. One byte more than allowed is kept, by which everybody sees that it is too much."""

    def __init__(self, scope: Message, receive: Callable[[], Awaitable[Message]]) -> None:
        self.scope, self.receive = scope, receive
        self.limit, self.arrived, self.asked = settings.DATA_UPLOAD_MAX_MEMORY_SIZE, 0, False

    async def __call__(self) -> Message:
        """Return the next piece, cut where it is too much."""
        message = await self.receive()
        piece = message.get("body", b"") if message["type"] == "http.request" else b""
        before, self.arrived = self.arrived, self.arrived + len(piece)
        if self.arrived <= self.limit:
            return message
        if not self.asked:
            self.asked = True
            self.limit = await sync_to_async(_resolve_limit, thread_sensitive=False)(self.scope) or self.limit
        if self.arrived <= self.limit:
            return message
        self.scope[TOO_LARGE] = self.limit
        return {**message, "body": piece[: max(0, self.limit + 1 - before)]}


def _has_files(scope: Message) -> bool:
    return any(name == b"content-type" and value.startswith(b"multipart/form-data") for name, value in scope["headers"])


def _resolve_limit(scope: Message) -> int | None:
    request = ASGIRequest(scope, BytesIO())
    try:
        if _has_files(scope) and any(knows(request) for knows in _known_by):
            return int(settings.LARGEST_UPLOAD)
        return next(filter(None, (resolver(request) for resolver in _limit_resolvers)), None)
    finally:
        connections.close_all()
