"""What the rollback page and its panel show on the first screen, and that both can be used in place."""

from __future__ import annotations

import re
from collections.abc import Iterator
from datetime import timedelta
from typing import Any

import pytest
from playwright.sync_api import Locator, Page, expect

from apps.accounts.models import Person
from apps.deployments.models import Service
from apps.rollbacks import proposals
from apps.rollbacks.interventions.requests import request_adoption
from apps.rollbacks.models import Rollback
from tests.accounts.browser import localhost_site, open_page
from tests.incidents.factories import record_probe_round
from tests.rollbacks.conftest import ONLY_HOSTING, Scenario
from tests.rollbacks.faulty_runs import cancel, publish_playbook, run_into_fault
from tests.rollbacks.support import outcomes
from tests.rollbacks.support.busy_incident import FULL_PLAYBOOK, fill_in_incident, propose_full_rollback
from tests.rollbacks.support.hosts import HostedIncident
from tests.rollbacks.support.step_approvals import is_awaiting_step_approval
from tests.screens import DESKTOP_SCREEN, PHONE_SCREEN, assert_first_screen, assert_usable_on_every_screen
from tests.stories.cast import AXE_ALL_RULES, AXE_CONTRAST_RULES, list_accessibility_issues
from tests.support.clients import sign_in

pytestmark = pytest.mark.slow

MAX_FINISHED_HEIGHT_PX = 3000
LOSSES = "losses: [New share links will stop working and must be resent., Cached share links will be deleted.]"
APPROVE = "Approve rollback of Portal production"
RESTORE_PLAYBOOK = """
version: 1
slug: restore
name: Restore
approvals: {all_of: [founder, client-success-lead]}
losses: ["All data written since 00:40 will be lost, in every table."]
preconditions: [The maintenance page is included in the live deployment.]
steps:
  - {name: Enable maintenance mode, manual: Turn the redirect on., turns_on: maintenance}
  - {name: Put the previous version back, use: hosting.rollback, with: {deployment: "{target.reference}"}}
  - {name: Verify the restored data, manual: "Spot-check members, active memberships and the last orders."}
  - {name: Disable maintenance mode, manual: Turn the redirect off., turns_off: maintenance}
"""


