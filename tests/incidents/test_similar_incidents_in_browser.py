"""Browser test for the card of similar past incidents."""

import pytest
from playwright.sync_api import expect

from apps.incidents import lifecycle
from tests.accounts.browser import localhost_site, open_page, sign_in_with_password
from tests.incidents.factories import IncidentFactory

pytestmark = [pytest.mark.story, pytest.mark.django_db(transaction=True)]


def test_card_loads_and_fits_the_screen(settings, environment, ian):
    for note in ("Drained the queue", "Replayed the orders of trace " + "9f3c2ab" * 20, ""):
        past = IncidentFactory(environment=environment, title="Orders are stuck")
        lifecycle.resolve(past, by=ian, note=note)
    current = IncidentFactory(environment=environment, title="Orders are stuck again")
    with localhost_site(settings) as base_url, open_page(base_url) as page:
        sign_in_with_password(page, ian.email)
        page.wait_for_url(f"{base_url}/")
        page.goto(current.get_absolute_url())
        card = page.locator("#similar-incidents")
        expect(card).to_be_visible()
        for summary in card.locator("summary").all():
            summary.click()
        for width in (1440, 390):
            page.set_viewport_size({"width": width, "height": 900})
            expect(card.get_by_text("Drained the queue")).to_be_visible()
            assert card.evaluate("card => card.scrollWidth <= card.clientWidth")
