"""The composer in a browser."""

import re

import pytest
from playwright.sync_api import expect

from tests.accounts.browser import localhost_site, sign_in_with_password
from tests.chromium import shared_browser
from tests.rollbacks.conftest import ONLY_HOSTING, scenario
from tests.screens import PHONE_SCREEN
from tests.stories.cast import fits_viewport_width, list_accessibility_issues

__all__ = ["scenario"]

pytestmark = [pytest.mark.story, pytest.mark.django_db(transaction=True)]
MESSAGES = """
messages:
  - {name: Progress, audience: stakeholder, text: We are rolling back.}
  - {name: Apology, audience: public, text: We are sorry.}
"""


def test_typed_text_survives_templates_navigation_and_errors(settings, scenario):
    scenario.propose(ONLY_HOSTING + MESSAGES)
    url = scenario.incident.get_absolute_url()
    with localhost_site(settings) as base_url, shared_browser() as browser:
        page = browser.new_page(base_url=base_url, viewport=PHONE_SCREEN)
        sign_in_with_password(page, scenario.rae.email, f"/accounts/login/?next={url}")
        message = page.get_by_role("textbox", name="Message")
        message.click()
        page.get_by_role("checkbox", name="Stakeholders").check()
        message.fill("Links fail.")
        expect(page.locator("#composer-recipients")).to_have_text("No recipients")
        page.get_by_text("Use template").click()
        page.get_by_role("button", name="Progress").click()
        expect(page.locator("#composer-preview")).to_contain_text(re.compile("Links fail.*We are rolling back"))

        page.goto(f"{base_url}{url}?audience=stakeholder&template=Apology#update")
        expect(message).to_have_value("Links fail.\n\nWe are rolling back.\n\nWe are sorry.")
        expect(page.get_by_role("checkbox", name="Public")).not_to_be_checked()

        message.fill("Links fail for [[clients]].")
        page.get_by_role("button", name="Post update").click()
        expect(page.locator("#update .field-error")).to_contain_text("clients")
        expect(page.locator("#composer-preview")).to_contain_text("Links fail for [[clients]].")
        assert fits_viewport_width(page)
        assert list_accessibility_issues(page) == []

        message.fill("Links fail for agencies.")
        page.get_by_role("button", name="Post update").click()
        expect(page.get_by_text("Update posted.")).to_be_visible()
        expect(message).to_have_value("")
    update = scenario.incident.updates.get()
    assert (update.audience, update.text) == ("stakeholder", "Links fail for agencies.")
    assert update.next_update_at


def test_offer_to_resolve_is_in_view_on_a_phone(settings, scenario):
    url = scenario.incident.get_absolute_url()
    with localhost_site(settings) as base_url, shared_browser() as browser:
        page = browser.new_page(base_url=base_url, viewport=PHONE_SCREEN)
        sign_in_with_password(page, scenario.rae.email, f"/accounts/login/?next={url}")
        page.get_by_role("textbox", name="Message").click()
        page.get_by_role("checkbox", name="Stakeholders").check()
        page.get_by_role("textbox", name="Message").fill("Links work again.")
        page.locator("#note").get_by_text("More options").click()
        page.locator("#note [name=phase]").select_option("resolved")
        button = page.get_by_role("button", name="Post update")
        button.evaluate("button => button.scrollIntoView({block: 'start'})")
        button.click()
        expect(page.locator("[data-resolution-offer]")).to_be_in_viewport(ratio=1)
