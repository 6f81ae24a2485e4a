"""Browser test for the command palette."""

from __future__ import annotations

from typing import Any

import pytest
from playwright.sync_api import Route, expect

from apps.accounts.models import Person
from tests.accounts.browser import localhost_site, open_page, sign_in_with_password
from tests.stories.cast import list_accessibility_issues

pytestmark = [pytest.mark.story, pytest.mark.django_db(transaction=True)]


def test_palette_works_by_keyboard_and_drops_superseded_searches(settings: Any, ada: Person, rae: Person) -> None:
    with localhost_site(settings) as base_url, open_page(base_url) as page:
        sign_in_with_password(page, ada.email)
        page.wait_for_url("**/")
        search_box, active_option = page.get_by_role("combobox"), page.get_by_role("option", selected=True)
        page.keyboard.press("Control+k")
        expect(search_box).to_be_focused()
        expect(page.get_by_role("option").first).to_have_attribute("aria-selected", "true")
        for key in ("ArrowDown", "ArrowDown", "ArrowDown", "ArrowUp"):  # past the two actions
            page.keyboard.press(key)
        expect(search_box).to_have_attribute("aria-activedescendant", "palette-page-1")
        assert list_accessibility_issues(page) == []

        held_requests: list[Route] = []
        page.route("**/search/results/?q=ada", lambda route: held_requests.append(route))
        with page.expect_request("**/search/results/?q=ada"):
            search_box.fill("ada")
        with page.expect_event("requestfailed"):  # aborted, so its response cannot arrive late
            search_box.fill("freezes")
        expect(active_option).to_contain_text("Freezes")

        search_box.fill("x" * 10_000)
        expect(page.get_by_text("1000 characters")).to_be_visible()
        page.keyboard.press("Escape")
        expect(search_box).to_be_hidden()

        page.keyboard.press("Meta+k")
        page.keyboard.type("rae reliab")
        page.keyboard.press("Enter")  # before the results have arrived
        expect(page).to_have_url(f"{base_url}/people/{rae.pk}/")
