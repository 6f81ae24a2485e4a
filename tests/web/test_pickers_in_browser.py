"""Browser test for selecting an environment in a picker with the keyboard."""

from __future__ import annotations

from typing import Any

import pytest
from playwright.sync_api import expect

from apps.accounts.models import Organisation, Person
from apps.incidents.models import Incident
from tests.accounts.browser import localhost_site, open_page, sign_in_with_password
from tests.deployments.factories import EnvironmentFactory, ServiceFactory

pytestmark = [pytest.mark.story, pytest.mark.django_db(transaction=True)]


def test_environment_can_be_selected_with_keyboard(settings: Any, team: Organisation, ada: Person) -> None:
    # With more than 15 choices the field renders as a combobox, which shows 10 suggestions.
    for number in range(16):
        service = ServiceFactory(organisation=team, slug=f"shop-{number}", name=f"Shop {number}")
        EnvironmentFactory(service=service)
    with localhost_site(settings) as base_url, open_page(base_url) as page:
        sign_in_with_password(page, ada.email)
        page.wait_for_url("**/")
        page.goto("/incidents/new/")
        page.get_by_label("Title", exact=True).fill("Baskets are empty")
        combobox = page.get_by_role("combobox", name="Environment")
        options = page.get_by_role("listbox", name="Environment").get_by_role("option")
        combobox.press("ArrowDown")
        expect(options).to_have_count(10)
        combobox.press_sequentially("prod 14")
        expect(options).to_have_text(["Shop 14 production"])
        expect(options).to_have_attribute("aria-selected", "true")
        combobox.press("Enter")
        expect(combobox).to_have_value("Shop 14 production")
        expect(combobox).to_have_attribute("aria-expanded", "false")
        # Escape discards the typed text and restores the selection.
        combobox.press("ArrowDown")
        combobox.press_sequentially("something else")
        combobox.press("Escape")
        expect(combobox).to_have_value("Shop 14 production")
        combobox.press("Enter")  # submits the form
        page.get_by_role("heading", name="Baskets are empty").wait_for()
    assert str(Incident.objects.get().environment) == "Shop 14 production"
