"""A proposal has the playbook and target that were selected and shown, with and without JavaScript."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any

import pytest
from playwright.sync_api import Page, expect

from apps.core.pickers.picker import MAX_PLAIN_CHOICES
from apps.rollbacks.models import Rollback
from tests.accounts.browser import localhost_site, open_page
from tests.deployments.factories import DeploymentFactory
from tests.rollbacks.conftest import Scenario
from tests.support.clients import sign_in

pytestmark = pytest.mark.slow

PLAYBOOK_WITH_INPUT = """
version: 1
slug: {slug}
name: Playbook {slug}
summary: Summary of {slug}.
approvals: {{all_of: [founder]}}
inputs: {{ticket: {{title: Ticket, default: default-of-{slug}}}}}
steps:
  - {{name: Roll back, use: hosting.rollback, with: {{deployment: "{{target.reference}}"}}}}
  - {{name: Close the ticket of {slug}, human: "Close {{inputs.ticket}}."}}
"""


@pytest.fixture
def page(scenario: Scenario, settings: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[Page]:
    """A browser page signed in as the requester."""
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")  # Playwright runs an event loop in this thread
    with localhost_site(settings) as base_url, open_page(base_url) as page:
        cookies = sign_in(scenario.rae).cookies
        page.context.add_cookies([{"name": name, "value": cookies[name].value, "url": base_url} for name in cookies])
        yield page


def open_proposal_form(scenario: Scenario, page: Page) -> None:
    """Publish the playbooks "first" and "second", and open the form for the first."""
    for slug in ("first", "second"):
        scenario.publish(PLAYBOOK_WITH_INPUT.format(slug=slug))
    page.goto(f"/rollbacks/new/?incident={scenario.incident.pk}&playbook=first")


def select_second_playbook(page: Page) -> None:
    page.get_by_label("Playbook", exact=True).select_option("second")


def submit_proposal(page: Page) -> Rollback:
    page.get_by_role("button", name="Request approval").click()
    page.wait_for_url(re.compile(r"/rollbacks/[0-9a-f-]{36}/"))
    return Rollback.objects.get()


def test_playbook_selected_by_search_updates_the_form_and_the_proposal(scenario: Scenario, page: Page) -> None:
    for number in range(MAX_PLAIN_CHOICES):
        scenario.publish(PLAYBOOK_WITH_INPUT.format(slug=f"other-{number}"))
    open_proposal_form(scenario, page)
    page.get_by_role("combobox", name="Playbook").fill("second")
    page.get_by_role("option", name="Playbook second").click()
    expect(page.locator("#playbook")).to_contain_text("Summary of second.")
    expect(page.locator("main")).to_contain_text("Close the ticket of second")
    expect(page.get_by_label("Ticket")).to_have_value("default-of-second")
    expect(page.get_by_role("button", name="Update form")).to_have_count(0)
    assert not Rollback.objects.exists()

    page.get_by_label("Ticket").fill("OPS-7")
    page.get_by_label("Ticket").press("Enter")
    page.wait_for_url(re.compile(r"/rollbacks/[0-9a-f-]{36}/"))
    rollback = Rollback.objects.get()
    assert rollback.revision.playbook.slug == "second"
    assert rollback.inputs == {"ticket": "OPS-7"}


def test_selecting_a_target_updates_the_database_verdict(scenario: Scenario, page: Page) -> None:
    DeploymentFactory(
        environment=scenario.environment, version="v2.30.3", reference="dpl_9Gk4hVsJ", hours_ago=200, good=True
    )
    scenario.good.migrations = [{"id": "0041_drop_tokens", "kind": "destructive", "reversible": False}]
    scenario.good.save(update_fields=["migrations"])
    open_proposal_form(scenario, page)
    expect(page.locator("[data-losses]")).to_have_count(0)
    page.get_by_label("Ticket").fill("OPS-7")

    page.locator("#target-menu summary").click()
    page.get_by_role("radio", name=re.compile("^v2.30.3")).click()
    expect(page.locator("#schema")).to_contain_text("v2.30.3 is incompatible with migration 0041_drop_tokens")
    expect(page.locator("#proposal-risks")).to_contain_text("v2.30.3 may fail")
    expect(page.locator("#targets")).to_be_hidden()
    expect(page.locator("[id^=commits-]")).to_contain_text("Deployment v2.30.3")
    expect(page.get_by_label("Ticket")).to_have_value("OPS-7")
    assert submit_proposal(page).target.version == "v2.30.3"


def test_playbook_submitted_before_the_form_has_refreshed_is_shown_first(scenario: Scenario, page: Page) -> None:
    open_proposal_form(scenario, page)
    page.route("**/rollbacks/new/", lambda route: route.continue_() if route.request.is_navigation_request() else None)
    with page.expect_request("**/rollbacks/new/"):
        select_second_playbook(page)
    expect(page.locator("#playbook")).to_contain_text("Summary of first.")

    page.get_by_role("button", name="Request approval").click()
    expect(page.locator("#playbook")).to_contain_text("Summary of second.")
    rollback = submit_proposal(page)
    assert rollback.revision.playbook.slug == "second"
    assert rollback.inputs == {"ticket": "default-of-second"}


def test_selected_playbook_is_proposed_without_javascript(scenario: Scenario, page: Page, settings: Any) -> None:
    browser, session = page.context.browser, page.context.storage_state()
    with browser.new_context(base_url=settings.BASE_URL, storage_state=session, java_script_enabled=False) as context:
        plain_page = context.new_page()
        open_proposal_form(scenario, plain_page)
        plain_page.get_by_label("Ticket").fill("OPS-7")
        for slug, button in (("second", "Update form"), ("first", "Update form"), ("second", "Request approval")):
            plain_page.get_by_label("Playbook", exact=True).select_option(slug)
            plain_page.get_by_role("button", name=button).click()
            expect(plain_page.locator("#playbook")).to_contain_text(f"Summary of {slug}.")
        rollback = submit_proposal(plain_page)
    assert rollback.revision.playbook.slug == "second"
    assert rollback.inputs == {"ticket": "OPS-7"}