@pytest.fixture
def page(scenario: Scenario, settings: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[Page]:
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")  # Playwright runs an event loop in this thread
    monkeypatch.setattr("apps.rollbacks.views.run_page.count_live_workers", lambda: 1)
    monkeypatch.setattr("apps.rollbacks.views.pages.count_live_workers", lambda: 1)
    Service.objects.update(name="Portal")
    with localhost_site(settings) as base_url, open_page(base_url) as page:
        page.set_viewport_size(DESKTOP_SCREEN)
        # These tests trigger reloads themselves. Without a stream, the page cannot go stale on a slow machine.
        page.add_init_script("addEventListener('portal:live', (event) => event.stopPropagation(), true)")
        page.route("**/stream/*", lambda route: route.fulfill(status=204))
        yield page


def open_as(page: Page, person: Person, path: str) -> None:
    for name, cookie in sign_in(person).cookies.items():
        page.context.add_cookies([{"name": name, "value": cookie.value, "domain": "localhost", "path": "/"}])
    page.goto(path)


def propose_steps(scenario: Scenario, step_count: int, name: str = "Check that a project loads") -> Rollback:
    checks = [f"  - {{name: {name} {number}, check: {{path: /api/health}}}}\n" for number in range(1, step_count)]
    return scenario.propose(ONLY_HOSTING + "".join(checks) + LOSSES)


def get_button(page: Page, name: str) -> Locator:
    return page.get_by_role("button", name=name)


def reload_panel(page: Page) -> None:
    """Reload the panel as a frame of the stream would, and wait until it has been updated."""
    panel = page.locator("[id^=panel-]")
    panel.evaluate("(panel) => panel.toggleAttribute('data-outdated')")
    page.locator("body").dispatch_event("portal:changed")
    expect(page.locator("[data-outdated]")).to_have_count(0)


def assert_accessible(page: Page) -> None:
    for color_scheme, rules in (("dark", AXE_CONTRAST_RULES), ("light", AXE_ALL_RULES)):
        page.emulate_media(color_scheme=color_scheme)
        assert not list_accessibility_issues(page, rules)


def test_approval_fits_the_first_screen_and_keeps_its_input(scenario: Scenario, page: Page) -> None:
    rollback = propose_full_rollback(scenario)
    open_as(page, scenario.ava, rollback.get_absolute_url())
    losses = page.get_by_role("checkbox", name=re.compile("^I accept"))
    controls = [losses.first, losses.last, get_button(page, APPROVE), get_button(page, "Reject")]
    assert_first_screen(page, *controls)
    assert_accessible(page)
    expect(get_button(page, "Remind")).to_have_text(["Remind Cleo"])
    get_button(page, APPROVE).click()
    expect(losses.first).to_be_focused()

    page.set_viewport_size(PHONE_SCREEN)
    losses.first.check()
    losses.last.check()
    page.get_by_label("Type the service name").fill("portal")
    reload_panel(page)
    expect(losses.first).to_be_checked()
    expect(losses.last).to_be_checked()
    expect(page.get_by_label("Type the service name")).to_have_value("portal")
    assert_first_screen(
        page, losses.first, losses.last, page.locator("[data-ballot] count-down"), get_button(page, APPROVE)
    )
    assert_accessible(page)
    get_button(page, APPROVE).click()
    expect(get_button(page, "Withdraw approval")).to_be_visible()


def test_replaced_plan_cannot_be_approved_until_it_is_reviewed(scenario: Scenario, page: Page) -> None:
    rollback = propose_steps(scenario, 2)
    open_as(page, scenario.ava, rollback.get_absolute_url())
    scenario.bad.losses = ["Drafts are lost"]
    scenario.bad.save()
    proposals.replan(rollback, *proposals.prepare_replan(rollback, by=scenario.rae))
    for _ in range(2):
        reload_panel(page)
        expect(get_button(page, APPROVE)).to_have_count(0)
    page.get_by_role("link", name="Review new plan").click()
    expect(get_button(page, APPROVE)).to_be_visible()


def test_running_and_finished_run_fit_the_first_screen(scenario: Scenario, page: Page) -> None:
    rollback = scenario.approve(propose_steps(scenario, 10))
    scenario.outside.update_settings("vercel", propagation_seconds=20)
    scenario.run(rollback, until=lambda run: run.attempts.exists())
    open_as(page, scenario.rae, rollback.get_absolute_url())
    facts = [page.locator(selector) for selector in ("[data-live-release]", "progress", "figure", "[data-step='10']")]
    assert_first_screen(page, *facts, get_button(page, "Pause"), get_button(page, "Cancel rollback"))
    expect(page.locator("[data-live-release]")).to_have_text("Unknown")
    assert_accessible(page)
    get_button(page, "Cancel rollback").click()
    page.get_by_label("Reason").fill("Fixing forward")
    reload_panel(page)
    expect(page.get_by_role("textbox", name="Reason")).to_have_value("Fixing forward")

    scenario.run(rollback)
    page.reload()
    result = page.locator("[data-result]")
    expect(result).to_contain_text("RB-1 rolled back to")
    assert_first_screen(page, result)
    page.set_viewport_size(PHONE_SCREEN)
    assert_first_screen(page, result, page.get_by_role("link", name="Post update"))
    assert page.evaluate("document.documentElement.scrollHeight") <= MAX_FINISHED_HEIGHT_PX
    expect(page.locator("[role=log]")).to_have_count(0)
    page.locator("[data-step='1'] summary").click()
    page.locator("[data-step='2']").scroll_into_view_if_needed()
    expect(page.get_by_role("log")).to_contain_text("GET")
    assert_accessible(page)


@pytest.mark.parametrize(("step_class", "action"), [("A", "Retry step 2"), ("D", "Check .* again")])
def test_stopped_run_shows_cause_and_next_action(scenario: Scenario, page: Page, step_class: str, action: str) -> None:
    rollback = run_into_fault(scenario, publish_playbook(scenario, step_class), step_class, "500", max_attempts=2)
    open_as(page, scenario.rae, rollback.get_absolute_url())
    outcome = page.locator("[data-failure]")
    next_action = outcome.get_by_text(re.compile(action))
    assert_first_screen(page, outcome, next_action)
    assert_accessible(page)
    page.set_viewport_size(PHONE_SCREEN)
    assert_first_screen(page, outcome, next_action)
    page.get_by_role("link", name="Other options").click()
    assert_usable_on_every_screen(page, page.get_by_role("radio", name=re.compile("^Cancel")))


def assert_outcome_fits(page: Page, outcome: Locator, next_action: Locator, *desktop_only: Locator) -> None:
    """Assert that one panel has the result, the data loss and the next action, at both sizes."""
    page.set_viewport_size(DESKTOP_SCREEN)
    expect(page.locator("main .banner:visible")).to_have_count(0)
    expect(page.get_by_text("Cached share links are deleted").locator("visible=true")).to_have_count(1)
    assert_first_screen(page, outcome, next_action, *desktop_only)
    assert_accessible(page)
    page.set_viewport_size(PHONE_SCREEN)
    facts = (outcome.locator("header"), outcome.locator("[data-losses]"))
    assert_first_screen(page, *facts, next_action)


@pytest.mark.parametrize("is_worse", [False, True])
def test_finished_run_with_losses_and_flags_fits_the_first_screen(
    scenario: Scenario, page: Page, is_worse: bool
) -> None:
    rollback = scenario.run(scenario.approve(propose_full_rollback(scenario)))
    if is_worse:
        outcomes.make_worse(rollback)
    else:
        outcomes.store_rounds(rollback, -120, 0, outcomes.FAULTY)
        outcomes.store_rounds(rollback, 20, 400, outcomes.HEALTHY)
        outcomes.assess_at(rollback, 400)
    record_probe_round(scenario.environment, failures=20 if is_worse else 0)
    open_as(page, scenario.rae, rollback.get_absolute_url())
    outcome, paths = page.locator(".outcome"), page.locator("[data-before-and-after]")

    expect(outcome.get_by_role("link", name="Tell stakeholders")).to_be_visible()
    expect(outcome.get_by_role("button", name="Turn back on")).to_be_visible()
    expect(paths).to_have_count(1)
    if is_worse:
        assert_outcome_fits(page, outcome, get_button(page, "Undo rollback"), paths)
    else:
        assert_outcome_fits(
            page, outcome, page.get_by_role("link", name="Post update"), page.locator("[data-step='3']")
        )


def test_run_that_stops_after_losing_data_fits_the_first_screen(scenario: Scenario, page: Page) -> None:
    fill_in_incident(scenario)
    rollback = run_into_fault(scenario, scenario.publish(FULL_PLAYBOOK), "A", "500", max_attempts=2)
    record_probe_round(scenario.environment, failures=7)
    open_as(page, scenario.rae, rollback.get_absolute_url())
    outcome = page.locator("[data-failure]")
    assert_outcome_fits(page, outcome, get_button(page, "Retry step 3"))

    cancel(scenario, rollback)
    page.reload()
    assert_outcome_fits(page, outcome, outcome.get_by_text("Propose again"))


def test_proposal_with_losses_and_flags_fits_the_first_screen(scenario: Scenario, page: Page) -> None:
    fill_in_incident(scenario)
    playbook = scenario.publish(FULL_PLAYBOOK).playbook
    open_as(page, scenario.rae, f"/rollbacks/new/?incident={scenario.incident.pk}&playbook={playbook.slug}")
    flags = page.locator("[data-planned-effect=flags]")

    expect(flags).to_contain_text("new-share-links")
    facts = map(page.locator, ("#proposal-heading", "#proposal-note", "#releases", "[data-losses]", "[data-approvers]"))
    assert_first_screen(page, flags, *facts, get_button(page, "Request approval"))
    assert_accessible(page)


def test_long_names_and_many_steps_leave_the_actions_reachable(scenario: Scenario, page: Page) -> None:
    max_length = Service._meta.get_field("name").max_length
    rollback = propose_steps(scenario, 60, name="W" * 110)
    Service.objects.update(name="W" * max_length)
    open_as(page, scenario.ava, rollback.get_absolute_url())
    assert_usable_on_every_screen(page, page.get_by_role("button", name=re.compile("^Approve")))
    open_as(page, scenario.rae, scenario.approve(rollback).get_absolute_url())
    assert_usable_on_every_screen(page, get_button(page, "Cancel rollback"))


def test_rollback_is_rejected_and_retried_on_the_incident_page(scenario: Scenario, page: Page) -> None:
    incident_url = scenario.incident.get_absolute_url()
    rejected = propose_steps(scenario, 1)
    open_as(page, scenario.ava, incident_url)
    get_button(page, "Reject").click()
    page.get_by_label("Reason for rejecting").fill("The flags are enough")
    get_button(page, "Reject request").click()
    expect(page.locator("[data-ballot]")).to_have_count(0)
    rejected.refresh_from_db()
    assert rejected.state == "rejected"
    assert page.url.endswith(incident_url)

    run_into_fault(scenario, publish_playbook(scenario, "A"), "A", "500", max_attempts=1)
    open_as(page, scenario.rae, incident_url)
    get_button(page, "Retry step 2").click()
    expect(get_button(page, "Pause")).to_be_visible()
    assert page.url.endswith(incident_url)


def test_next_action_warning_fits_the_first_screen(scenario: Scenario, page: Page) -> None:
    hosted = HostedIncident("netlify", scenario.outside)
    rollback = hosted.propose('name: Roll back, use: hosting.rollback, with: {deployment: "{target.reference}"}')
    warning = page.get_by_text("deploying from the command line fails").locator("visible=true")
    open_as(page, hosted.approver, rollback.get_absolute_url())
    assert_first_screen(page, warning)
    page.set_viewport_size(PHONE_SCREEN)
    assert_first_screen(page, warning)

    hosted.finish(rollback, timedelta(seconds=5))
    page.reload()
    assert_first_screen(page, warning)
    page.set_viewport_size(DESKTOP_SCREEN)
    assert_first_screen(page, warning)
    page.locator("#plan-limits > summary").click()
    expect(page.locator("#next-actions li")).to_have_count(3)


def test_manual_step_and_gate_open_at_the_top_and_survive_live_updates(scenario: Scenario, page: Page) -> None:
    def update_page() -> None:
        page.evaluate("htmx.ajax('GET', location.pathname + 'progress/', {target: 'body', swap: 'none'})")
        reload_panel(page)

    steps = (
        "  - {name: Check the orders, manual: Compare the newest orders with the receipts., expect: They match.}\n"
        "  - {name: Reopen the shop, approvals: {all_of: [founder]}}\n"
    )
    rollback = scenario.approve(scenario.propose(ONLY_HOSTING + steps))
    page.set_viewport_size(PHONE_SCREEN)
    open_as(page, scenario.rae, rollback.get_absolute_url())
    scenario.run(rollback)
    reload_panel(page)  # before the stream has opened the step
    update_page()
    page.get_by_label("Note").fill("All 20 match")
    page.get_by_label("Note").blur()
    update_page()
    assert not list_accessibility_issues(page)
    get_button(page, "Done").click()
    expect(page.locator("[data-step='2'][data-state=succeeded]")).to_contain_text("All 20 match")

    open_as(page, scenario.ava, rollback.get_absolute_url())
    scenario.run(rollback, until=is_awaiting_step_approval)
    update_page()
    assert not list_accessibility_issues(page)
    assert_first_screen(page, page.locator("#step-3 [data-approve]"))
    page.locator("#step-3 [data-approve]").click()
    expect(page.locator("[data-step='3']")).to_contain_text("Approved by")


def test_manual_step_fits_the_first_screen_of_the_run_and_the_incident(scenario: Scenario, page: Page) -> None:
    rollback = scenario.run(scenario.approve(scenario.propose(RESTORE_PLAYBOOK)))
    request_adoption(rollback, 1, by=scenario.rae, reason="Done", evidence="The page is up")
    scenario.run(rollback)
    for url in (rollback.steps.get(position=3).get_absolute_url(), scenario.incident.get_absolute_url()):
        for screen in (DESKTOP_SCREEN, PHONE_SCREEN):
            page.set_viewport_size(screen)
            open_as(page, scenario.rae, url)
            panel = page.locator("[data-open-step=manual]")
            facts = [panel.get_by_text(text) for text in ("Spot-check members", "will be lost", "is still enabled")]
            assert_first_screen(page, *facts, get_button(page, "Done"))
            assert page.locator("main .banner:visible").count() <= 1
        assert_accessible(page)
