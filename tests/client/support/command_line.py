"""Helpers shared by `test_command_line.py` and related tests."""

from __future__ import annotations

import io
import urllib.request
from collections.abc import Callable
from email.message import Message
from urllib.error import HTTPError
from urllib.parse import urlsplit
from urllib.response import addinfourl

import pytest
from django.test import Client

from apps.accounts.models import Person
from rollback_portal.client import command_line
from tests.accounts.factories import TokenFactory

RunCli = Callable[..., tuple[int, str, str]]


class InProcessOpener:
    """Routes urllib requests to the Django test client."""

    def open(self, request: urllib.request.Request, timeout: float) -> addinfourl:
        parts = urlsplit(request.full_url)
        response = Client().generic(
            request.get_method(),
            f"{parts.path}?{parts.query}",
            request.data or b"",
            content_type="application/json",
            headers=dict(request.header_items()),
        )
        if response.status_code >= 300:
            body, headers = io.BytesIO(response.content), Message()
            headers["Content-Type"] = response["Content-Type"]
            raise HTTPError(request.full_url, response.status_code, response.reason_phrase, headers, body)
        return addinfourl(io.BytesIO(response.content), response.headers, request.full_url)


@pytest.fixture
def run_cli(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> RunCli:
    """Run a command line as a person; returns its exit code, stdout and stderr."""
    monkeypatch.setattr(urllib.request, "build_opener", lambda *_: InProcessOpener())
    monkeypatch.setenv("PORTAL_URL", "https://portal.example")

    def run(person: Person, *arguments: str, scopes: tuple[str, ...] = ("write", "approve")) -> tuple[int, str, str]:
        monkeypatch.setenv("PORTAL_TOKEN", TokenFactory(person=person, scopes=scopes).secret)
        code = command_line.main(arguments)
        return code, *capsys.readouterr()

    return run
