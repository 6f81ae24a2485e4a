"""The live page in Chromium: it updates, shows when it is stale, and reconnects without gaps or duplicates.

Timeouts are tested by advancing the page's fake clock instead of waiting.
"""

from __future__ import annotations

import time
from datetime import datetime, timedelta

import pytest
from playwright.sync_api import Page, expect

from tests.script_errors import pop_script_errors
from tests.visual.conftest import TIMEOUT_MS, LiveSite

pytestmark = pytest.mark.slow
SET_HIDDEN_JS = """hidden => {
    Object.defineProperty(document, "hidden", {value: hidden, configurable: true});
    document.dispatchEvent(new Event("visibilitychange"));
}"""


def expect_live_status(page: Page, state: str) -> None:
    expect(page.locator(f'[data-live="{state}"]')).to_be_visible()


def get_event_number(page: Page) -> int:
    return int(page.locator("#event-number").inner_text().split()[-1])


def wait_for_event_after(page: Page, from_number: int) -> None:
    page.wait_for_function(
        "from => Number(document.querySelector('#event-number').textContent.split(' ').pop()) > from", arg=from_number
    )


def assert_contiguous_lines(page: Page) -> list[int]:
    numbers = page.eval_on_selector_all("#lines li", "lines => lines.map(line => Number(line.id.slice(5)))")
    assert numbers == list(range(numbers[0], numbers[-1] + 1)), "a line is missing, duplicated or out of order"
    return numbers


def pause_clock(page: Page) -> None:
    """Pause the page's clock while the stream is live."""
    page.clock.pause_at(page.evaluate("Date.now()") / 1000 + 5)
    expect_live_status(page, "live")


def advance_clock_until(page: Page, condition_js: str) -> None:
    """Advance the page's clock in 500 ms steps until the condition holds. Requests run in real time."""
    deadline = time.monotonic() + TIMEOUT_MS / 1000
    while not page.evaluate(condition_js):
        assert time.monotonic() < deadline, condition_js
        page.clock.run_for(500)


def test_frame_update_preserves_nodes_focus_and_input(page: Page, site: LiveSite) -> None:
    page.goto(f"{site.url}/?zone=Asia/Kolkata")
    expect_live_status(page, "live")
    expect(page.locator("[data-live]")).to_have_class("visually-hidden")
    assert page.title().startswith("▶")
    # Tag two DOM nodes, then type while frames arrive. The tags survive only if the nodes are not replaced.
    page.evaluate(
        "document.querySelector('#progress').marker = document.querySelector('#event-number').marker = 'the same node'"
    )
    page.get_by_text("More", exact=True).click()
    for word in ("Agencies ", "cannot ", "open ", "links"):
        page.get_by_label("Reason").press_sequentially(word)
        wait_for_event_after(page, get_event_number(page))
    expect(page.get_by_label("Reason")).to_have_value("Agencies cannot open links")
    expect(page.get_by_label("Reason")).to_be_focused()
    assert (
        page.evaluate("[document.querySelector('#progress').marker, document.querySelector('#event-number').marker]")
        == ["the same node"] * 2
    )
    expect(page.get_by_text("What happened at")).to_be_visible()
    # Times are shown in the viewer's time zone: Asia/Kolkata is UTC+5:30.
    displayed, iso_timestamp = page.eval_on_selector(
        "#progress relative-time", "element => [element.textContent, element.getAttribute('datetime')]"
    )
    assert displayed.endswith(f"{datetime.fromisoformat(iso_timestamp) + timedelta(hours=5, minutes=30):%H:%M:%S}")
    assert_contiguous_lines(page)


def test_background_tab_catches_up(page: Page, site: LiveSite) -> None:
    page.set_viewport_size({"width": 360, "height": 800})
    page.goto(site.url)
    expect_live_status(page, "live")
    wait_for_event_after(page, get_event_number(page) + 2)
    # A hidden tab disconnects, then catches up when it becomes visible again.
    page.evaluate(SET_HIDDEN_JS, True)
    page.wait_for_function("() => !portal.stream.connection.reader")
    before = get_event_number(page)
    site.wait_for_event(before + 8)
    assert get_event_number(page) == before
    page.evaluate(SET_HIDDEN_JS, False)
    wait_for_event_after(page, before + 8)
    assert_contiguous_lines(page)


