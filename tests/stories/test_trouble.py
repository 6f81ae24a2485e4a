"""Stories 3 and 8: what to do at 3 a.m., a plan that changes under its readers, a web process that freezes and dies."""

from __future__ import annotations

import re
from signal import SIGCONT, SIGKILL, SIGSTOP
from typing import Any

import httpx
from playwright.sync_api import Page, expect

from tests.stories.acts import PLACES, approve, propose_from, state_of, until
from tests.stories.cast import Cast, stays_put, visible
from tests.stories.demo import Demo, eventually

PLACE = PLACES["pulse"]
GONE = ("Failed to load resource", "ERR_", "htmx", "Failed to fetch", "AbortError", "TypeError: network error")


def test_a_rollback_that_everything_gets_in_the_way_of(cast: Cast, demo: Demo) -> None:
    asks = cast.open(PLACE.asks, "/incidents/new/", team=PLACE.team, phone=True)
    a_few_answers_lead_to_a_proposal(asks)
    path = propose_from(asks, "Messages arrive late")
    reads = cast.open(PLACE.agrees[0], path, team=PLACE.team)
    the_plan_changes_while_somebody_reads_it(asks, reads, demo)
    reads.goto(demo.url + path)
    a_frozen_web_process_makes_the_page_say_so_and_takes_its_buttons(reads, demo)

    incident = asks.locator(".strip-title").get_attribute("href") or ""
    token = cast.token("admin", team=PLACE.team)
    watching = cast.open("technical-lead", incident, team=PLACE.team)
    is_live(watching)
    pages = [(page, stays_put(page)) for page in (asks, watching)]
    demo.hold()
    approve(reads, "messages")
    until(asks, "running")
    reads.close()
    dead = demo.send("web", SIGKILL)
    demo.quick()
    eventually(lambda: demo.pid("web") != dead, within=90, what="new web process")
    until(asks, "succeeded")
    is_live(asks)
    assert all(page.evaluate(still) for page, still in pages), "a page was loaded again"
    nothing_is_missing_or_shown_twice(watching, demo, incident, token)
    cast.forget(*GONE)


def a_few_answers_lead_to_a_proposal(phone: Page) -> None:
    """At 3 a.m. somebody asks what to do, answers, chooses, and the choice stays in the record."""
    phone.get_by_label("What is broken").fill("Messages do not arrive")
    phone.get_by_text("Not sure how bad?").click()
    phone.locator("#judged").get_by_text("Requests fail", exact=True).click()
    expect(phone.locator("#judged").get_by_role("radio", name="Requests fail")).to_be_checked()
    phone.get_by_role("button", name="Declare the incident").click()

    advice = phone.locator("#advice")
    expect(advice).to_contain_text("Requests fail")  # answered while it was declared
    expect(advice.locator(".advised")).to_contain_text("No fix is in sight")
    advice.get_by_text("What you see", exact=True).click()
    advice.get_by_text("Within 15 min", exact=True).click()
    expect(advice.locator(".advised")).to_contain_text("A fix takes 15 min")
    advice.locator(".advised").get_by_role("button", name=re.compile("^Propose rollback to")).click()

    expect(phone.locator("main")).to_contain_text("What you decided is in the incident's timeline")
    expect(phone.get_by_role("button", name="Request approval")).to_be_visible()


def the_plan_changes_while_somebody_reads_it(asks: Page, reads: Page, demo: Demo) -> None:
    """Whoever reads is told at once, cannot approve what is not true any more, and sees the difference."""
    never_left = stays_put(reads)
    host = demo.outside.describe()["vercel"]["organisations"]["pulse"]
    project, live = host["settings"]["project_id"], _live(demo, host["settings"]["project_id"])
    demo.outside.do("vercel", "push", project=project, version="v9.0.0")  # somebody releases meanwhile
    visible(asks, "button", "^Update plan").click()
    expect(asks.get_by_text("Plan updated. Earlier votes were cleared.")).to_be_visible()
    expect(reads.locator("#rb-vote").get_by_text("The plan changed while you read.")).to_be_visible()
    expect(reads.get_by_role("button", name=re.compile("^Approve"))).to_have_count(0)
    assert reads.evaluate(never_left)
    reads.get_by_role("link", name="See the difference").click()
    expect(reads.locator(".difference")).to_contain_text("Step 2 has changed")
    demo.outside.do("vercel", "move", project=project, deployment=live)
    visible(asks, "button", "^Update plan").click()
    expect(asks.locator("main")).to_contain_text("updated the plan")


def a_frozen_web_process_makes_the_page_say_so_and_takes_its_buttons(page: Page, demo: Demo) -> None:
    """Nobody approves what may not be true any more; when the portal answers again they can."""
    is_live(page)
    demo.send("web", SIGSTOP)
    try:
        live = page.locator("[data-live]")
        expect(live).to_have_attribute("data-live", "stale")
        expect(live).to_contain_text(re.compile(r"Stale since \d\d:\d\d:\d\d"))
        expect(page.locator("[data-stale-banner]")).to_be_visible()
        expect(visible(page, "button", "^Approve")).to_be_disabled()
        expect(visible(page, "button", "^Reject")).to_be_disabled()
    finally:
        demo.send("web", SIGCONT)
    is_live(page)
    expect(page.locator("[data-stale-banner]")).to_be_hidden()
    expect(visible(page, "button", "^Approve")).to_be_enabled()
    assert state_of(page) == "awaiting_approval"


def nothing_is_missing_or_shown_twice(watching: Page, demo: Demo, incident: str, token: str) -> None:
    """A timeline that was open all the time ends up as one that is read anew."""
    is_live(watching)
    expect(watching.locator("main")).to_contain_text("Succeeded: Roll back messages")
    newest = _newest(demo, incident, token)
    caught_up = _entries(watching)
    assert sorted(set(caught_up), reverse=True) == sorted(caught_up, reverse=True), "something is shown twice"
    assert max(map(_number, caught_up)) <= newest
    numbers = [_number(one) for one in caught_up]
    watching.reload()
    again = [
        one for one in _entries(watching) if min(numbers) <= _number(one) <= max(numbers)
    ]  # news may come meanwhile
    assert caught_up == again, "something is missing"


def _number(entry: str) -> int:
    return int(entry.removeprefix("entry-"))


def is_live(page: Page) -> None:
    expect(page.locator("[data-live]")).to_have_attribute("data-live", "live")


def _live(demo: Demo, project: str) -> str:
    """Return the deployment that a project's first address serves now."""
    addresses: dict[str, Any] = demo.outside.state("vercel")["projects"][project]["aliases"]
    return str(next(iter(addresses.values()))["deployment"])


def _entries(page: Page) -> list[str]:
    """Return the ids of the timeline's lines, in their order; read at once, for news moves them."""
    ids: list[str] = page.eval_on_selector_all('[id^="entry-"]', "all => all.map(one => one.id)")
    return ids


def _newest(demo: Demo, incident: str, token: str) -> int:
    """Return the number of the newest thing that the record knows of an incident; numbers have no gap and no double."""
    url = f"{demo.url}/api/v1{incident}timeline"
    answer = httpx.get(url, params={"limit": 200}, headers={"Authorization": f"Bearer {token}"}, timeout=60)
    assert answer.status_code == 200, answer.text
    numbers = [one["seq"] for one in answer.json()["items"]]
    assert numbers == sorted(set(numbers))
    return int(numbers[-1])
