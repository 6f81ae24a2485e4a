"""Browser test for live search: filtering, focus and a shareable URL."""

from __future__ import annotations

from typing import Any

import pytest
from playwright.sync_api import expect

from apps.accounts.models import Person
from tests.accounts.browser import localhost_site, open_page, sign_in_with_password
from tests.accounts.factories import PersonFactory

pytestmark = [pytest.mark.story, pytest.mark.django_db(transaction=True)]


def test_list_filters_while_typing(settings: Any, ada: Person) -> None:
    for number in range(21):
        PersonFactory(organisation=ada.organisation, name=f"Engineer {number:02}", roles=["stakeholder"])
    PersonFactory(organisation=ada.organisation, name="Engineer Quill", roles=["stakeholder"])
    with localhost_site(settings) as base_url, open_page(base_url) as page:
        sign_in_with_password(page, ada.email)
        page.wait_for_url("**/")
        page.goto("/people/")
        # Input that arrives before htmx has attached its listener triggers no search.
        expect(page.get_by_role("searchbox")).to_have_attribute("data-htmx-powered", "true")
        page.keyboard.press("/")
        expect(page.get_by_role("searchbox")).to_be_focused()
        page.keyboard.type("engineer")
        expect(page.get_by_text("22 of 23 users")).to_be_visible()
        page.keyboard.type(" quill")  # the field still has focus
        expect(page.get_by_text("1 of 23 users")).to_be_visible()
        expect(page.get_by_role("link", name="Engineer Quill")).to_be_visible()
        expect(page).to_have_url(f"{base_url}/people/?find=engineer+quill")
        page.reload()
        expect(page.get_by_role("searchbox")).to_have_value("engineer quill")
        page.get_by_role("searchbox").fill("zebra")
        expect(page.get_by_text("No user matches “zebra”")).to_be_visible()
