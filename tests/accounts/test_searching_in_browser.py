"""A long list in a real browser: it narrows while somebody types, keeps the cursor, and the address can be sent on."""

from __future__ import annotations

from typing import Any

import pytest
from playwright.sync_api import expect

from apps.accounts.models import Person
from tests.accounts.browsing import browsing, site, type_password
from tests.accounts.factories import PersonFactory

pytestmark = [pytest.mark.story, pytest.mark.django_db(transaction=True)]


def test_a_list_narrows_while_somebody_types(settings: Any, ada: Person) -> None:
    for number in range(21):
        PersonFactory(organisation=ada.organisation, name=f"Engineer {number:02}", roles=["stakeholder"])
    PersonFactory(organisation=ada.organisation, name="Engineer Quill", roles=["stakeholder"])
    with site(settings) as address, browsing(address) as page:
        type_password(page, ada.email)
        page.wait_for_url("**/")
        page.goto("/people/")
        page.keyboard.press("/")
        page.keyboard.type("engineer")
        expect(page.get_by_text("22 of 23 people")).to_be_visible()
        page.keyboard.type(" quill")  # the field has kept the cursor
        expect(page.get_by_text("1 of 23 people")).to_be_visible()
        expect(page.get_by_role("link", name="Engineer Quill")).to_be_visible()
        expect(page).to_have_url(f"{address}/people/?find=engineer+quill")
        page.reload()
        expect(page.get_by_role("searchbox")).to_have_value("engineer quill")
        page.get_by_role("searchbox").fill("zebra")
        expect(page.get_by_text("No person fits “zebra”")).to_be_visible()
