"""The sidebar, the tab bar and the settings menu in a browser."""

import pytest
from playwright.sync_api import expect

from tests.accounts.browser import localhost_site, open_page, sign_in_with_password
from tests.deployments.factories import EnvironmentFactory
from tests.incidents.factories import IncidentFactory
from tests.screens import DESKTOP_SCREEN, SMALL_PHONE_SCREEN
from tests.stories.cast import list_accessibility_issues

pytestmark = [pytest.mark.story, pytest.mark.django_db(transaction=True)]


def test_sidebar_lists_most_severe_incidents_and_refreshes(settings, ada, monkeypatch):
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "true")
    environment = EnvironmentFactory(service__organisation=ada.organisation)
    IncidentFactory.create_batch(19, environment=environment, severity="P3", title="x" * 200)
    IncidentFactory(severity="P0", title="Another tenant's outage")
    with localhost_site(settings) as base_url, open_page(base_url) as page:
        page.set_viewport_size(DESKTOP_SCREEN)
        sign_in_with_password(page, ada.email, "/accounts/login/?next=/freezes/")
        sidebar = page.get_by_role("complementary", name="Sidebar")
        expect(sidebar.get_by_role("link", name="Incidents 19")).to_be_visible()
        page.wait_for_load_state()

        IncidentFactory(environment=environment, severity="P1", title="Checkout fails")
        page.evaluate("document.dispatchEvent(new Event('visibilitychange'))")
        links = sidebar.get_by_role("navigation", name="Incident shortcuts").get_by_role("link")
        expect(links.first).to_contain_text("Checkout fails")
        expect(links.nth(5)).to_have_text("15 more")
        expect(sidebar.get_by_role("link", name="Settings")).to_be_in_viewport(ratio=1)

        page.get_by_text(f"User menu for {ada.name}").click()
        page.get_by_role("button", name="Dark").click()
        assert list_accessibility_issues(page) == []
        page.keyboard.type("gc")  # a section that is not in the sidebar yet
        page.wait_for_url("**/people/on-call/")
        assert page.evaluate("getComputedStyle(document.body).colorScheme") == "dark"


def test_settings_are_reachable_on_a_phone_without_javascript(settings, ada):
    with localhost_site(settings) as base_url, open_page(base_url) as first_page:
        browser = first_page.context.browser
        page = browser.new_page(base_url=base_url, viewport=SMALL_PHONE_SCREEN, java_script_enabled=False)
        sign_in_with_password(page, ada.email)
        page.get_by_role("button", name="More", exact=True).click()
        page.get_by_role("link", name="Settings", exact=True).click()
        page.get_by_role("button", name="All settings").click()
        page.get_by_role("navigation", name="Settings").get_by_role("link", name="Connections").click()
        page.get_by_role("link", name="Runners").click()
        expect(page.get_by_role("heading", level=1)).to_have_text("Runners")
