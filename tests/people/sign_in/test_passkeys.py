"""Passkey lifecycle in a browser with a virtual authenticator."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest
from allauth.mfa.models import Authenticator
from allauth.usersessions.models import UserSession
from django.contrib.sessions.models import Session
from playwright.sync_api import Page, expect

from apps.accounts.models import Person, Token, User
from tests.accounts.browser import add_authenticator, localhost_site, open_page, sign_in_with_password


@pytest.fixture
def page(transactional_db: None, settings: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[Page]:
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")  # the browser brings an event loop into this thread
    with localhost_site(settings) as base_url, open_page(base_url) as page:
        yield page


@pytest.mark.story
def test_passkey_registration_sign_in_and_reauthentication(ada: Person, page: Page) -> None:
    sign_in_with_password(page, ada.email)

    page.goto("/profile/")
    page.get_by_role("button", name="Set up a passkey").click()
    page.get_by_label("Name").fill("My phone")
    page.get_by_role("button", name="Create passkey").click()
    expect(page.get_by_role("heading", name="Recovery codes")).to_be_visible()
    expect(page.locator("[data-codes] li")).to_have_count(10)
    page.get_by_role("link", name="I have saved my codes").click()
    expect(page.get_by_role("button", name="Remove My phone")).to_be_visible()

    # The password alone is not enough now; the passkey completes it.
    page.context.clear_cookies()
    sign_in_with_password(page, ada.email, "/accounts/login/?next=/people/")
    expect(page.get_by_role("heading", name="Two-factor authentication")).to_be_visible()
    page.get_by_role("button", name="Use a passkey").click()
    expect(page.get_by_role("heading", level=1, name="Users")).to_be_visible()

    # The passkey also works without a password.
    page.context.clear_cookies()
    page.goto("/accounts/login/?next=/people/")
    page.get_by_role("button", name="Use a passkey").click()
    expect(page.get_by_role("heading", level=1, name="Users")).to_be_visible()

    # Ten minutes later, creating a token requires reauthentication; the form input is preserved.
    backdate_sign_ins(600)
    page.goto("/profile/")
    page.get_by_role("button", name="Create token").click()
    page.get_by_label("Token name").fill("ci pipeline")
    page.get_by_role("dialog").get_by_role("button", name="Create token").click()
    with page.expect_popup() as popup:
        page.get_by_role("link", name="Sign in again").click()
    add_authenticator(popup.value, copy_from=page)
    popup.value.get_by_role("button", name="Use a passkey").click()
    page.get_by_role("dialog", name="Signed in").get_by_role("button", name="Close").click()
    expect(page.get_by_label("Token name")).to_have_value("ci pipeline")
    page.get_by_role("dialog").get_by_role("button", name="Create token").click()
    expect(page.locator("[data-token]")).to_be_visible()
    assert Token.objects.get().name == "ci pipeline"

    # Removing the last passkey also removes the recovery codes.
    page.goto("/profile/")
    page.get_by_role("button", name="Remove My phone").click()
    expect(page.get_by_text("protected only by a password")).to_be_visible()
    assert not Authenticator.objects.exists()


@pytest.mark.story
def test_deactivated_person_cannot_sign_in_with_passkey(ada: Person, page: Page) -> None:
    sign_in_with_password(page, ada.email)
    page.goto("/profile/")
    page.get_by_role("button", name="Set up a passkey").click()
    expect(page.get_by_label("Name")).to_have_value("Passkey")
    page.get_by_role("button", name="Create passkey").click()
    expect(page.get_by_role("heading", name="Recovery codes")).to_be_visible()

    # The membership is deactivated.
    Person.objects.filter(pk=ada.pk).update(active=False)
    page.context.clear_cookies()
    page.goto("/accounts/login/")
    page.get_by_role("button", name="Use a passkey").click()
    expect(page.get_by_role("heading", name="Account deactivated")).to_be_visible()

    # The user account is deactivated too.
    User.objects.filter(pk=ada.user_id).update(is_active=False)
    page.context.clear_cookies()
    page.goto("/accounts/login/")
    page.get_by_role("button", name="Use a passkey").click()
    expect(page.get_by_role("heading", name="Account deactivated")).to_be_visible()


def backdate_sign_ins(seconds: int) -> None:
    """Backdate the authentication timestamps in all sessions."""
    for row in Session.objects.filter(session_key__in=UserSession.objects.values("session_key")):
        session_data = row.get_decoded()
        for record in session_data.get("account_authentication_methods", []):
            record["at"] -= seconds
        row.session_data = Session.objects.encode(session_data)
        row.save()
