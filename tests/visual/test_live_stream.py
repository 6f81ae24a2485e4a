"""The live page in Chromium: it follows, says when it does not, comes back by itself, loses and repeats nothing.

Where a page has to notice silence, its own clock is turned: nobody waits for seconds to pass.
"""

from __future__ import annotations

import re
import time
from datetime import datetime, timedelta

import pytest
from playwright.sync_api import Page, expect

from tests.visual.conftest import PATIENCE, LiveSite

pytestmark = pytest.mark.slow
HIDE = """hidden => {
    Object.defineProperty(document, "hidden", {value: hidden, configurable: true});
    document.dispatchEvent(new Event("visibilitychange"));
}"""


def lamp(page: Page, state: str) -> None:
    expect(page.locator(f'.live[data-live="{state}"]')).to_be_visible()


def event_number(page: Page) -> int:
    return int(page.locator("#said").inner_text().split()[-1])


def follows(page: Page, from_number: int) -> None:
    page.wait_for_function(
        "from => Number(document.querySelector('#said').textContent.split(' ').pop()) > from", arg=from_number
    )


def lines_without_gap(page: Page) -> list[int]:
    numbers = page.eval_on_selector_all("#lines li", "lines => lines.map(line => Number(line.id.slice(5)))")
    assert numbers == list(range(numbers[0], numbers[-1] + 1)), "a line is missing, doubled or out of order"
    return numbers


def stop_the_clock(page: Page) -> None:
    """Let the page's time stand still from now on, while it is live."""
    page.clock.pause_at(page.evaluate("Date.now()") / 1000 + 5)
    lamp(page, "live")


def hurry(page: Page, until: str) -> None:
    """Turn the page's clock on, half a second at a time, until a script says yes. Its requests take their own time."""
    give_up_at = time.monotonic() + PATIENCE / 1000
    while not page.evaluate(until):
        assert time.monotonic() < give_up_at, until
        page.clock.run_for(500)


def test_a_frame_changes_what_is_new_and_nothing_else(page: Page, site: LiveSite) -> None:
    page.goto(f"{site.url}/?zone=Asia/Kolkata")
    lamp(page, "live")
    expect(page.locator(".live")).to_have_text(re.compile(r"^\s*Live \d+ s ago"))
    assert page.title().startswith("▶")
    page.evaluate("document.querySelector('#progress').mine = document.querySelector('#said').mine = 'the same node'")
    page.get_by_text("More", exact=True).click()
    for word in ("Agencies ", "cannot ", "open ", "links"):
        page.get_by_label("Reason").press_sequentially(word)
        follows(page, event_number(page))
    expect(page.get_by_label("Reason")).to_have_value("Agencies cannot open links")
    expect(page.get_by_label("Reason")).to_be_focused()
    assert (
        page.evaluate("[document.querySelector('#progress').mine, document.querySelector('#said').mine]")
        == ["the same node"] * 2
    )
    expect(page.get_by_text("What happened at")).to_be_visible()
    expect(page.locator("#progress .fold-on-phone[open]")).to_have_count(2)
    shown, instant = page.eval_on_selector(
        "#progress relative-time", "one => [one.textContent, one.getAttribute('datetime')]"
    )
    assert shown.endswith(f"{datetime.fromisoformat(instant) + timedelta(hours=5, minutes=30):%H:%M:%S}")
    lines_without_gap(page)


def test_a_phone_keeps_its_folds_and_a_tab_in_the_background_catches_up(page: Page, site: LiveSite) -> None:
    page.set_viewport_size({"width": 360, "height": 800})
    page.goto(site.url)
    lamp(page, "live")
    follows(page, event_number(page) + 2)
    expect(page.locator("#progress .fold-on-phone[open]")).to_have_count(1)
    page.evaluate(HIDE, True)
    page.wait_for_function("() => !portal.stream.connection.reader")
    before = event_number(page)
    site.goes_on(before + 8)
    assert event_number(page) == before
    page.evaluate(HIDE, False)
    follows(page, before + 8)
    lines_without_gap(page)


def test_a_frozen_server_makes_the_page_stale_within_ten_seconds_and_it_comes_back_by_itself(
    page: Page, site: LiveSite
) -> None:
    page.clock.install()
    page.goto(site.url)
    lamp(page, "live")
    follows(page, event_number(page))
    button = page.get_by_role("button", name="Pause after this step")
    expect(button).to_be_enabled()
    button.focus()
    stop_the_clock(page)
    site.freeze()
    hurry(page, "document.querySelector('.live').dataset.live === 'reconnecting'")
    expect(page.locator(".live")).to_have_text(re.compile(r"Reconnecting, last heard \d+ s ago"))
    page.clock.run_for(3_000)
    lamp(page, "stale")
    expect(button).to_be_disabled()
    expect(page.get_by_role("alert").filter(has_text="Connection lost at")).to_be_visible()
    expect(page.locator(".live")).to_have_text(re.compile(r"Stale since \d\d:\d\d:\d\d, not live"))
    before = event_number(page)
    site.thaw()
    hurry(page, "document.querySelector('.live').dataset.live === 'live'")
    page.clock.resume()
    expect(button).to_be_enabled()
    expect(button).to_be_focused()
    expect(page.get_by_text("Connection lost at")).to_be_hidden()
    follows(page, before)
    lines_without_gap(page)


def test_a_restarted_server_is_found_again_with_the_last_event_id_and_nothing_is_missing_or_doubled(
    page: Page, site: LiveSite
) -> None:
    page.clock.install()
    page.goto(site.url)
    lamp(page, "live")
    follows(page, event_number(page) + 5)
    seen = lines_without_gap(page)
    site.kill()
    hurry(page, "document.querySelector('.live').dataset.live === 'stale'")
    site.start()
    hurry(page, "document.querySelector('.live').dataset.live === 'live'")
    follows(page, event_number(page) + 3)
    assert lines_without_gap(page)[0] == seen[0]
    again = [request for request in site.asked() if "after" in request][1:]
    assert again
    assert all(int(request["last_event_id"]) >= seen[-1] for request in again)


def test_three_failed_streams_lead_to_plain_reading_every_five_seconds(page: Page, site: LiveSite) -> None:
    site.break_stream(503)
    page.clock.install()
    page.goto(f"{site.url}/?poll=1")
    before = event_number(page)
    hurry(page, "portal.stream.polledAt > 0 && document.querySelector('.live').dataset.live === 'live'")
    follows(page, before)
    assert any("polled" in request for request in site.asked())
    site.break_stream(200)
    hurry(page, "portal.stream.connected && portal.stream.fresh")
    lamp(page, "live")


def test_a_withdrawn_right_ends_the_stream_for_good_and_nothing_is_sent(page: Page, site: LiveSite) -> None:
    page.clock.install()
    page.goto(site.url)
    lamp(page, "live")
    site.break_stream(403)
    hurry(page, "document.querySelector('.live').dataset.live === 'stale'")
    asked: list[str] = []
    page.on("request", lambda request: asked.append(request.url))
    for _ in range(10):
        page.clock.fast_forward(6_000)
    expect(page.get_by_role("button", name="Pause after this step")).to_be_disabled()
    page.get_by_label("Reason").press("Enter")
    page.evaluate("fetch('/reading/')")  # whatever was sent before it has been heard of by now
    assert [url for url in asked if "/stream/" in url or "/deed/" in url] == []
