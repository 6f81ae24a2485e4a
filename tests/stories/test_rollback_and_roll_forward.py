"""Stories 1 to 5: a bad release, two approvals on phones, a rollback watched live, and a roll-forward."""

from __future__ import annotations

import re

import httpx
from playwright.sync_api import Page, expect

from tests.screens import DESKTOP_SCREEN, assert_first_screen
from tests.stories.actions import approve, propose, wait_for_state
from tests.stories.cast import (
    AXE_STRUCTURE_RULES,
    DemoUsers,
    find_visible,
    fits_viewport_width,
    list_accessibility_issues,
    mark_document,
)
from tests.stories.demo import Demo
from tests.support.waiting import wait_until


def test_rollback_flow_from_alert_to_roll_forward(cast: DemoUsers, demo: Demo) -> None:
    commander = cast.open("incident-commander")
    assert_incident_summary(commander)
    path = propose(commander, pagerduty_incident="411")
    assert_plan_content(commander)
    assert_denial_reasons_shown(commander, cast, path)
    assert_approvers_notified(demo, path)

    founder, client_success = (cast.open(role, path, phone=True) for role in ("founder", "client-success-lead"))
    assert_approval_fits_phone_screen(founder)
    marker_check = mark_document(commander)
    demo.stall_propagation()
    approve(client_success)
    expect(founder.locator("[data-ballot]")).to_contain_text("Your approval starts the rollback.")
    approve(founder)
    wait_for_state(founder, "queued", "running")
    for phone in (founder, client_success):
        phone.close()  # every open page streams the run, which adds load
    assert_run_updates_live(commander)
    demo.speed_up_propagation()

    wait_for_state(commander, "succeeded")
    assert commander.evaluate(marker_check), "the page was reloaded"
    assert_state_after_rollback(commander, demo)
    assert_overview_fits_its_budget(cast)
    roll_forward(commander, cast, demo)
    assert_list_and_filters(commander, path)


def assert_incident_summary(page: Page) -> None:
    """Story 1: what is broken, since when, what changed, the countdown and one primary action."""
    page.locator(".incident-row", has_text="Share links fail for agencies").click()
    details = page.locator("#details")
    for expected_text in ("Cause", "RTO"):
        expect(details).to_contain_text(expected_text)
    assert details.locator("count-down").count() >= 1
    expect(page.locator(".button-primary:visible")).to_have_text("Roll back")
    expect(page.locator("#state-heading")).to_have_text("Roll back to v2.30.4")
    expect(page.locator("#state-panel [data-part=changed]")).to_contain_text("v2.31.0")


def assert_plan_content(page: Page) -> None:
    """Story 2: versions, steps, what is not rolled back, losses, required approvers, deadline and hash."""
    content = page.locator("main")
    for expected_text in (
        "Roll back Client app production to v2.30.4",
        "v2.31.0",
        "v2.30.4",
        "What stays in place",
        "SHARE_SIGNING_KEY_ID",
        "11 steps",
        "LaunchDarkly",
        "Vercel",
        "Upstash",
        "Undo",
        "Disruptive",
        "0 of 2 approvals",
        "Founder",
        "Client Success Lead",
        "Due in",
        "will stop working",
    ):
        expect(content).to_contain_text(expected_text)
    with page.expect_request(re.compile("/plan/$")) as request_info:
        page.evaluate("fetch(location.pathname + 'plan/')")
    assert request_info.value.response().status == 200  # type: ignore[union-attr]


def assert_denial_reasons_shown(page: Page, cast: DemoUsers, path: str) -> None:
    """Story 3: neither the requester nor a user without a required role can approve."""
    expect(page.locator("[data-ballot]")).to_contain_text("You cannot approve your own request.")
    expect(page.get_by_role("button", name=re.compile("^Approve"))).to_have_count(0)
    with cast.open("technical-lead", path) as lead:
        expect(lead.locator("[data-ballot]")).to_contain_text(
            "This request needs approval from Founder or Client Success Lead"
        )


def assert_approvers_notified(demo: Demo, path: str) -> None:
    """A message with the link is posted to the team's Slack channel."""
    wait_until(
        lambda: path in str(demo.outside.state("slack")),
        description="a Slack message with the link",
        timeout=30,
        interval=0.1,
    )


def assert_approval_fits_phone_screen(page: Page) -> None:
    """At 360×640 the title and the releases fit without scrolling. The buttons follow the risks."""
    expect(page.get_by_role("heading", level=1)).to_be_in_viewport()
    expect(page.locator("[data-ballot] .release-change")).to_be_in_viewport(ratio=1)
    for name in ("^Reject", "^Approve"):
        button = find_visible(page, "button", name)
        button.scroll_into_view_if_needed()
        expect(button).to_be_in_viewport(ratio=0.99)
        assert button.bounding_box()["height"] >= 44  # the minimum touch target
    assert fits_viewport_width(page)
    assert page.evaluate("document.activeElement.closest('[data-approve]') === null")
    assert list_accessibility_issues(page) == []


