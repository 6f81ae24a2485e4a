"""Stories 3 and 8: rollback advice, a plan that changes during review, and a web process that hangs and dies."""

from __future__ import annotations

import re
from signal import SIGCONT, SIGKILL, SIGSTOP
from typing import Any

import httpx
from playwright.sync_api import Page, expect

from tests.stories.actions import TEAM_SETUPS, approve, declare_and_propose, get_rollback_state, wait_for_state
from tests.stories.cast import DemoUsers, find_visible, mark_document
from tests.stories.demo import Demo
from tests.support.waiting import wait_until

TEAM_SETUP = TEAM_SETUPS["pulse"]
OUTAGE_ERROR_PATTERNS = (
    "Failed to load resource",
    "ERR_",
    "htmx",
    "Failed to fetch",
    "AbortError",
    "TypeError: network error",
)


def test_rollback_survives_plan_change_and_web_process_failures(cast: DemoUsers, demo: Demo) -> None:
    requester = cast.open(TEAM_SETUP.requester, "/incidents/new/", team=TEAM_SETUP.team, phone=True)
    follow_advice_to_proposal(requester)
    path = declare_and_propose(requester, "Messages arrive late")
    approver = cast.open(TEAM_SETUP.approvers[0], path, team=TEAM_SETUP.team)
    assert_plan_change_blocks_approval(requester, approver, demo)
    approver.goto(demo.url + path)
    assert_stale_page_disables_voting(approver, demo)

    # Kill the web process during the run. Open pages must reconnect without reloading.
    incident_path = requester.locator('.breadcrumb a[href^="/incidents/"]').get_attribute("href") or ""
    token = cast.token("admin", team=TEAM_SETUP.team)
    observer = cast.open("technical-lead", incident_path, team=TEAM_SETUP.team)
    assert_live(observer)
    marked_pages = [(page, mark_document(page)) for page in (requester, observer)]
    demo.stall_propagation()
    approve(approver, "messages")
    wait_for_state(requester, "running")
    approver.close()
    killed_pid = demo.send_signal("web", SIGKILL)
    demo.speed_up_propagation()
    wait_until(lambda: demo.pid("web") != killed_pid, timeout=90, description="a new web process", interval=0.1)
    wait_for_state(requester, "succeeded")
    assert_live(requester)
    assert all(page.evaluate(marker_check) for page, marker_check in marked_pages), "a page was reloaded"
    assert_timeline_has_no_gaps_or_duplicates(observer, demo, incident_path, token)
    cast.forget(*OUTAGE_ERROR_PATTERNS)


def follow_advice_to_proposal(phone: Page) -> None:
    """The user answers the advice questions and picks an option; the decision is recorded in the timeline."""
    phone.get_by_label("Title").fill("Messages do not arrive")
    phone.get_by_text("Not sure about the severity?").click()
    phone.locator("#judged").get_by_text("Request errors", exact=True).click()
    expect(phone.locator("#judged").get_by_role("radio", name="Request errors")).to_be_checked()
    phone.get_by_role("button", name="Declare incident").click()

    phone.get_by_role("link", name="Compare options").click()
    advice = phone.locator("#advice")
    expect(advice).to_contain_text("Request errors")  # answered on the declare form
    advice.get_by_role("button", name=re.compile("^Propose rollback to")).first.click()

    expect(phone.locator("main")).to_contain_text("Decision added to the incident timeline")
    expect(phone.get_by_role("button", name="Request approval")).to_be_visible()


