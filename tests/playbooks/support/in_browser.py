"""Helpers shared by `test_preview_in_browser.py` and related tests."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest
from playwright.sync_api import Browser, Page

from apps.accounts.models import Person
from tests.accounts.browser import localhost_site
from tests.chromium import shared_browser
from tests.support.clients import sign_in

PLAYBOOK_URL = "/playbooks/portal-release-rollback"
VIEWPORT_SIZES = {"desktop": (1440, 900), "phone": (360, 640)}


@pytest.fixture
def browser(monkeypatch: pytest.MonkeyPatch) -> Iterator[Browser]:
    """Provide a browser, and allow database access from its event loop's thread."""
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "true")
    with shared_browser() as instance:
        yield instance


@pytest.fixture
def base_url(settings: Any) -> Iterator[str]:
    """Serve the portal as in production, with its scripts and style sheets."""
    with localhost_site(settings) as url:
        yield url


def open_signed_in_page(
    browser: Browser, url: str, person: Person, size: str = "desktop", **context_options: Any
) -> Page:
    """Return a page signed in as the person; uses a cookie because the home page's stream needs a real server."""
    width, height = VIEWPORT_SIZES[size]
    context = browser.new_context(viewport={"width": width, "height": height}, base_url=url, **context_options)
    cookies = sign_in(person, force=True).cookies
    context.add_cookies([{"name": name, "value": cookie.value, "url": url} for name, cookie in cookies.items()])
    return context.new_page()
