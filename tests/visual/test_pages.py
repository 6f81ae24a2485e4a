"""Every page of the gallery in Chromium: accessible, within the policy, readable on a phone and without JavaScript."""

from __future__ import annotations

import re
import threading
from collections.abc import Callable, Iterator
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import pytest
from django.template.loader import render_to_string
from django.utils import timezone
from playwright.sync_api import Browser, BrowserContext, Page, expect

from rollback_portal import gallery, static_files
from rollback_portal.bundles import BUNDLES
from tests.stories.cast import COLOURS, RULES, SIZES, violations
from tests.visual.conftest import ROOT
from tests.visual.live_site import CSP

PHONE, WIDE = {"width": 360, "height": 640}, {"width": 1440, "height": 900}


class Gallery(SimpleHTTPRequestHandler):
    """The gallery and the static files, with the product's content policy."""

    protocol_version = "HTTP/1.1"

    def log_message(self, *_: object) -> None:
        """Stay quiet."""

    def do_GET(self) -> None:
        """A static file, or a page of the gallery by its name."""
        if self.path.startswith("/static/"):
            self.path = static_files.split(self.path)[1]
            bundle = BUNDLES.get(self.path)
            return self.answer(bundle.text, bundle.content_type) if bundle else super().do_GET()
        page = render_to_string(f"gallery/{self.path.strip('/')}.html", gallery.sample(timezone.now()))
        return self.answer(page, "text/html; charset=utf-8")

    def answer(self, text: str, content_type: str) -> None:
        """Send a text, whole."""
        body = text.encode()
        self.send_response(200)
        for name, value in (
            ("Content-Type", content_type),
            ("Content-Security-Policy", CSP),
            ("Content-Length", str(len(body))),
        ):
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)


@pytest.fixture(scope="module")
def address() -> Iterator[str]:
    server = ThreadingHTTPServer(("127.0.0.1", 0), partial(Gallery, directory=str(ROOT)))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    yield f"http://127.0.0.1:{server.server_address[1]}"
    server.shutdown()
    server.server_close()


@pytest.fixture(scope="module")
def contexts() -> dict[str, BrowserContext]:
    """One for each way to look at pages: what all pages share is read once."""
    return {}


Open = Callable[..., Page]


@pytest.fixture
def opened(browser: Browser, address: str, contexts: dict[str, BrowserContext]) -> Iterator[Open]:
    """Open a page of the gallery by its name, and close it after the test."""
    pages = []

    def open_page(name: str, **how: Any) -> Page:
        options = {"viewport": WIDE, **how}
        context = contexts.get(str(options)) or contexts.setdefault(str(options), browser.new_context(**options))
        pages.append(page := context.new_page())
        page.goto(f"{address}/{name}")
        page.evaluate("() => document.fonts.ready")
        return page

    yield open_page
    for page in pages:
        page.close()


def barriers(page: Page, rules: dict[str, Any]) -> list[tuple[str, list[str]]]:
    """Return what axe finds wrong, with the first places of each finding."""
    return [(one["id"], [node["html"][:160] for node in one["nodes"]][:3]) for one in violations(page, rules)]


@pytest.mark.parametrize("name", gallery.PAGES)
def test_axe_and_the_policy_find_nothing_and_nothing_runs_off_the_side(
    browser: Browser, address: str, name: str
) -> None:
    page = browser.new_context(viewport=WIDE, color_scheme="light").new_page()
    said: list[str] = []
    page.on("console", lambda message: said.append(message.text) if message.type in ("error", "warning") else None)
    page.on("pageerror", lambda error: said.append(str(error)))
    page.goto(f"{address}/{name}")
    page.evaluate("() => document.fonts.ready")
    found = barriers(page, RULES)
    page.emulate_media(color_scheme="dark")
    found += barriers(page, COLOURS)
    needed = {}
    for viewport in (WIDE, {"width": 800, "height": 1000}, {"width": 320, "height": 640}, PHONE):
        page.set_viewport_size(viewport)
        needed[viewport["width"]] = page.evaluate("document.documentElement.scrollWidth")
    found += barriers(page, RULES if name == "run" else SIZES)  # the approval on a phone is looked at in the stories
    page.context.close()
    assert found == []
    assert said == []
    assert {width: width for width in needed} == {width: max(width, more) for width, more in needed.items()}


