"""Stories 6 to 8: a full rollback without JavaScript.

A stakeholder follows live updates and sees nothing internal. The playbook changes while the run keeps its revision.
Afterwards several people complete one checklist concurrently.
"""

from __future__ import annotations

import re

import httpx
from playwright.sync_api import Error, Locator, Page, expect

from tests.stories.actions import RUN_TIMEOUT_MS, TEAM_SETUPS, approve, declare, get_rollback_state, propose
from tests.stories.cast import DemoUsers, find_visible, fits_viewport_width, mark_document
from tests.stories.demo import Demo
from tests.support.waiting import wait_until

TEAM_SETUP = TEAM_SETUPS["partpulse"]
CANARY = "canary-4711 the database password is in the wiki"
UPDATE = "We are aware of the issue and are restoring the previous version."
INSTRUCTIONS = "Order parts by phone."
LOGIN, DASHBOARD = "A user can log in.", "The dashboard loads."
PDF, REPORT = "PDF generation works, if it is in use.", "Write the incident report"


def test_rollback_without_javascript_while_stakeholder_follows_live(cast: DemoUsers, demo: Demo) -> None:
    commander = cast.open(TEAM_SETUP.requester, "/incidents/new/", team=TEAM_SETUP.team, scripts=False)
    title = "The parts list does not open"
    path = declare(commander, title)
    stakeholder = cast.open("stakeholder", "/", team=TEAM_SETUP.team, phone=True)
    expect(stakeholder.locator("[data-live]")).to_have_attribute("data-live", "live")
    stakeholder.get_by_role("link", name=re.compile(title)).first.click()
    expect(stakeholder.get_by_role("heading", level=1)).to_have_text(title)
    marker_check = mark_document(stakeholder)
    fetched_urls: list[str] = []
    stakeholder.on("response", lambda response: fetched_urls.append(response.url))
    commander.get_by_label("Message").fill(CANARY)
    commander.get_by_role("button", name="Add note").click()
    commander.get_by_role("link", name="Post update").first.click()
    commander.get_by_label("Message").fill(UPDATE)
    commander.get_by_label("What you need to do").fill(INSTRUCTIONS)
    commander.get_by_role("button", name="Post update").click()
    expect(stakeholder.get_by_text(UPDATE, exact=True)).to_be_visible()

    plan_path = propose(commander)
    demo.stall_propagation()
    with cast.open(TEAM_SETUP.approvers[0], plan_path, team=TEAM_SETUP.team, scripts=False, phone=True) as approver:
        approve(approver)
        expect(stakeholder.locator("#status")).to_have_attribute("data-phase", "rolling_back")
    reload_until_state(commander, "running")
    find_visible(commander, "button", "^Pause").click()
    reload_until_state(commander, "paused")
    expect(commander.get_by_text("No steps will start until the run is resumed")).to_be_visible()
    publish_new_revision(cast)
    demo.speed_up_propagation()
    find_visible(commander, "button", "^Resume").click()
    expect(stakeholder.locator("#status")).to_have_attribute("data-phase", "monitoring", timeout=RUN_TIMEOUT_MS)
    reload_until_state(commander, "succeeded")
    # The run keeps the step name of its original revision.
    expect(commander.locator('[data-step="3"]')).to_contain_text("Check that the application loads")
    expect(stakeholder.get_by_text(INSTRUCTIONS, exact=True)).to_be_in_viewport()
    assert stakeholder.evaluate(marker_check)
    assert_no_internal_leak(
        stakeholder, fetched_urls, [demo.url + internal_path for internal_path in (path, f"{path}timeline/", plan_path)]
    )
    stakeholder.close()

    commander.goto(f"{demo.url}{path}follow-ups/")
    complete_checklist_together(cast, commander, f"{path}?tab=follow-ups")
    commander.goto(f"{demo.url}{path}timeline/")
    for expected_text in (f"Omar Haddad completed “{LOGIN}”", f"Marcus Reyes marked “{PDF}” as not applicable"):
        expect(commander.locator("main")).to_contain_text(expected_text)


