"""Stories 6 to 8: a whole rollback by plain forms. A stakeholder reads plain words, live, and nothing internal; the
playbook changes while the run keeps its own; afterwards several people tick one list at once.
"""

from __future__ import annotations

import re

import httpx
from playwright.sync_api import Error, Locator, Page, expect

from tests.stories.acts import PLACES, RUN_WITHIN, approve, declare, propose, state_of
from tests.stories.cast import Cast, fits_the_width, stays_put, visible
from tests.stories.demo import Demo, eventually

PLACE = PLACES["partpulse"]
CANARY = "canary-4711 the database password is in the wiki"
UPDATE = "We know, and we are putting the previous version back."
LOGIN, DASHBOARD = "A user can log in.", "The dashboard loads."
PDF, REPORT = "PDF generation works, if it is in use.", "Write the incident report"


def test_a_whole_rollback_by_plain_forms_while_a_stakeholder_reads_along(cast: Cast, demo: Demo) -> None:
    commander = cast.open(PLACE.asks, "/incidents/new/", team=PLACE.team, scripts=False)
    title = "The parts list does not open"
    path = declare(commander, title)
    outside = cast.open("stakeholder", "/", team=PLACE.team, phone=True)
    outside.get_by_role("link", name=re.compile(title)).first.click()
    expect(outside.get_by_role("heading", level=1)).to_have_text(title)
    never_left = stays_put(outside)
    heard: list[str] = []
    outside.on("response", lambda answer: heard.append(answer.url))
    commander.get_by_label("Note", exact=True).fill(CANARY)
    commander.get_by_role("button", name="Keep the note").click()
    commander.get_by_label("Status update", exact=True).fill(UPDATE)
    commander.get_by_role("button", name="Post the update").click()
    expect(outside.get_by_text(UPDATE)).to_be_visible()

    plan = propose(commander)
    demo.hold()
    with cast.open(PLACE.agrees[0], plan, team=PLACE.team, scripts=False, phone=True) as agrees:
        approve(agrees)
        expect(outside.locator("#status")).to_have_attribute("data-phase", "rolling_back")
    read_until(commander, "running")
    visible(commander, "button", "^Pause").click()
    read_until(commander, "paused")
    expect(commander.get_by_text("No step will start until somebody resumes")).to_be_visible()
    the_playbook_becomes_another(cast)
    demo.quick()
    visible(commander, "button", "^Resume").click()
    expect(outside.locator("#status")).to_have_attribute("data-phase", "monitoring", timeout=RUN_WITHIN)
    read_until(commander, "succeeded")
    expect(commander.locator('[data-step="3"]')).to_contain_text("The application loads")
    assert outside.evaluate(never_left)
    nothing_internal_was_told(outside, heard, [demo.url + each for each in (path, f"{path}timeline/", plan)])
    outside.close()

    several_people_tick_one_list(cast, commander, plan)
    commander.goto(f"{demo.url}{path}timeline/")
    for words in (f"Omar Haddad ticked: {LOGIN}", f"Marcus Reyes ruled out as not applicable: {PDF}"):
        expect(commander.locator("main")).to_contain_text(words)


def the_playbook_becomes_another(cast: Cast) -> None:
    """Somebody publishes another text of the playbook in the middle of the run."""
    with cast.open("reliability-partner", "/playbooks/partpulse-dashboard-rollback/draft/", team=PLACE.team) as partner:
        text = partner.get_by_label("Playbook, as YAML")
        text.fill(text.input_value().replace("The application loads", "The first page loads"))
        partner.get_by_label("What changed and why").fill("Say what people look at.")
        expect(partner.locator(".difference").first).to_contain_text("The first page loads")
        partner.get_by_role("button", name=re.compile("^Publish revision")).click()
        expect(partner.locator(".page-head")).to_contain_text(re.compile(r"Revision \d+ is published"))


def nothing_internal_was_told(outside: Page, heard: list[str], internal: list[str]) -> None:
    """Neither the page, nor anything it has read, nor what others see says a word of the note."""
    assert "canary" not in outside.content()
    assert fits_the_width(outside)
    jar = {one["name"]: one["value"] for one in outside.context.cookies()}
    with httpx.Client(cookies=jar, follow_redirects=True, timeout=60) as reader:
        for address in {*heard, *internal}:
            if "/stream/" not in address:
                assert "canary" not in reader.get(address).text, address


def several_people_tick_one_list(cast: Cast, commander: Page, plan: str) -> None:
    """What one ticks, with scripts or without, the others see at once."""
    on_call = cast.open(PLACE.agrees[0], plan, team=PLACE.team, phone=True)
    never_left = stays_put(on_call)
    press(commander, "Done", DASHBOARD)
    press(on_call, "Done", LOGIN)
    press(commander, "N/A", PDF)
    expect(item(on_call, DASHBOARD)).to_contain_text("done by Marcus Reyes")
    expect(item(on_call, LOGIN)).to_contain_text("done by Omar Haddad")
    expect(item(on_call, PDF)).to_contain_text("not applicable by Marcus Reyes")
    assert on_call.evaluate(never_left)
    item(on_call, REPORT).get_by_role("link", name=re.compile("Add note or evidence")).click()
    on_call.get_by_role("radio", name="Done").check()
    on_call.get_by_label(re.compile("Evidence")).fill("report 4711")
    on_call.get_by_role("button", name="Keep it").click()
    expect(item(on_call, REPORT)).to_contain_text("Evidence: report 4711")


def item(page: Page, text: str) -> Locator:
    """Return one line of the checklists."""
    return page.locator("[data-item-state]").filter(has_text=text)


def press(page: Page, word: str, text: str) -> None:
    """Press Done or N/A of one line."""
    item(page, text).get_by_role("button", name=f"{word}: {text}").click()


def read_until(page: Page, state: str) -> None:
    """Read the page again, as it does by itself every ten seconds, until it shows a state."""

    def there() -> bool:
        try:
            if state_of(page) != state:
                page.reload()
            return state_of(page) == state
        except Error:
            return False  # it was just reading itself again

    eventually(there, within=RUN_WITHIN / 1000, what=f"state {state}", every=1)
