"""The command palette offers the current page's actions, and never makes a change without a confirmation."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any

import pytest
from playwright.sync_api import Locator, Page, expect

from apps.accounts.models import Person
from apps.deployments.models import Service
from apps.incidents.lifecycle import resolve
from apps.playbooks.models import Playbook
from apps.rollbacks.models import Rollback
from tests.accounts.browser import localhost_site, open_page
from tests.rollbacks.conftest import ONLY_HOSTING, Scenario, scenario
from tests.screens import DESKTOP_SCREEN, PHONE_SCREEN
from tests.stories.cast import list_accessibility_issues
from tests.support.clients import sign_in

__all__ = ["scenario"]

pytestmark = [pytest.mark.story, pytest.mark.django_db(transaction=True)]


@pytest.fixture
def page(scenario: Scenario, settings: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[Page]:
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")  # Playwright runs an event loop in this thread
    monkeypatch.setattr("apps.rollbacks.views.run_page.count_live_workers", lambda: 1)
    monkeypatch.setattr("apps.rollbacks.views.pages.count_live_workers", lambda: 1)
    Service.objects.update(name="Portal")
    with localhost_site(settings) as base_url, open_page(base_url) as page:
        page.set_viewport_size(DESKTOP_SCREEN)
        # Without a stream, the page cannot go stale on a slow machine, which would disable its buttons.
        page.add_init_script("addEventListener('portal:live', (event) => event.stopPropagation(), true)")
        page.route("**/stream/*", lambda route: route.fulfill(status=204))
        yield page


def open_as(page: Page, person: Person, path: str) -> None:
    for name, cookie in sign_in(person).cookies.items():
        page.context.add_cookies([{"name": name, "value": cookie.value, "domain": "localhost", "path": "/"}])
    page.goto(path)


def search(page: Page, query: str) -> Locator:
    """Open the palette, wait for the server's results, and return the page's actions."""
    page.keyboard.press("Control+k")
    page.get_by_role("combobox", name="Find anything").fill(query)
    expect(page.locator("#palette-options")).not_to_have_attribute("aria-busy", "true")
    return page.get_by_role("group", name="On this page").get_by_role("option")


def choose(page: Page, query: str) -> None:
    search(page, query)
    page.keyboard.press("Enter")


def test_incident_actions_open_their_dialog_or_form(scenario: Scenario, page: Page) -> None:
    open_as(page, scenario.ava, scenario.incident.get_absolute_url())
    choose(page, "post an update")
    expect(page.locator("[data-composer] [name=text]")).to_be_focused()

    for screen in (DESKTOP_SCREEN, PHONE_SCREEN):  # a button on one, a menu item on the other
        page.set_viewport_size(screen)
        expect(search(page, "resolve")).to_have_text(["Resolve"])
        assert list_accessibility_issues(page) == []
        page.keyboard.press("Enter")
        expect(page.locator("#action-dialog dialog")).to_be_visible()
        expect(search(page, "resolve")).to_have_count(0)  # the page behind a dialog cannot be used
        page.keyboard.press("Escape")
        page.keyboard.press("Escape")

    page.route("**/search/results/*", lambda route: route.fulfill(body="Not the portal"))
    expect(search(page, "resolve")).to_have_text(["Resolve"])
    expect(page.get_by_text("Search failed: the server returned 200.", exact=True)).to_be_visible()


def test_action_with_two_names_is_listed_once(scenario: Scenario, page: Page) -> None:
    scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING)))
    open_as(page, scenario.rae, scenario.incident.get_absolute_url())
    expect(page.get_by_role("link", name="Resolve incident")).to_be_visible()
    expect(search(page, "resolve")).to_have_text(["Resolve"])


def test_approval_is_shown_but_never_submitted(scenario: Scenario, page: Page) -> None:
    rollback = scenario.propose(ONLY_HOSTING)
    open_as(page, scenario.ava, rollback.get_absolute_url())
    requests = []
    page.on("request", lambda request: requests.append(request.method))
    choose(page, "approve")
    expect(page.locator("form:has([data-approve])")).to_be_focused()
    page.keyboard.press("Enter")
    choose(page, "reject")
    expect(page.get_by_role("dialog", name="Reject this request?")).to_be_visible()
    assert set(requests) == {"GET"}

    open_as(page, scenario.rae, rollback.get_absolute_url())  # the requester
    expect(search(page, "approve")).to_have_count(0)


def test_pause_needs_a_confirmation_and_an_enabled_button(scenario: Scenario, page: Page) -> None:
    rollback = scenario.approve(scenario.propose(ONLY_HOSTING))
    scenario.outside.update_settings("vercel", propagation_seconds=20)
    scenario.run(rollback, until=lambda run: run.attempts.exists())
    page.route("**/actions/*", lambda route: route.fulfill(status=204))  # a reload would enable the button again
    open_as(page, scenario.rae, rollback.get_absolute_url())
    confirmation, pause_button = page.get_by_role("dialog", name="Pause?"), page.locator("#rb-controls form button")

    choose(page, "cancel")
    expect(page.get_by_role("textbox", name="Reason")).to_be_visible()
    page.keyboard.press("Escape")

    pause_button.focus()  # where the focus returns
    search(page, "pause")
    for _ in range(4):
        page.keyboard.down("Enter")  # held down
    page.keyboard.up("Enter")
    expect(confirmation).to_contain_text("Portal production")
    assert list_accessibility_issues(page) == []
    page.keyboard.press("Enter")  # the safe button has the focus
    expect(confirmation).to_be_hidden()

    choose(page, "pause")
    pause_button.evaluate("(button) => { button.disabled = true; }")  # as when the connection is lost
    confirmation.get_by_role("button", name="Pause").click()
    expect(page.get_by_text("“Pause” is no longer available.")).to_be_visible()
    page.keyboard.press("Escape")
    expect(search(page, "pause")).to_have_count(0)
    assert not Rollback.objects.get(pk=rollback.pk).pause_requested

    page.reload()
    choose(page, "pause")
    page.keyboard.press("Tab")
    with page.expect_navigation():
        page.keyboard.press("Enter")
    assert Rollback.objects.get(pk=rollback.pk).pause_requested


def test_service_and_playbook_actions_come_first_only_for_their_verb(scenario: Scenario, page: Page) -> None:
    resolve(scenario.incident, by=scenario.rae)  # or the state panel's shorter “Roll back” stands for the same link
    open_as(page, scenario.rae, f"/playbooks/{Playbook.objects.filter(published__isnull=False)[0].slug}/")
    choose(page, "print")
    expect(page).to_have_url(re.compile("/print/"))

    page.goto(f"/services/{scenario.incident.service.slug}/")
    expect(search(page, "portal")).to_contain_text(["Roll back Portal production"])
    expect(page.get_by_role("option", selected=True)).to_have_id("palette-service-1")
    page.keyboard.press("Escape")
    choose(page, "rollback production")
    expect(page).to_have_url(re.compile("/rollbacks/"))