def assert_plan_change_blocks_approval(requester: Page, approver: Page, demo: Demo) -> None:
    """The approver is notified immediately, cannot approve the stale plan and can view the diff."""
    marker_check = mark_document(approver)
    provider_info = demo.outside.describe()["vercel"]["organisations"]["pulse"]
    project = provider_info["settings"]["project_id"]
    live_deployment = _get_live_deployment(demo, project)
    demo.outside.update_settings("vercel", plan="pro")  # the target is about to stop being the previous deployment
    demo.outside.run_action("vercel", "push", project=project, version="v9.0.0")  # a concurrent release
    find_visible(requester, "button", "^Update plan").click()
    expect(requester.get_by_text("Plan updated. Previous approvals were cleared.")).to_be_visible()
    expect(
        approver.locator("[data-ballot]").get_by_text("The plan changed while you were reviewing it.")
    ).to_be_visible()
    expect(approver.get_by_role("button", name=re.compile("^Approve"))).to_have_count(0)
    assert approver.evaluate(marker_check)
    approver.get_by_role("link", name="View changes").click()
    expect(approver.locator("main")).to_contain_text("Step 2 changed")
    # Restore the original deployment for the rest of the test.
    demo.outside.run_action("vercel", "move", project=project, deployment=live_deployment)
    with requester.expect_navigation():
        find_visible(requester, "button", "^Update plan").click()


def assert_stale_page_disables_voting(page: Page, demo: Demo) -> None:
    """Voting is disabled while the web process is suspended, and enabled again once it responds."""
    assert_live(page)
    demo.send_signal("web", SIGSTOP)
    try:
        indicator = page.locator("[data-live]")
        expect(indicator).to_have_attribute("data-live", "stale")
        expect(indicator).to_contain_text("Connection lost")
        expect(page.locator("[data-stale-banner]")).to_be_visible()
        expect(find_visible(page, "button", "^Approve")).to_be_disabled()
        expect(find_visible(page, "button", "^Reject")).to_be_disabled()
    finally:
        demo.send_signal("web", SIGCONT)
    assert_live(page)
    expect(page.locator("[data-stale-banner]")).to_be_hidden()
    expect(find_visible(page, "button", "^Approve")).to_be_enabled()
    assert get_rollback_state(page) == "awaiting_approval"


def assert_timeline_has_no_gaps_or_duplicates(observer: Page, demo: Demo, incident_path: str, token: str) -> None:
    """A timeline that stayed open throughout matches a freshly loaded one."""
    assert_live(observer)
    expect(observer.locator("[data-result]")).to_contain_text("Completed in")
    latest_seq = _get_latest_seq(demo, incident_path, token)
    streamed_ids = _get_entry_ids(observer)
    assert sorted(set(streamed_ids), reverse=True) == sorted(streamed_ids, reverse=True), "an entry is duplicated"
    assert max(map(_parse_seq, streamed_ids)) <= latest_seq
    seqs = [_parse_seq(entry_id) for entry_id in streamed_ids]
    observer.reload()
    reloaded_ids = [
        entry_id for entry_id in _get_entry_ids(observer) if min(seqs) <= _parse_seq(entry_id) <= max(seqs)
    ]  # new events may arrive
    assert reloaded_ids
    assert streamed_ids[: len(reloaded_ids)] == reloaded_ids, "an entry is missing"


def _parse_seq(entry_id: str) -> int:
    return int(entry_id.removeprefix("entry-"))


def assert_live(page: Page) -> None:
    expect(page.locator("[data-live]")).to_have_attribute("data-live", "live")


def _get_live_deployment(demo: Demo, project: str) -> str:
    """Return the deployment that the project's first alias currently serves."""
    aliases: dict[str, Any] = demo.outside.state("vercel")["projects"][project]["aliases"]
    return str(next(iter(aliases.values()))["deployment"])


def _get_entry_ids(page: Page) -> list[str]:
    """Return the timeline entry IDs in order, read in one call because new events shift them."""
    ids: list[str] = page.eval_on_selector_all('[id^="entry-"]', "entries => entries.map(entry => entry.id)")
    return ids


def _get_latest_seq(demo: Demo, incident_path: str, token: str) -> int:
    """Return the incident's latest audit sequence number, asserting that the numbers are ordered and unique."""
    url = f"{demo.url}/api/v1{incident_path}timeline"
    response = httpx.get(url, params={"limit": 200}, headers={"Authorization": f"Bearer {token}"}, timeout=60)
    assert response.status_code == 200, response.text
    seqs = [event["seq"] for event in response.json()["items"]]
    assert seqs == sorted(set(seqs))
    return int(seqs[-1])