def publish_new_revision(cast: DemoUsers) -> None:
    """Publish a new playbook revision in the middle of the run."""
    with cast.open(
        "reliability-partner", "/playbooks/partpulse-dashboard-rollback/draft/", team=TEAM_SETUP.team
    ) as partner:
        editor = partner.get_by_label("Playbook YAML")
        editor.fill(editor.input_value().replace("Check that the application loads", "The first page loads"))
        expect(partner.locator("#preview")).to_contain_text("The first page loads")
        partner.get_by_role("button", name="Review and publish").click()
        partner.get_by_label("Change description").fill("Rename a step.")
        partner.get_by_role("button", name=re.compile("^Publish revision")).click()
        expect(partner.locator("main")).to_contain_text(re.compile(r"Revision \d+ of .+ is published"))


def assert_no_internal_leak(stakeholder: Page, fetched_urls: list[str], internal_urls: list[str]) -> None:
    """The internal note is absent from the page, the URLs it fetched and internal URLs requested directly."""
    assert "canary" not in stakeholder.content()
    assert fits_viewport_width(stakeholder)
    cookies = {cookie["name"]: cookie["value"] for cookie in stakeholder.context.cookies()}
    with httpx.Client(cookies=cookies, follow_redirects=True, timeout=60) as client:
        for url in {*fetched_urls, *internal_urls}:
            if "/stream/" not in url:
                assert "canary" not in client.get(url).text, url


def complete_checklist_together(cast: DemoUsers, commander: Page, tab_path: str) -> None:
    """An item checked off by one user, with or without JavaScript, updates live for the others.

    In the demo data, the commander is Marcus Reyes and the on-call engineer is Omar Haddad.
    """
    on_call = cast.open(TEAM_SETUP.approvers[0], tab_path, team=TEAM_SETUP.team, phone=True)
    marker_check = mark_document(on_call)
    for page in (commander, on_call):
        page.locator(".checklist-group").filter(has_text=LOGIN).locator("summary").first.click()
    commander.get_by_role("checkbox", name=DASHBOARD).click()
    on_call.get_by_role("checkbox", name=LOGIN).click()
    select_item_action(commander, PDF, "Mark as not applicable")
    expect(find_checklist_item(on_call, DASHBOARD)).to_contain_text("Done by Marcus Reyes")
    expect(find_checklist_item(on_call, LOGIN)).to_contain_text("Done by Omar Haddad")
    expect(find_checklist_item(on_call, PDF)).to_contain_text("not applicable by Marcus Reyes")
    assert on_call.evaluate(marker_check)
    select_item_action(on_call, REPORT, "Add note or evidence")
    on_call.get_by_role("radio", name="Done").check()
    on_call.get_by_label(re.compile("Evidence")).fill("report 4711")
    on_call.get_by_role("button", name="Save result").click()
    expect(find_checklist_item(on_call, REPORT)).to_contain_text("Evidence: report 4711")


def find_checklist_item(page: Page, text: str) -> Locator:
    return page.locator("[data-item-state]").filter(has_text=text)


def select_item_action(page: Page, text: str, action: str) -> None:
    """Select an action from the menu of a checklist item."""
    item = find_checklist_item(page, text)
    item.locator("summary").click()
    item.get_by_text(action).click()


def reload_until_state(page: Page, state: str) -> None:
    """Reload the page until it shows the state, as its ten-second auto-refresh would."""

    def has_state() -> bool:
        try:
            if get_rollback_state(page) != state:
                page.reload()
            return get_rollback_state(page) == state
        except Error:
            return False  # the page was auto-refreshing

    wait_until(has_state, timeout=RUN_TIMEOUT_MS / 1000, description=f"state {state}", interval=1)
