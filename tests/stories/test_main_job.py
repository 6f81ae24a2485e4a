"""Stories 1 to 5: a bad release, two approvals on phones, a rollback watched live, and the way forward again."""

from __future__ import annotations

import re

import httpx
from playwright.sync_api import Page, expect

from tests.stories.acts import approve, propose, until
from tests.stories.cast import SHAPE, Cast, barriers, fits_the_width, stays_put, visible
from tests.stories.demo import Demo, eventually


def test_the_main_job_from_the_alarm_to_the_way_forward(cast: Cast, demo: Demo) -> None:
    commander = cast.open("incident-commander")
    what_one_sees_at_once(commander)
    path = propose(commander, pagerduty_incident="411")
    what_the_plan_says(commander)
    commander_is_refused_with_the_reason(commander, cast, path)
    approvers_are_told(demo, path)

    founder, client_success = (cast.open(role, path, phone=True) for role in ("founder", "client-success-lead"))
    everything_is_on_the_first_screen(founder)
    never_left = stays_put(commander)
    demo.hold()
    approve(client_success)
    expect(founder.locator(".bar-facts")).to_contain_text("approval 2 of 2")
    approve(founder)
    until(founder, "queued", "running")
    for phone in (founder, client_success):
        phone.close()  # every open page follows the run, and the machine has other work
    the_run_streams(commander)
    demo.quick()

    until(commander, "succeeded")
    assert commander.evaluate(never_left), "the page was loaded again"
    what_stands_afterwards(commander, demo)
    going_forward_again(commander, cast, demo)
    lists_and_filters(commander, path)


def what_one_sees_at_once(page: Page) -> None:
    """Story 1: what is broken, since when, the suspect release, the clock, and one next thing to do."""
    card = page.locator("[data-incident-state]").first
    expect(card).to_contain_text("Share links fail for agencies")
    expect(card).to_contain_text("Suspect release")
    expect(card.locator("dd").first).to_contain_text("v2.31.0")
    expect(card).to_contain_text("Recovery deadline in")
    assert card.locator("count-down").count() >= 1
    expect(page.locator(".button.primary:visible")).to_have_count(1)
    expect(visible(page, "link", "^Propose rollback to v2.30.4")).to_be_visible()


def what_the_plan_says(page: Page) -> None:
    """Story 2: from and to, steps, what is not rolled back, what is lost, who must agree until when, the hash."""
    said = page.locator("main")
    for fact in (
        "Roll back portal to v2.30.4 in production?", "v2.31.0", "v2.30.4", "What is not rolled back",
        "SHARE_SIGNING_KEY_ID",
        "What will happen, 11 steps", "LaunchDarkly", "Vercel", "Upstash", "How to undo", "disruptive",
        "done at about", "before the recovery deadline", "0 of 2 approvals", "Founder",
        "Client Success Lead", "left to decide", "The window: since",
    ):  # fmt: skip
        expect(said).to_contain_text(fact)
    with page.expect_request(re.compile("/plan/$")) as asked:
        page.evaluate("fetch(location.pathname + 'plan/')")
    assert asked.value.response().status == 200  # type: ignore[union-attr]


def commander_is_refused_with_the_reason(page: Page, cast: Cast, path: str) -> None:
    """Story 3: whoever asked cannot agree."""
    expect(page.locator("#rb-vote")).to_contain_text("You cannot approve your own request.")
    expect(page.get_by_role("button", name=re.compile("^Approve"))).to_have_count(0)
    with cast.open("technical-lead", path) as lead:
        expect(lead.locator("#rb-vote")).to_contain_text("This needs Founder or Client Success Lead")


def approvers_are_told(demo: Demo, path: str) -> None:
    """A message with the link stands in the team's channel."""
    eventually(lambda: path in str(demo.outside.state("slack")), what="message with the link")


def everything_is_on_the_first_screen(page: Page) -> None:
    """R1: at 360×640 title, from and to, the three cells and both buttons, without scrolling to the side."""
    expect(page.get_by_role("heading", level=1)).to_be_in_viewport()
    for part in (".from-to", ".cells"):
        box, bar = page.locator(f".first-screen {part}").bounding_box(), page.locator("#rb-bar").bounding_box()
        assert box is not None
        assert bar is not None
        assert box["y"] + box["height"] <= bar["y"], f"{part} is under the bar"
    buttons = [visible(page, "link", name) for name in ("^Reject", "^Approve")]
    sizes = [button.bounding_box() for button in buttons]
    assert all(size["height"] >= 48 for size in sizes)
    assert sizes[1]["x"] - sizes[0]["x"] - sizes[0]["width"] >= 16
    assert fits_the_width(page)
    assert page.evaluate("document.activeElement.closest('[data-approve]') === null")
    assert barriers(page) == []


