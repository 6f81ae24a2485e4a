"""Browser tests for the settings pages: the first screen, long names and forms without JavaScript."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest
from playwright.sync_api import Page, expect

from apps.accounts.models import Person
from apps.approvals.models import Rule
from apps.people.on_call import rotations
from tests.accounts.browser import localhost_site, open_page, sign_in_with_password
from tests.accounts.factories import PersonFactory
from tests.screens import DESKTOP_SCREEN, assert_first_screen, assert_usable_on_every_screen
from tests.stories.cast import list_accessibility_issues

pytestmark = [pytest.mark.story, pytest.mark.django_db(transaction=True)]


@pytest.fixture
def page(settings: Any, ada: Person) -> Iterator[Page]:
    with localhost_site(settings) as base_url, open_page(base_url) as page:
        page.set_viewport_size(DESKTOP_SCREEN)
        sign_in_with_password(page, ada.email, "/accounts/login/?next=/people/")
        expect(page.get_by_role("heading", level=1)).to_have_text("Users")
        yield page


@pytest.fixture
def nine_users(ada: Person) -> None:
    for number in range(8):
        PersonFactory(organisation=ada.organisation, name=f"Engineer {number}", roles=["on-call-engineer"])
    Rule.objects.create(
        organisation=ada.organisation, name="Payments", required_approvers={"all_of": ["cto", "founder"]}
    )


@pytest.fixture
def long_named_user(ada: Person) -> Person:
    person = PersonFactory(organisation=ada.organisation, name="W" * 200, roles=["founder"])
    rotations.set_rotation(ada.organisation, by=ada, duty="primary", people=[person, ada])
    return person


def test_users_fit_on_the_first_screen(nine_users: None, page: Page) -> None:
    notice = page.locator(".banner:visible")
    expect(notice).to_have_count(1)
    last_menu_item = page.get_by_role("link", name="Connections")
    assert_first_screen(page, last_menu_item, notice, page.locator("tbody tr").nth(8))
    for scheme in ("light", "dark"):
        page.emulate_media(color_scheme=scheme)
        assert list_accessibility_issues(page) == []


def test_pages_are_usable_with_long_names_or_no_data(long_named_user: Person, page: Page) -> None:
    actions_by_path = {
        "/people/": "Invite user",
        "/people/?filter=invited": "Show all users",
        f"/people/{long_named_user.pk}/": "Assign role",
        "/people/roles/": "Create role",
        "/people/access/": "Confirm access",
        "/people/on-call/": "Add override",
        "/connections/": "Add connection",
    }
    for path, action in actions_by_path.items():
        page.goto(path)
        assert_usable_on_every_screen(page, page.locator("main .button", has_text=action))


def test_rejected_dialog_form_is_visible_without_javascript(page: Page) -> None:
    session = page.context.storage_state()
    with page.context.browser.new_context(java_script_enabled=False, storage_state=session) as context:
        plain_page = context.new_page()
        plain_page.goto(f"{page.url}tokens/")
        plain_page.get_by_role("button", name="Create token").click()
        dialog = plain_page.get_by_role("dialog")
        dialog.get_by_label("Token name").fill(" ")
        dialog.get_by_role("button", name="Create token").click()
        expect(dialog.locator(".field-error").first).to_be_in_viewport()
