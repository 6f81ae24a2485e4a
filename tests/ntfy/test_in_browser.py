"""Setting up ntfy and answering an outage's page, in Chromium at phone size."""

from urllib.parse import urlsplit

import pytest
from playwright.sync_api import expect

from apps.paging.models import Page
from tests.chromium import hide_event_loop
from tests.communications.support.paging import run_workers
from tests.detection.support.outages import report_outage
from tests.ntfy.server import read_topic
from tests.playbooks.support.in_browser import base_url, browser, open_signed_in_page
from tests.readiness.breakages import assign_role
from tests.stories.cast import list_accessibility_issues

__all__ = ["base_url", "browser"]

pytestmark = [pytest.mark.story, pytest.mark.django_db(transaction=True)]


def test_outage_pages_an_administrator_who_acknowledges_without_signing_in(browser, base_url, team, server):
    assign_role(team.admin, "incident-commander")
    team.schedule(primary=None, secondary=None, manager=None)
    page = open_signed_in_page(browser, base_url, team.admin)
    page.set_viewport_size({"width": 390, "height": 844})
    page.goto("/profile/notifications/")
    page.get_by_role("link", name="Add ntfy").click()
    page.get_by_label("Server").fill(server)
    page.get_by_role("button", name="Add ntfy").click()
    topic = page.locator("copy-button[label='Copy topic']").get_attribute("text")
    page.wait_for_load_state()
    assert list_accessibility_issues(page) == []
    page.goto("about:blank")
    cookies = page.context.cookies()
    page.context.clear_cookies()

    with hide_event_loop():
        report_outage(team.environment)
        run_workers()
    [message] = read_topic(server, topic)
    page.goto(urlsplit(message["click"]).path)
    page.get_by_role("button", name="Acknowledge").click()
    expect(page.get_by_text("Acknowledged by")).to_be_visible()
    assert Page.objects.get().acknowledged_by == team.admin

    page.context.add_cookies(cookies)
    page.get_by_role("link", name="Investigate").click()
    page.get_by_role("link", name=f"Roll back {team.environment}").click()
    page.wait_for_url("**/rollbacks/new/*")
