"""Story 0: onboarding through the UI, from the setup link to a password reset."""

from __future__ import annotations

import re
from typing import Any

import pytest
from django.core import mail
from django.urls import reverse
from playwright.sync_api import Page, expect

from tests.accounts.browser import localhost_site
from tests.accounts.support.set_up import create_setup_path
from tests.chromium import shared_browser
from tests.getting_started.support.browser_steps import ADMIN, PASSWORD, connect_production, create_organisation
from tests.stories.cast import TIMEOUT_MS, DemoUsers, fits_viewport_width
from tests.support.waiting import wait_until

pytestmark = pytest.mark.story


def test_first_admin_completes_onboarding_in_browser(
    transactional_db: None, provider_simulators: Any, settings: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    reverse("account_login")  # warm the URL resolver: on a busy machine it outlasts the transaction timeout
    path = create_setup_path()
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")  # the browser brings an event loop into this thread
    expect.set_options(timeout=TIMEOUT_MS)
    with localhost_site(settings) as url, shared_browser() as browser:
        people = DemoUsers(browser, url, PASSWORD)
        page = people.open_anonymous(path)
        create_organisation(page)
        connect_production(page, provider_simulators)
        invite_an_approver(page)
        declare_and_resolve(page)
        sign_out_and_reset_password(page, url)
        set_invitee_password(people)
        assert people.page_errors == []


def open_nav_section(page: Page, name: str) -> None:
    page.locator("#sidebar nav").get_by_role("link", name=re.compile(rf"^\s*{name}")).click()
    expect(page.locator('#sidebar nav [aria-current="page"]')).to_contain_text(name)


def invite_an_approver(page: Page) -> None:
    page.get_by_role("link", name="Choose emergency rule").click()
    page.get_by_role("radio", name="Always two people").check()
    expect(page.locator("[data-lockout-warning]")).to_be_visible()
    page.get_by_role("button", name="Continue").click()
    page.get_by_label("Email").fill("tor@northwind.example")
    page.get_by_label("Name").fill("Tor Lund")
    page.get_by_role("button", name="Invite approver").click()
    expect(page.locator("main")).to_contain_text("Invitation pending")


def declare_and_resolve(page: Page) -> None:
    open_nav_section(page, "Overview")
    page.get_by_role("link", name=re.compile("^Declare incident")).first.click()
    page.get_by_label("Title", exact=True).fill("Payments are failing")
    page.get_by_label("Severity", exact=True).select_option("P1")
    page.get_by_label("Environment", exact=True).select_option(label="portal production")
    page.get_by_role("button", name="Declare incident").click()
    expect(page.get_by_role("heading", level=1)).to_have_text("Payments are failing")
    page.get_by_role("link", name="Resolve", exact=True).click()
    page.get_by_label("Resolution note").fill("The payment provider is back.")
    page.get_by_role("button", name="Resolve incident").click()
    expect(page.locator("[data-incident-state]").first).to_have_attribute("data-incident-state", "resolved")


def sign_out_and_reset_password(page: Page, url: str) -> None:
    page.locator(".account-menu > summary").click()
    page.locator(".account-menu").get_by_role("button", name="Sign out").click()
    expect(page.get_by_label("Password")).to_be_visible()
    page.get_by_role("link", name="Forgot password?").click()
    page.get_by_label("Email").fill(ADMIN)
    page.get_by_role("button", name="Send reset link").click()
    expect(page.get_by_role("heading", level=1)).to_have_text("Check your email")
    page.goto(wait_for_emailed_link(url, ADMIN))
    set_new_password(page, "another long pass phrase")
    expect(page.locator("#sidebar")).to_contain_text("Northwind")


def set_new_password(page: Page, password: str) -> None:
    for password_input in page.locator("input[type=password]").all():
        password_input.fill(password)
    page.get_by_role("button", name="Save new password").click()
    expect(page.locator("main")).to_contain_text("Your password has been changed")


def set_invitee_password(people: DemoUsers) -> None:
    page = people.open_anonymous("/accounts/login/", viewport={"width": 360, "height": 640})
    page.goto(wait_for_emailed_link(people.url, "tor@northwind.example"))
    expect(page.get_by_role("heading", level=1)).to_have_text("Welcome to Northwind")
    page.get_by_label("Password").fill(PASSWORD)
    page.get_by_role("button", name="Accept invitation").click()
    expect(page.locator(".tab-bar")).to_be_visible()
    assert fits_viewport_width(page)
    page.goto(f"{people.url}/rollbacks/")
    expect(page.get_by_text("No rollbacks yet")).to_be_visible()


def wait_for_emailed_link(url: str, to: str) -> str:
    """Return the latest password reset or invite link emailed to `to`."""

    def find_latest_link() -> str:
        texts = [str(email.body) for email in mail.outbox if email.to == [to]]
        links = re.findall(rf"{url}/accounts/(?:password/reset/key|welcome)/\S+", texts[-1]) if texts else []
        return links[-1] if links else ""

    return str(wait_until(find_latest_link, description=f"email to {to}", timeout=30, interval=0.1))