def test_the_first_screen_of_an_approval_on_a_phone_holds_what_is_decided(opened: Open) -> None:
    page = opened("approval", viewport=PHONE)
    bar = page.locator(".actionbar").bounding_box()
    last = page.locator(".cells > li").last.bounding_box()
    reject, approve = (page.locator(".actionbar .button").nth(number).bounding_box() for number in (0, 1))
    assert None not in (bar, last, reject, approve)
    assert last["y"] + last["height"] <= bar["y"], "from, to, reach, loss and database must stand above the bar"
    assert min(reject["height"], approve["height"]) >= 48
    assert approve["x"] - (reject["x"] + reject["width"]) >= 16


def test_approve_on_a_phone_opens_a_sheet_with_the_losses_and_one_confirmation(opened: Open) -> None:
    page = opened("approval", viewport=PHONE, java_script_enabled=False)
    expect(page.get_by_label("Type the service name")).to_be_hidden()
    page.locator(".actionbar").get_by_role("link", name="Approve").click()
    for shown in (
        page.get_by_text("38 share links made since 13:58:20 stop opening."),
        page.get_by_label("Type the service name"),
        page.get_by_role("button", name="Approve: roll back portal"),
    ):
        expect(shown).to_be_in_viewport(ratio=1)


def test_without_javascript_everything_can_be_read_and_sent(opened: Open) -> None:
    page = opened("run", java_script_enabled=False)
    expect(page.get_by_text("1 min later than planned")).to_be_visible()
    expect(page.locator(".live")).to_be_hidden()
    page.get_by_role("button", name="Cancel rollback…").click()
    expect(page.get_by_role("dialog", name="Cancel the rollback?")).to_be_visible()
    expect(page.get_by_role("button", name="Keep it running")).to_be_focused()


def test_without_javascript_folded_cards_stand_open_on_wide_screens(opened: Open) -> None:
    page = opened("approval", java_script_enabled=False)
    expect(page.get_by_text("212 notices already sent stay sent")).to_be_visible()


def test_a_dialog_puts_the_focus_on_the_harmless_button_and_gives_it_back(opened: Open) -> None:
    page = opened("run")
    opener = page.get_by_role("button", name="Cancel rollback…")
    opener.click()
    expect(page.get_by_role("button", name="Keep it running")).to_be_focused()
    page.keyboard.press("Escape")
    expect(opener).to_be_focused()


def test_keys_open_the_help_and_go_to_approve_without_pressing_it(opened: Open) -> None:
    page = opened("approval")
    page.keyboard.press("a")
    expect(page.locator("[data-approve]")).to_be_focused()
    page.keyboard.press("?")
    expect(page.get_by_role("dialog", name="Keyboard")).to_be_visible()
    page.keyboard.press("Escape")
    expect(page.get_by_role("dialog", name="Keyboard")).to_be_hidden()
    page.keyboard.press("g")
    page.keyboard.press("s")
    expect(page).to_have_url(re.compile("#services$"))
    page.get_by_label("Type the service name").press("a")
    assert page.get_by_label("Type the service name").input_value() == "a"


def test_a_script_that_fails_is_told_and_leaves_the_others_alone(opened: Open) -> None:
    page = opened("now")
    page.add_init_script("customElements.define('count-down', class extends HTMLElement {})")
    with page.expect_event("pageerror") as told:
        page.reload()
    assert "count-down" in told.value.message
    assert page.evaluate("customElements.get('pick-one') !== undefined")


