"""Insights and the lists of incidents, post-mortems and alerts, in a browser."""

import pytest
from playwright.sync_api import expect

from apps.deployments.models import Service
from apps.incidents import lifecycle
from tests.accounts.browser import localhost_site, open_page, sign_in_with_password
from tests.deployments.factories import DeploymentFactory
from tests.providers.support.generic_webhook import create_monitor, deliver
from tests.screens import DESKTOP_SCREEN, PHONE_SCREEN, assert_first_screen, assert_usable_on_every_screen
from tests.stories.cast import list_accessibility_issues

pytestmark = [pytest.mark.story, pytest.mark.django_db(transaction=True)]
LONG_NAME = "W" * 200


@pytest.fixture
def page(settings, monkeypatch, ian):
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")  # Playwright runs an event loop in this thread
    with localhost_site(settings) as base_url, open_page(base_url) as page:
        page.set_viewport_size(DESKTOP_SCREEN)
        sign_in_with_password(page, ian.email)
        page.get_by_role("link", name="More features").wait_for()
        yield page


@pytest.fixture
def long_history(environment, ian):
    for days_ago in range(20):
        DeploymentFactory(environment=environment, version=f"v1.{days_ago}.0", hours_ago=24 * days_ago + 1)
        incident = lifecycle.declare(
            ian.organisation,
            by=ian,
            title=LONG_NAME,
            severity="P1",
            service=environment.service,
            environment=environment,
        )
    lifecycle.resolve(incident, by=ian, note="Recovered.", anyway=True)
    Service.objects.update(name=LONG_NAME[: Service._meta.get_field("name").max_length])


def test_insights_and_lists_fit_with_long_names(long_history, page):
    page.goto("/incident-metrics/")
    charts = page.get_by_role("figure").all()
    assert len(charts) == 4
    assert_first_screen(page, page.get_by_label("Period"), page.locator("#figures"), *charts)
    for color_scheme in ("dark", "light"):
        page.emulate_media(color_scheme=color_scheme)
        assert not list_accessibility_issues(page)
    assert_usable_on_every_screen(page, page.get_by_role("link", name="Custom"))

    for path in ("/incident-metrics/performance/", "/postmortems/", "/incidents/"):
        page.goto(path)
        assert_usable_on_every_screen(page, page.locator("tbody a"))

    page.set_viewport_size(PHONE_SCREEN)
    page.get_by_role("button", name="Filters").click()
    page.get_by_role("combobox", name="Severity").select_option("P3")
    expect(page.get_by_text("No matching incidents")).to_be_visible()


def test_alert_list_updates_and_reports_when_it_cannot(environment, page):
    page.clock.install()
    page.goto("/alerts/")
    page.get_by_label("Search alerts").fill("disk")
    deliver(create_monitor(organisation=environment.organisation), {"id": "disk", "title": LONG_NAME})
    page.clock.fast_forward(5000)
    assert_usable_on_every_screen(page, page.locator("#alerts").get_by_role("link", name="Declare incident"))
    expect(page.get_by_label("Search alerts")).to_have_value("disk")

    page.route("**/alerts/", lambda route: route.fulfill(body="Maintenance"))
    page.clock.fast_forward(5000)
    expect(page.locator("[data-stale-banner]")).to_be_visible()
    expect(page.get_by_role("link", name=LONG_NAME)).to_be_visible()
