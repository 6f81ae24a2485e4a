"""A real browser against a per-test server, with a virtual WebAuthn authenticator for passkeys."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any
from weakref import WeakKeyDictionary

from playwright.sync_api import CDPSession, Page, expect

from tests.accounts.factories import PASSWORD
from tests.accounts.live_server import run_server
from tests.chromium import IGNORE_STREAM_TIMEOUT_SCRIPT, shared_browser

expect.set_options(timeout=30_000)  # milliseconds; the machine may be busy with other tests
VIRTUAL_AUTHENTICATOR = {
    "protocol": "ctap2",
    "transport": "internal",
    "hasResidentKey": True,
    "hasUserVerification": True,
    "isUserVerified": True,
    "automaticPresenceSimulation": True,
}
_authenticators: WeakKeyDictionary[Page, tuple[CDPSession, dict[str, str]]] = WeakKeyDictionary()


def add_authenticator(page: Page, copy_from: Page | None = None) -> None:
    """Give the tab a virtual authenticator. Tabs cannot share one, so `copy_from` supplies another tab's passkeys."""
    devtools = page.context.new_cdp_session(page)
    devtools.send("WebAuthn.enable")
    authenticator = devtools.send("WebAuthn.addVirtualAuthenticator", {"options": VIRTUAL_AUTHENTICATOR})
    _authenticators[page] = devtools, authenticator
    if copy_from:
        source_devtools, source = _authenticators[copy_from]
        for credential in source_devtools.send("WebAuthn.getCredentials", source)["credentials"]:
            devtools.send("WebAuthn.addCredential", {**authenticator, "credential": credential})


@contextmanager
def localhost_site(settings: Any) -> Iterator[str]:
    """Serve the portal as `localhost` and yield its URL. Passkeys require localhost or https."""
    with run_server() as port:
        settings.BASE_URL = f"http://localhost:{port}"
        settings.CSRF_TRUSTED_ORIGINS = [settings.BASE_URL]
        yield settings.BASE_URL


@contextmanager
def open_page(base_url: str) -> Iterator[Page]:
    """Yield a page. Any console error, such as a CSP violation, fails the test."""
    browser_errors: list[str] = []
    with shared_browser() as browser:
        page = browser.new_page(base_url=base_url)
        page.add_init_script(IGNORE_STREAM_TIMEOUT_SCRIPT)
        page.on("console", lambda message: browser_errors.append(message.text) if message.type == "error" else None)
        add_authenticator(page)
        yield page
    assert not browser_errors, browser_errors


def sign_in_with_password(page: Page, email: str, path: str = "/accounts/login/") -> None:
    page.goto(path)
    page.get_by_label("Email").fill(email)
    page.get_by_label("Password").fill(PASSWORD)
    page.get_by_role("button", name="Sign in", exact=True).click()