def test_the_reader_chooses_the_colours(opened: Open) -> None:
    page = opened("now", color_scheme="light")
    page.locator(".person-menu summary").click()
    page.get_by_role("button", name="Dark").click()
    page.reload()
    assert page.evaluate("getComputedStyle(document.body).colorScheme") == "dark"


def test_marks_stay_apart_without_colour(opened: Open) -> None:
    """Two states drawn in one colour must differ in shape; else only the word would tell them apart."""
    page = opened("parts", forced_colors="active")
    rows = page.locator(".card:has(h2:text-is('Step')) .mark .icon")
    pictures = [rows.nth(number).screenshot() for number in range(rows.count())]
    assert len(pictures) == len(set(pictures)) == 7


def test_clocks_tick_and_do_not_shift(opened: Open) -> None:
    page = opened("approval")
    clock = page.locator(".approval count-down")
    before, width = clock.inner_text(), clock.bounding_box()
    expect(clock).not_to_have_text(before)
    after = clock.bounding_box()
    assert (width or {})["width"] == (after or {})["width"]


def test_a_clock_whose_first_end_has_passed_goes_on_to_the_second(opened: Open) -> None:
    page = opened("approval")
    page.evaluate(
        """() => {
          const at = (seconds) => new Date(portal.now().getTime() + seconds * 1000).toISOString();
          const clock = document.querySelector(".approval count-down");
          clock.setAttribute("then", at(3300));
          clock.setAttribute("until", at(-1));
          const bar = document.querySelector(".approval time-bar");
          bar.setAttribute("since", at(-3300));
          bar.setAttribute("then", at(3300));
          bar.setAttribute("until", at(-1));
        }"""
    )
    expect(page.locator(".approval count-down")).to_have_text(re.compile(r"^5[45]:\d\d$"))
    expect(page.locator(".approval time-bar .fill")).to_have_attribute("width", re.compile(r"^(49|50)\."))


def test_the_strip_stops_counting_when_the_time_to_recover_is_over(opened: Open) -> None:
    page = opened("run")
    left = page.locator(".strip-left")
    expect(left).to_be_visible()
    left.locator("count-down").evaluate("(clock) => clock.setAttribute('until', '2020-01-01T00:00:00Z')")
    expect(left).to_be_hidden()


def test_paper_is_light_and_without_buttons(opened: Open) -> None:
    page = opened("approval", color_scheme="dark")
    page.emulate_media(media="print")
    assert page.evaluate("getComputedStyle(document.documentElement).colorScheme") == "light"
    expect(page.locator(".shell-bar")).to_be_hidden()
    assert page.locator("main button:visible").count() == 0


def test_what_was_ticked_and_typed_stays_when_the_ballot_is_made_anew(opened: Open) -> None:
    page = opened("approval")
    page.evaluate(
        """() => {
          const made = document.createElement("section");
          made.innerHTML = '<div id="rb-vote"></div>';
          document.querySelector("main").append(made);
          window.makeAnew = (loss, plan = "a1") => (document.getElementById("rb-vote").innerHTML =
            `<input type="checkbox" id="own-loss" value="${loss}" aria-label="own loss">
             <input id="own-word" aria-label="own word"><input type="hidden" name="plan_hash" value="${plan}">`);
          window.makeAnew("links");
        }"""
    )
    page.get_by_label("own loss").check()
    page.get_by_label("own word").fill("portal")
    page.evaluate("window.makeAnew('links')")
    expect(page.get_by_label("own loss")).to_be_checked()
    expect(page.get_by_label("own word")).to_have_value("portal")
    page.evaluate("window.makeAnew('orders')")
    expect(page.get_by_label("own word")).to_have_value("portal")
    expect(page.get_by_label("own loss")).not_to_be_checked()
    page.evaluate("window.makeAnew('links', 'b2')")  # another plan: nothing of it was accepted yet
    expect(page.get_by_label("own loss")).not_to_be_checked()
    expect(page.get_by_label("own word")).to_have_value("")
