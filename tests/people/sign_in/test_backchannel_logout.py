"""OpenID Connect back-channel logout for users with two-factor authentication."""

from __future__ import annotations

import time
from collections.abc import Iterator
from typing import Any
from urllib.parse import urlsplit

import pytest
import time_machine
from django.test import Client
from playwright.sync_api import expect

from apps.accounts.authentication.reauthentication import SSO_AUTH_TIME_KEY
from apps.accounts.models import Person
from apps.people.sign_in import backchannel_logout
from tests.accounts.browser import localhost_site, open_page, sign_in_with_password
from tests.accounts.factories import PASSWORD
from tests.accounts.sso_flow import SSO_CALLBACK_PATH, sign_in_with_sso
from tests.accounts.support.identity_providers import SIGN_OUT, build_logout_token
from tests.accounts.support.second_factors import LOGIN, MFA_URL, enrol_totp, get_totp_code
from tests.oidc.provider import Provider
from tests.support.clients import sign_in


@pytest.fixture
def code(request: pytest.FixtureRequest, rae: Person) -> Iterator[str]:
    """Enable two-factor authentication and yield a valid code, by default a TOTP code."""
    secret, recovery_codes = enrol_totp(sign_in(rae))
    with time_machine.travel(time.time() + 60, tick=True):  # the TOTP code used for the setup cannot be reused
        yield get_totp_code(secret) if getattr(request, "param", "totp") == "totp" else recovery_codes[0]


def start_login(provider: Provider, **claims: object) -> Client:
    """Start an SSO login with the session ID "laptop", and return the browser as it waits at the 2FA prompt."""
    browser = Client()
    provider.tamper_claims = lambda token: token.update(sid="laptop", **claims)
    assert sign_in_with_sso(browser)["Location"] == MFA_URL
    return browser


def send_logout(provider: Provider, **claims: str) -> None:
    assert Client().post(SIGN_OUT, {"logout_token": build_logout_token(provider, **claims)}).status_code == 200


def is_signed_in(browser: Client) -> bool:
    return browser.get("/profile/").status_code == 200


@pytest.mark.parametrize("code", ["totp", "recovery_code"], indirect=True)
def test_logout_ends_only_the_session_it_names(oidc_provider: Provider, code: str) -> None:
    auth_time = int(time.time()) - 120
    browser = start_login(oidc_provider, auth_time=auth_time)
    browser.post(MFA_URL, {"code": code})
    send_logout(oidc_provider, sid="phone")
    assert is_signed_in(browser)
    assert browser.session[SSO_AUTH_TIME_KEY]["at"] == auth_time
    send_logout(oidc_provider, sid="laptop")
    assert not is_signed_in(browser)


@pytest.mark.parametrize(
    ("code", "claims", "signed_in"),
    [("recovery_code", {"sid": "laptop"}, False), ("totp", {}, False), ("totp", {"sid": "phone"}, True)],
    indirect=["code"],
)
def test_logout_while_the_second_factor_is_pending(
    oidc_provider: Provider, code: str, claims: dict[str, str], signed_in: bool
) -> None:
    browser = start_login(oidc_provider)
    send_logout(oidc_provider, **claims)
    browser.post(MFA_URL, {"code": code})
    assert is_signed_in(browser) is signed_in


def test_earlier_logout_does_not_block_a_new_login(oidc_provider: Provider, code: str) -> None:
    start_login(oidc_provider)
    send_logout(oidc_provider)
    send_logout(oidc_provider, sid="laptop")
    browser = start_login(oidc_provider)
    browser.post(MFA_URL, {"code": code})
    assert is_signed_in(browser)


def test_password_login_does_not_inherit_an_abandoned_sso_login(
    rae: Person, oidc_provider: Provider, code: str
) -> None:
    browser = start_login(oidc_provider)
    browser.post("/accounts/logout/")
    browser.post(LOGIN, {"login": rae.email, "password": PASSWORD})
    browser.post(MFA_URL, {"code": code})
    send_logout(oidc_provider, sid="laptop")
    assert is_signed_in(browser)


def test_logout_ends_an_sso_session_that_an_older_version_stored_without_sid(
    oidc_provider: Provider, code: str
) -> None:
    browser = start_login(oidc_provider)
    browser.post(MFA_URL, {"code": code})
    session = browser.session
    session.pop(backchannel_logout.SSO_SESSION_ID_KEY, None)
    session.save()
    send_logout(oidc_provider, sid="laptop")
    assert not is_signed_in(browser)


@pytest.mark.django_db(transaction=True)
def test_logout_ends_a_session_completed_with_a_passkey(
    rae: Person, oidc_provider: Provider, settings: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")  # Playwright runs an event loop in this thread
    with localhost_site(settings) as url, open_page(url) as page:
        # Register a passkey.
        sign_in_with_password(page, rae.email)
        page.goto("/profile/")
        page.get_by_role("button", name="Set up a passkey").click()
        page.get_by_label("Name").fill("Laptop")
        page.get_by_role("button", name="Create passkey").click()
        expect(page.locator("[data-codes] li")).to_have_count(10)
        page.context.clear_cookies()

        # Sign in with SSO and use the passkey as the second factor.
        oidc_provider.redirect_uris = {url + SSO_CALLBACK_PATH}
        oidc_provider.tamper_claims = lambda token: token.update(sid="laptop")
        page.goto(f"{LOGIN}?next=/profile/")
        page.get_by_role("button", name="Sign in with Harbour ID").click()
        page.wait_for_url(url + MFA_URL)
        page.get_by_role("button", name="Use a passkey").click()
        page.wait_for_url(f"{url}/profile/")

        # Only the logout token that names this session ends it.
        for sid, expected_path in (("phone", "/profile/"), ("laptop", LOGIN)):
            assert page.request.post(
                url + SIGN_OUT, form={"logout_token": build_logout_token(oidc_provider, sid=sid)}
            ).ok
            page.goto("/profile/")
            assert urlsplit(page.url).path == expected_path
