"""From a page to a resolved incident on a phone, within a budget of pages and taps."""

from urllib.parse import urlsplit

import pytest
from django.core import mail
from django.utils import timezone
from playwright.sync_api import Locator, Page, expect

from apps.approvals.requests.ballot import Ballot
from apps.incidents import lifecycle
from apps.rollbacks.engine import worker
from apps.rollbacks.lifecycle import vote_on_run
from apps.timeline.audit_log import SYSTEM
from tests.accounts.browser import localhost_site, open_page, sign_in_with_password
from tests.chromium import hide_event_loop
from tests.communications.support.paging import Team, get_link_path
from tests.rollbacks.conftest import scenario
from tests.screens import PHONE_SCREEN
from tests.stories.cast import fits_viewport_width

__all__ = ["scenario"]

pytestmark = [pytest.mark.story, pytest.mark.django_db(transaction=True)]

MAX_PAGES = 4
MAX_TAPS = 15
LIVE_TIMEOUT_MS = 30_000
ALERT_NAME = "Share links fail"
UPDATE_TEXT = "We have rolled back a recent change and are monitoring share links."


class Phone:
    """Records a user's taps, and the different pages that they see."""

    def __init__(self, page: Page) -> None:
        self.page = page
        self.taps: list[str] = []
        self.paths: set[str] = set()
        page.set_viewport_size(PHONE_SCREEN)
        page.on("framenavigated", lambda frame: self.paths.add(urlsplit(frame.url).path))

    def open_link(self, path: str) -> None:
        self.taps.append(path)
        self.page.goto(path)

    def tap(self, role: str, name: str) -> Locator:
        control = self.page.get_by_role(role, name=name, exact=True).first
        expect(control).to_be_visible(timeout=LIVE_TIMEOUT_MS)
        self.page.wait_for_load_state()
        assert fits_viewport_width(self.page)
        self.taps.append(name)
        control.click()
        return control


def test_page_is_handled_within_the_budget_of_pages_and_taps(settings, scenario, monkeypatch):
    worker.write_heartbeat()
    monkeypatch.setattr(worker, "get_live_workers", worker.Worker.objects.all)
    lifecycle.resolve(scenario.incident, by=SYSTEM)  # so that the alert declares its own incident
    scenario.environment.connections.exclude(role="hosting").delete()
    team = Team.create(scenario.environment)
    on_call_page = team.page(ALERT_NAME)
    incident, alert_started_at = on_call_page.incident, on_call_page.alert.began_at
    (email,) = (message for message in mail.outbox if "/ack/" in message.body)

    with localhost_site(settings) as base_url, open_page(base_url) as page:
        sign_in_with_password(page, team.primary.email)
        page.wait_for_url(f"{base_url}/")
        phone = Phone(page)
        phone.open_link(get_link_path(email.body))
        phone.tap("button", "Acknowledge")
        phone.tap("link", "Open incident")
        phone.tap("link", "Roll back")
        phone.tap("button", "Request approval")
        page.locator("[data-rollback-state=awaiting_approval]").first.wait_for(state="attached")
        with hide_event_loop():
            run = incident.rollbacks.get()
            vote_on_run(run, Ballot("approve", run.plan_hash), by=team.secondary)
            assert scenario.run(run).state == "succeeded"
            team.send_alert(ALERT_NAME, since=alert_started_at, until=timezone.now())
        phone.tap("link", "Post update")
        phone.tap("textbox", "Message").fill(UPDATE_TEXT)
        expect(page.get_by_role("link", name="Post update")).to_have_count(0)  # it could be mistaken for the button
        with page.expect_navigation():  # the stream can show the update before the page reloads
            phone.tap("button", "Post update")
        expect(page.locator("#timeline")).to_contain_text(UPDATE_TEXT, timeout=LIVE_TIMEOUT_MS)
        phone.tap("link", "Resolve incident")
        expect(page.get_by_role("button", name="Resolve incident")).to_be_in_viewport(timeout=LIVE_TIMEOUT_MS)
        phone.tap("button", "Resolve incident")
        expect(page.locator("[data-incident-state=resolved]")).to_be_visible(timeout=LIVE_TIMEOUT_MS)

    assert len(phone.paths) <= MAX_PAGES, phone.paths
    assert len(phone.taps) <= MAX_TAPS, phone.taps
    assert incident.updates.get(text=UPDATE_TEXT).audience == "stakeholder"
    on_call_page.refresh_from_db()
    assert on_call_page.acknowledged_by == team.primary