def assert_run_updates_live(page: Page) -> None:
    """Story 4: steps, logs and URLs update live; success is based on observation."""
    wait_for_state(page, "running")
    traffic_step = page.locator('[data-step="2"]')
    expect(traffic_step).to_have_attribute("data-state", "verifying")
    expect(traffic_step).to_contain_text("share.motion-mavericks.example")
    expect(traffic_step).to_contain_text("Times out at")
    expect(traffic_step.get_by_role("log", include_hidden=True)).to_contain_text(
        "POST /vercel/v1/projects/prj_portal/rollback/"
    )
    expect(page.locator("[data-live]")).to_have_attribute("data-live", "live")
    expect(find_visible(page, "button", "^Pause")).to_be_enabled()
    expect(find_visible(page, "button", "^Cancel rollback")).to_be_enabled()
    assert page.title().startswith("▶")


def assert_state_after_rollback(page: Page, demo: Demo) -> None:
    """Story 5: all steps verified, the site recovered, production shown as pinned and the chart annotated."""
    assert {step.get_attribute("data-state") for step in page.locator("[data-step]").all()} == {"succeeded"}
    expect(page.locator("[data-pinned]")).to_contain_text("Blocked")
    expect(page.locator("#rb-controls").get_by_role("button")).to_have_count(0)
    assert demo.get_served_deployment() == "dpl_4Hc9nWbK"  # the demo's v2.30.4
    assert page.title().startswith("✓")
    chart_description = page.locator("#rb-summary .chart").text_content() or ""
    for annotation in ("Approved", "Rollback sent"):  # the chart starts shortly before the run
        assert annotation in chart_description
    assert list_accessibility_issues(page, AXE_STRUCTURE_RULES) == []


def assert_overview_fits_its_budget(cast: DemoUsers) -> None:
    """Each environment has one line, including the one whose releases are now blocked."""
    with cast.open("incident-commander") as page:
        page.set_viewport_size(DESKTOP_SCREEN)
        rows = page.locator("#now-production tbody tr")
        expect(rows.get_by_title("Releases blocked").first).to_be_visible()
        assert_first_screen(page, rows.first)
        # The demo's live state decides which rows are slightly taller than the usual 44 pixels.
        assert max(rows.evaluate_all("rows => rows.map(row => row.offsetHeight)")) <= 52


def roll_forward(commander: Page, cast: DemoUsers, demo: Demo) -> None:
    """A fix is built but does not go live; rolling forward needs a separate approved plan and lifts the pin."""
    fix_release = demo.outside.run_action("vercel", "push", project="prj_portal", version="v2.31.1")
    assert fix_release["substate"] == "STAGED"
    token = cast.token("admin")
    body = {
        "service": "portal",
        "environment": "production",
        "reference": fix_release["deployment"],
        "version": "v2.31.1",
    }
    response = httpx.post(f"{demo.url}/api/v1/deployments", json=body, headers={"Authorization": f"Bearer {token}"})
    assert response.status_code == 201
    rollback_url = commander.url
    commander.get_by_role("link", name="Roll forward").click()
    expect(commander.get_by_role("radio", name=re.compile("v2.31.1"), include_hidden=True)).to_be_checked()
    commander.get_by_role("button", name="Request approval").click()
    expect(commander.get_by_role("heading", level=1)).to_contain_text("Roll Client app production forward to v2.31.1")
    with cast.open("technical-lead", httpx.URL(commander.url).path, phone=True) as lead:
        approve(lead)
        wait_for_state(lead, "queued", "running", "succeeded")
    wait_for_state(commander, "succeeded")
    expect(commander.get_by_role("heading", level=1)).to_have_text("Roll Client app production forward to v2.31.1")
    assert demo.get_served_deployment() == fix_release["deployment"]
    commander.goto(rollback_url)
    expect(commander.locator("[data-pinned]")).to_have_count(0)


def assert_list_and_filters(page: Page, path: str) -> None:
    """Every run is in the list, and the filters narrow it."""
    page.goto(page.url.split("/rollbacks/")[0] + "/rollbacks/")
    total_rows = page.locator("tbody tr").count()
    assert total_rows >= 2
    page.get_by_label("Search rollbacks").fill("v2.30.4")
    page.keyboard.press("Enter")
    expect(page.locator("tbody tr")).not_to_have_count(total_rows)
    expect(page.locator(f'tbody a[href="{path}"]')).to_have_count(1)
    page.get_by_label("Status").select_option("failed")
    expect(page.get_by_text("No rollbacks match these filters")).to_be_visible()
    page.get_by_label("Export log").click()
    with page.expect_download() as download:
        page.get_by_role("link", name="Export CSV").click()
    assert "v2.30.4" in download.value.path().read_text()
