"""Bodies are limited while they arrive: nobody fills the disk, and whoever sends too much hears it."""

from __future__ import annotations

import asyncio
from io import BytesIO
from typing import Any

import pytest
from django.conf import settings
from django.core.exceptions import RequestDataTooBig
from django.http import HttpRequest

from apps.accounts.upload_auth import is_known
from rollback_portal.request_body import Body, Request
from tests.accounts.conftest import sign_in
from tests.accounts.factories import PersonFactory

MEGABYTE = 1_048_576
FILES, JSON = b"multipart/form-data; boundary=x", b"application/json"


def arriving(kind: bytes, *sizes: int) -> tuple[dict[str, Any], int]:
    """Let pieces of these sizes arrive from a stranger; return the scope, and how many bytes were kept."""
    scope = {"type": "http", "method": "POST", "path": "/", "headers": [(b"content-type", kind)]}
    pieces = iter(sizes)

    async def receive() -> dict[str, Any]:
        return {"type": "http.request", "body": b"x" * next(pieces), "more_body": True}

    async def read() -> int:
        body = Body(scope, receive)
        return sum([len((await body())["body"]) for _ in sizes])

    return scope, asyncio.run(read())


@pytest.mark.parametrize("kind", [FILES, JSON])
def test_of_a_strangers_body_no_more_than_a_megabyte_is_kept(kind: bytes) -> None:
    scope, kept = arriving(kind, *[MEGABYTE // 2] * 40)
    assert kept == MEGABYTE + 1
    with pytest.raises(RequestDataTooBig):
        Request(scope, BytesIO()).POST  # noqa: B018 - reading it is the deed
    with pytest.raises(RequestDataTooBig):
        Request(scope, BytesIO()).body  # noqa: B018
    scope, kept = arriving(kind, MEGABYTE)
    assert kept == MEGABYTE
    assert Request(scope, BytesIO(b"{}")).body == b"{}"


def test_files_may_come_from_whoever_is_signed_in(db: None) -> None:
    def sent_by(key: str | None) -> HttpRequest:
        request = HttpRequest()
        request.COOKIES = {settings.SESSION_COOKIE_NAME: key or ""}
        return request

    browser = sign_in(PersonFactory())
    key = browser.session.session_key
    assert is_known(sent_by(key))
    assert not is_known(sent_by("made-up"))
    browser.post("/accounts/logout/")
    assert not is_known(sent_by(key))