def test_hung_server_marks_page_stale_within_ten_seconds_then_recovers(page: Page, site: LiveSite) -> None:
    page.clock.install()
    page.goto(site.url)
    expect_live_status(page, "live")
    wait_for_event_after(page, get_event_number(page))
    button = page.get_by_role("button", name="Pause after this step")
    expect(button).to_be_enabled()
    button.focus()
    pause_clock(page)
    # Suspend the server: the page goes from reconnecting to stale and disables its actions.
    site.freeze()
    advance_clock_until(page, "document.querySelector('[data-live]').dataset.live === 'reconnecting'")
    expect(page.locator("[data-live]")).to_have_text("Reconnecting")
    page.clock.run_for(3_000)
    expect_live_status(page, "stale")
    expect(button).to_be_disabled()
    expect(page.get_by_role("alert").filter(has_text="Connection lost at")).to_be_visible()
    expect(page.locator("[data-live]")).to_have_text("Connection lost")
    before = get_event_number(page)
    # Resume the server: the page recovers without losing focus or lines.
    site.thaw()
    advance_clock_until(page, "document.querySelector('[data-live]').dataset.live === 'live'")
    page.clock.resume()
    expect(button).to_be_enabled()
    expect(button).to_be_focused()
    expect(page.get_by_text("Connection lost at")).to_be_hidden()
    wait_for_event_after(page, before)
    assert_contiguous_lines(page)


def test_reconnect_after_restart_resumes_from_last_event_id(page: Page, site: LiveSite) -> None:
    page.clock.install()
    page.goto(site.url)
    expect_live_status(page, "live")
    wait_for_event_after(page, get_event_number(page) + 5)
    lines_before = assert_contiguous_lines(page)
    site.kill()
    advance_clock_until(page, "document.querySelector('[data-live]').dataset.live === 'stale'")
    site.start()
    advance_clock_until(page, "document.querySelector('[data-live]').dataset.live === 'live'")
    wait_for_event_after(page, get_event_number(page) + 3)
    assert assert_contiguous_lines(page)[0] == lines_before[0]
    reconnects = [request for request in site.get_requests() if "after" in request][1:]
    assert reconnects
    assert all(int(request["last_event_id"]) >= lines_before[-1] for request in reconnects)


def test_three_stream_failures_fall_back_to_polling(page: Page, site: LiveSite) -> None:
    site.break_stream(503)
    page.clock.install()
    page.goto(f"{site.url}/?poll=1")
    before = get_event_number(page)
    advance_clock_until(
        page, "portal.stream.polledAt > 0 && document.querySelector('[data-live]').dataset.live === 'live'"
    )
    wait_for_event_after(page, before)
    assert any("polled" in request for request in site.get_requests())
    site.break_stream(200)
    advance_clock_until(page, "portal.stream.connected && portal.stream.fresh")
    expect_live_status(page, "live")


def test_403_stops_stream_permanently_and_blocks_submission(page: Page, site: LiveSite) -> None:
    page.clock.install()
    page.goto(site.url)
    expect_live_status(page, "live")
    site.break_stream(403)
    advance_clock_until(page, "document.querySelector('[data-live]').dataset.live === 'stale'")
    requested_urls: list[str] = []
    page.on("request", lambda request: requested_urls.append(request.url))
    for _ in range(10):
        page.clock.fast_forward(6_000)
    expect(page.get_by_role("button", name="Pause after this step")).to_be_disabled()
    page.get_by_label("Reason").press("Enter")
    page.evaluate("fetch('/reading/')")  # flushes earlier request events
    assert [url for url in requested_urls if "/stream/" in url or "/submit/" in url] == []


def test_replacing_a_resized_field_does_not_violate_the_csp(page: Page, site: LiveSite) -> None:
    page.goto(site.url)
    field = page.get_by_label("Reason")
    field.evaluate("(field) => { field.style.height = '80px'; }")  # as the browser does when a text area is resized
    page.evaluate("""() => htmx.swap({
      text: '<form><label for="why">Reason</label><input id="why" value="Replaced"></form>',
      target: document.querySelector("form[data-needs-live]"),
      sourceElement: document.body,
      swap: "outerHTML",
    })""")
    expect(field).to_have_value("Replaced")
    assert pop_script_errors() == []
