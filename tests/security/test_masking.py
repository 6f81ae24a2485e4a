"""Secrets in URLs are masked in the log, so a log reader cannot reuse the links."""

from __future__ import annotations

import logging
from io import StringIO

import pytest
from django.db import OperationalError
from django.test import Client, RequestFactory
from django.urls import reverse

from apps.people.sign_in import first_administrator
from apps.portal.http import errors

SECRET = "never-shown" * 4
SECRET_URL_ARGS = {
    "people:setup": [SECRET],
    "people:welcome": [SECRET],
    "account_reset_password_from_key": ["1", SECRET],
    "status_pages:link": [SECRET],
    "status_pages:link_poll": [SECRET],
    "status_pages:link_stream": [SECRET],
    "status_pages:subscribe_by_link": [SECRET],
    "status_pages:subscription": [SECRET],
    "status_pages:confirm_subscription": [SECRET],
    "notifications:create_receipt": [SECRET],
    "chat:link_chat": [SECRET],
    "paging:page_link": [SECRET],
    "paging:page_callback": [SECRET],
    "paging:page_keypress": [SECRET],
    "drills:feed": [SECRET],
}


@pytest.fixture
def log(monkeypatch: pytest.MonkeyPatch) -> StringIO:
    """Capture what the application logs to stderr."""
    stream = StringIO()
    handler = next(candidate for candidate in logging.getLogger().handlers if candidate.name == "stderr")
    monkeypatch.setattr(handler, "stream", stream)
    return stream


def test_valid_setup_link_is_masked_in_log(db: None, log: StringIO) -> None:
    url = first_administrator.create_link()
    assert Client().post(url, {"password": "short"}).status_code == 400
    assert "Bad Request: /set-up/…/" in log.getvalue()
    assert url.split("/")[-2] not in log.getvalue()


@pytest.mark.parametrize("name", SECRET_URL_ARGS)
def test_links_are_masked_in_log_during_database_outage(log: StringIO, name: str) -> None:
    try:
        raise OperationalError("server closed the connection unexpectedly")
    except OperationalError:
        errors.server_error(RequestFactory().get(reverse(name, args=SECRET_URL_ARGS[name])))
    assert "database unavailable: GET '/" in log.getvalue()
    assert SECRET not in log.getvalue()


def test_malformed_link_is_masked_in_log(db: None, log: StringIO) -> None:
    assert Client().get(f"/s/{SECRET}/and/more").status_code == 404
    assert "Not Found: /s/…/and/more" in log.getvalue()


def test_path_without_secret_is_logged_in_full(log: StringIO) -> None:
    path = "/rollbacks/0192c0de-0000-7000-8000-000000000000/pause/"
    errors.server_error(RequestFactory().post(path))
    assert f"POST '{path}'" in log.getvalue()