def the_run_streams(page: Page) -> None:
    """Story 4: steps, durations, lamps and addresses change by themselves; success is what was seen."""
    until(page, "running")
    moving = page.locator('[data-step="2"]')
    expect(moving).to_have_attribute("data-state", "verifying")
    expect(moving.locator(".lamps")).to_contain_text("Requested")
    expect(moving.locator('[data-lamp="lit"]').nth(1)).to_be_visible()  # accepted; on a busy machine serving as well
    expect(moving).to_contain_text("share.motion-mavericks.example")
    expect(moving).to_contain_text("Gives up at")
    expect(moving.get_by_role("log")).to_contain_text("POST /vercel/v1/projects/prj_portal/rollback/")
    assert moving.locator("elapsed-time").count() >= 1
    expect(page.locator("[data-live]")).to_have_attribute("data-live", "live")
    expect(visible(page, "button", "^Pause")).to_be_enabled()
    expect(visible(page, "button", "^Cancel rollback")).to_be_enabled()
    assert page.title().startswith("▶")


def what_stands_afterwards(page: Page, demo: Demo) -> None:
    """Story 5: every step proven, the site recovered, the notice that production is pinned, the marks in the chart."""
    assert {one.get_attribute("data-state") for one in page.locator("[data-step]").all()} == {"succeeded"}
    expect(page.locator("[data-pinned]")).to_contain_text("New releases of portal are blocked")
    expect(page.locator("#rb-deeds").get_by_role("button")).to_have_count(0)
    assert demo.served() == "dpl_4Hc9nWbK"
    assert page.title().startswith("✓")
    drawn = page.locator("#rb-seen desc").text_content() or ""
    for mark in ("v2.31.0", "Approved", "Rollback sent"):
        assert mark in drawn
    expect(page.locator("#rb-timeline li")).not_to_have_count(0)
    assert page.locator("#rb-timeline li").count() <= 14
    assert barriers(page, SHAPE) == []


def going_forward_again(commander: Page, cast: Cast, demo: Demo) -> None:
    """A fix is built but does not go live; going forward is an approved plan of its own and lifts the pin."""
    pushed = demo.outside.do("vercel", "push", project="prj_portal", version="v2.31.1")
    assert pushed["substate"] == "STAGED"
    token = cast.token("admin")
    body = {"service": "portal", "environment": "production", "reference": pushed["deployment"], "version": "v2.31.1"}
    answer = httpx.post(f"{demo.url}/api/v1/deployments", json=body, headers={"Authorization": f"Bearer {token}"})
    assert answer.status_code == 201
    rolled_back = commander.url
    commander.get_by_role("link", name="Roll forward").click()
    expect(commander.get_by_role("radio", name=re.compile("v2.31.1"))).to_be_checked()
    commander.get_by_role("button", name="Request approval").click()
    expect(commander.get_by_role("heading", level=1)).to_contain_text("Roll portal forward to v2.31.1")
    with cast.open("technical-lead", httpx.URL(commander.url).path, phone=True) as lead:
        approve(lead)
        until(lead, "queued", "running", "succeeded")
    until(commander, "succeeded")
    expect(commander.get_by_role("heading", level=1)).to_have_text("Roll portal forward to v2.31.1")
    assert demo.served() == pushed["deployment"]
    commander.goto(rolled_back)
    expect(commander.locator("[data-pinned]")).to_have_count(0)


def lists_and_filters(page: Page, path: str) -> None:
    """Every run is in the list, and the filters narrow it."""
    page.goto(page.url.split("/rollbacks/")[0] + "/rollbacks/")
    everything = page.locator("tbody tr").count()
    assert everything >= 2
    page.get_by_label("Search").fill("v2.30.4")
    page.get_by_role("button", name="Show").click()
    expect(page.locator("tbody tr")).not_to_have_count(everything)
    expect(page.locator(f'tbody a[href="{path}"]')).to_have_count(1)
    page.get_by_label("State").select_option("failed")
    page.get_by_role("button", name="Show").click()
    expect(page.get_by_text("No rollback fits these filters.")).to_be_visible()
    page.get_by_role("link", name="Rollback log").click()
    expect(page.locator(f'tbody a[href="{path}"]')).to_have_count(1)
