"""Request bodies are limited while streaming, so they cannot fill the disk, and oversized ones raise an error."""

from __future__ import annotations

import asyncio
from io import BytesIO
from typing import Any

import pytest
from django.conf import settings
from django.core.exceptions import RequestDataTooBig
from django.http import HttpRequest

from apps.portal.http.request_body import LimitedReceiver, SizeLimitedRequest
from apps.web.upload_auth import is_authenticated
from tests.accounts.factories import PersonFactory
from tests.support.clients import sign_in

MEGABYTE = 1_048_576
MULTIPART, JSON = b"multipart/form-data; boundary=x", b"application/json"


def stream_body(content_type: bytes, *sizes: int) -> tuple[dict[str, Any], int]:
    """Stream anonymous request chunks of these sizes; return the ASGI scope and the bytes retained."""
    scope = {"type": "http", "method": "POST", "path": "/", "headers": [(b"content-type", content_type)]}
    chunk_sizes = iter(sizes)

    async def receive() -> dict[str, Any]:
        return {"type": "http.request", "body": b"x" * next(chunk_sizes), "more_body": True}

    async def read() -> int:
        body = LimitedReceiver(scope, receive)
        return sum([len((await body())["body"]) for _ in sizes])

    return scope, asyncio.run(read())


@pytest.mark.parametrize("content_type", [MULTIPART, JSON])
def test_anonymous_body_is_limited_to_one_megabyte(content_type: bytes) -> None:
    # Send 20 MB in half-megabyte chunks.
    scope, retained_bytes = stream_body(content_type, *[MEGABYTE // 2] * 40)
    assert retained_bytes == MEGABYTE + 1  # one extra byte marks the body as oversized
    with pytest.raises(RequestDataTooBig):
        SizeLimitedRequest(scope, BytesIO()).POST  # noqa: B018 - accessing it triggers the check
    with pytest.raises(RequestDataTooBig):
        SizeLimitedRequest(scope, BytesIO()).body  # noqa: B018
    # A body of exactly the limit is accepted.
    scope, retained_bytes = stream_body(content_type, MEGABYTE)
    assert retained_bytes == MEGABYTE
    assert SizeLimitedRequest(scope, BytesIO(b"{}")).body == b"{}"


def test_only_valid_session_qualifies_for_uploads(db: None) -> None:
    def build_request(session_key: str | None) -> HttpRequest:
        request = HttpRequest()
        request.COOKIES = {settings.SESSION_COOKIE_NAME: session_key or ""}
        return request

    browser = sign_in(PersonFactory())
    session_key = browser.session.session_key
    assert is_authenticated(build_request(session_key))
    assert not is_authenticated(build_request("made-up"))
    browser.post("/accounts/logout/")
    assert not is_authenticated(build_request(session_key))
