"""One of many environments is found with the keyboard, in a real browser."""

from __future__ import annotations

from typing import Any

import pytest
from playwright.sync_api import expect

from apps.accounts.models import Organisation, Person
from apps.incidents.models import Incident
from tests.accounts.browser import localhost_site, open_page, sign_in_with_password
from tests.deployments.factories import EnvironmentFactory, ServiceFactory

pytestmark = [pytest.mark.story, pytest.mark.django_db(transaction=True)]


def test_an_environment_is_found_with_the_keyboard(settings: Any, team: Organisation, ada: Person) -> None:
    for number in range(16):
        service = ServiceFactory(organisation=team, slug=f"shop-{number}", name=f"Shop {number}")
        EnvironmentFactory(service=service)
    with localhost_site(settings) as base_url, open_page(base_url) as page:
        sign_in_with_password(page, ada.email)
        page.wait_for_url("**/")
        page.goto("/incidents/new/")
        page.get_by_label("What is broken").fill("Baskets are empty")
        combobox = page.get_by_role("combobox", name="Where")
        options = page.get_by_role("listbox", name="Where").get_by_role("option")
        combobox.press("ArrowDown")
        expect(options).to_have_count(10)
        combobox.press_sequentially("prod 14")
        expect(options).to_have_text(["Shop 14 production"])
        expect(options).to_have_attribute("aria-selected", "true")
        combobox.press("Enter")
        expect(combobox).to_have_value("Shop 14 production")
        expect(combobox).to_have_attribute("aria-expanded", "false")
        combobox.press("ArrowDown")
        combobox.press_sequentially("something else")
        combobox.press("Escape")
        expect(combobox).to_have_value("Shop 14 production")
        combobox.press("Enter")  # the form is sent
        page.get_by_role("heading", name="Baskets are empty").wait_for()
    assert str(Incident.objects.get().environment) == "Shop 14 production"
