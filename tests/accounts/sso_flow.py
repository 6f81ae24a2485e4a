"""Helpers that take a test client through the single sign-on redirects."""

from __future__ import annotations

import re
from html import unescape
from urllib.parse import urlsplit

from django.http import HttpResponse
from django.test import Client

from tests.oidc.provider import CLIENT_SECRET
from tests.simulators.fixtures import send_request

SSO_START_PATH, SSO_CALLBACK_PATH = "/accounts/single-sign-on/", "/accounts/single-sign-on/return/"


def start_sso(browser: Client, **form: str) -> str:
    """Submit the single sign-on form and return the provider's authorisation URL."""
    page = browser.post(SSO_START_PATH, form)
    assert page.status_code == 200, page.content.decode()
    match = re.search(r'url=([^"]+)"', page.content.decode())
    assert match
    return unescape(match[1])


def complete_sso(browser: Client, authorisation_url: str) -> HttpResponse:
    """Request the authorisation URL and follow the provider's redirect back to the portal."""
    callback_url = urlsplit(send_request(authorisation_url).headers["location"])
    return browser.get(f"{callback_url.path}?{callback_url.query}")


def sign_in_with_sso(browser: Client | None = None, **form: str) -> HttpResponse:
    browser = browser or Client()
    return complete_sso(browser, start_sso(browser, **form))


def assert_sso_rejected(response: HttpResponse, message: str) -> None:
    assert response.status_code == 403, response.content.decode()
    assert message in unescape(response.content.decode())
    assert CLIENT_SECRET not in response.content.decode()
    assert "_auth_user_id" not in response.client.session
