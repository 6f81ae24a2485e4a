"""Gallery pages in Chromium: accessibility, CSP compliance, phone layout and use without JavaScript."""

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
from tests.stories.cast import AXE_ALL_RULES, AXE_CONTRAST_RULES, AXE_SIZE_RULES, run_axe
from tests.visual.conftest import ROOT
from tests.visual.live_site import CSP

PHONE, WIDE = {"width": 360, "height": 640}, {"width": 1440, "height": 900}


class GalleryHandler(SimpleHTTPRequestHandler):
    """Serves the gallery and static files with the product's Content Security Policy."""

    protocol_version = "HTTP/1.1"

    def log_message(self, *_: object) -> None:
        """Suppress request logging."""

    def do_GET(self) -> None:
        """Serve a static file or a gallery page."""
        if self.path.startswith("/static/"):
            self.path = static_files.split_version(self.path)[1]
            bundle = BUNDLES.get(self.path)
            return self.send_text(bundle.text, bundle.content_type) if bundle else super().do_GET()
        page = render_to_string(f"gallery/{self.path.strip('/')}.html", gallery.build_sample_context(timezone.now()))
        return self.send_text(page, "text/html; charset=utf-8")

    def send_text(self, text: str, content_type: str) -> None:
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
def base_url() -> Iterator[str]:
    server = ThreadingHTTPServer(("127.0.0.1", 0), partial(GalleryHandler, directory=str(ROOT)))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    yield f"http://127.0.0.1:{server.server_address[1]}"
    server.shutdown()
    server.server_close()


@pytest.fixture(scope="module")
def contexts() -> dict[str, BrowserContext]:
    """Browser contexts cached by their options, so that shared assets load once."""
    return {}


OpenPage = Callable[..., Page]


@pytest.fixture
def open_gallery_page(browser: Browser, base_url: str, contexts: dict[str, BrowserContext]) -> Iterator[OpenPage]:
    """Open a page of the gallery by its name, and close it after the test."""
    pages = []

    def open_page(name: str, **overrides: Any) -> Page:
        options = {"viewport": WIDE, **overrides}
        context = contexts.get(str(options)) or contexts.setdefault(str(options), browser.new_context(**options))
        pages.append(page := context.new_page())
        page.goto(f"{base_url}/{name}")
        page.evaluate("() => document.fonts.ready")
        return page

    yield open_page
    for page in pages:
        page.close()


def find_axe_violations(page: Page, rules: dict[str, Any]) -> list[tuple[str, list[str]]]:
    """Return each axe violation with its first three nodes."""
    return [
        (violation["id"], [node["html"][:160] for node in violation["nodes"]][:3]) for violation in run_axe(page, rules)
    ]


@pytest.mark.parametrize("name", gallery.PAGES)
def test_page_has_no_axe_or_csp_violations_or_horizontal_overflow(browser: Browser, base_url: str, name: str) -> None:
    page = browser.new_context(viewport=WIDE, color_scheme="light").new_page()
    console_errors: list[str] = []
    page.on(
        "console", lambda message: console_errors.append(message.text) if message.type in ("error", "warning") else None
    )
    page.on("pageerror", lambda error: console_errors.append(str(error)))
    page.goto(f"{base_url}/{name}")
    page.evaluate("() => document.fonts.ready")
    axe_violations = find_axe_violations(page, AXE_ALL_RULES)
    page.emulate_media(color_scheme="dark")
    axe_violations += find_axe_violations(page, AXE_CONTRAST_RULES)
    scroll_widths = {}
    for viewport in (WIDE, {"width": 800, "height": 1000}, {"width": 320, "height": 640}, PHONE):
        page.set_viewport_size(viewport)
        scroll_widths[viewport["width"]] = page.evaluate("document.documentElement.scrollWidth")
    phone_rules = AXE_ALL_RULES if name == "run" else AXE_SIZE_RULES  # the story tests cover approval on a phone
    axe_violations += find_axe_violations(page, phone_rules)
    page.context.close()
    assert axe_violations == []
    assert console_errors == []
    assert {width: scroll_width for width, scroll_width in scroll_widths.items() if scroll_width > width} == {}


def test_approval_summary_fits_above_the_fold_on_phone(open_gallery_page: OpenPage) -> None:
    page = open_gallery_page("approval", viewport=PHONE)
    bar = page.locator(".actionbar").bounding_box()
    last_cell = page.locator(".cells > li").last.bounding_box()
    reject, approve = (page.locator(".actionbar .button").nth(number).bounding_box() for number in (0, 1))
    assert None not in (bar, last_cell, reject, approve)
    assert last_cell["y"] + last_cell["height"] <= bar["y"], "all summary cells must be above the action bar"
    # Minimum touch target height and gap, in pixels.
    assert min(reject["height"], approve["height"]) >= 48
    assert approve["x"] - (reject["x"] + reject["width"]) >= 16


def test_approve_on_phone_opens_sheet_with_data_loss_and_confirmation(open_gallery_page: OpenPage) -> None:
    page = open_gallery_page("approval", viewport=PHONE, java_script_enabled=False)
    expect(page.get_by_label("Type the service name")).to_be_hidden()
    page.locator(".actionbar").get_by_role("link", name="Approve").click()
    for element in (
        page.get_by_text("38 share links created since 13:58:20 will stop working."),
        page.get_by_label("Type the service name"),
        page.get_by_role("button", name="Approve: roll back portal"),
    ):
        expect(element).to_be_in_viewport(ratio=1)


def test_run_page_works_without_javascript(open_gallery_page: OpenPage) -> None:
    page = open_gallery_page("run", java_script_enabled=False)
    expect(page.get_by_text("1 min later than planned")).to_be_visible()
    expect(page.locator(".live")).to_be_hidden()
    page.get_by_role("button", name="Cancel rollback…").click()
    expect(page.get_by_role("dialog", name="Cancel this rollback?")).to_be_visible()
    expect(page.get_by_role("button", name="Keep running")).to_be_focused()


def test_collapsible_cards_are_open_on_desktop_without_javascript(open_gallery_page: OpenPage) -> None:
    page = open_gallery_page("approval", java_script_enabled=False)
    expect(page.get_by_text("212 sent notifications cannot be recalled")).to_be_visible()


def test_dialog_focuses_safe_button_and_restores_focus(open_gallery_page: OpenPage) -> None:
    page = open_gallery_page("run")
    opener = page.get_by_role("button", name="Cancel rollback…")
    opener.click()
    expect(page.get_by_role("button", name="Keep running")).to_be_focused()
    page.keyboard.press("Escape")
    expect(opener).to_be_focused()


def test_shortcuts_open_help_and_focus_approve_without_submitting(open_gallery_page: OpenPage) -> None:
    page = open_gallery_page("approval")
    page.keyboard.press("a")
    expect(page.locator("[data-approve]")).to_be_focused()
    page.keyboard.press("?")
    expect(page.get_by_role("dialog", name="Keyboard shortcuts")).to_be_visible()
    page.keyboard.press("Escape")
    expect(page.get_by_role("dialog", name="Keyboard shortcuts")).to_be_hidden()
    page.keyboard.press("g")
    page.keyboard.press("s")
    expect(page).to_have_url(re.compile("#services$"))
    # Shortcuts are ignored while typing in a field.
    page.get_by_label("Type the service name").press("a")
    assert page.get_by_label("Type the service name").input_value() == "a"


def test_failing_script_raises_page_error_without_breaking_others(open_gallery_page: OpenPage) -> None:
    page = open_gallery_page("now")
    page.add_init_script("customElements.define('count-down', class extends HTMLElement {})")
    with page.expect_event("pageerror") as error_info:
        page.reload()
    assert "count-down" in error_info.value.message
    assert page.evaluate("customElements.get('pick-one') !== undefined")


def test_theme_choice_persists_across_reload(open_gallery_page: OpenPage) -> None:
    page = open_gallery_page("now", color_scheme="light")
    page.locator(".person-menu summary").click()
    page.get_by_role("button", name="Dark").click()
    page.reload()
    assert page.evaluate("getComputedStyle(document.body).colorScheme") == "dark"


def test_state_icons_are_distinct_without_colour(open_gallery_page: OpenPage) -> None:
    """States that share a colour must differ in shape, or only their labels would distinguish them."""
    page = open_gallery_page("parts", forced_colors="active")
    icons = page.locator(".card:has(h2:text-is('Step')) .mark .icon")
    screenshots = [icons.nth(number).screenshot() for number in range(icons.count())]
    assert len(screenshots) == len(set(screenshots)) == 7


def test_countdown_ticks_without_layout_shift(open_gallery_page: OpenPage) -> None:
    page = open_gallery_page("approval")
    clock = page.locator(".approval count-down")
    initial_text, box_before = clock.inner_text(), clock.bounding_box()
    expect(clock).not_to_have_text(initial_text)
    box_after = clock.bounding_box()
    assert (box_before or {})["width"] == (box_after or {})["width"]


def test_countdown_switches_to_second_deadline_after_first(open_gallery_page: OpenPage) -> None:
    page = open_gallery_page("approval")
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
    # 3300 seconds (55 minutes) remain, and the bar is half full.
    expect(page.locator(".approval count-down")).to_have_text(re.compile(r"^5[45]:\d\d$"))
    expect(page.locator(".approval time-bar .fill")).to_have_attribute("width", re.compile(r"^(49|50)\."))


def test_strip_countdown_hides_after_rto(open_gallery_page: OpenPage) -> None:
    page = open_gallery_page("run")
    time_left = page.locator(".strip-left")
    expect(time_left).to_be_visible()
    time_left.locator("count-down").evaluate("(clock) => clock.setAttribute('until', '2020-01-01T00:00:00Z')")
    expect(time_left).to_be_hidden()


def test_print_view_is_light_and_hides_buttons(open_gallery_page: OpenPage) -> None:
    page = open_gallery_page("approval", color_scheme="dark")
    page.emulate_media(media="print")
    assert page.evaluate("getComputedStyle(document.documentElement).colorScheme") == "light"
    expect(page.locator(".shell-bar")).to_be_hidden()
    assert page.locator("main button:visible").count() == 0


def test_approval_form_input_survives_rerender_unless_plan_changes(open_gallery_page: OpenPage) -> None:
    page = open_gallery_page("approval")
    page.evaluate(
        """() => {
          const section = document.createElement("section");
          section.innerHTML = '<div id="rb-vote"></div>';
          document.querySelector("main").append(section);
          window.rerender = (loss, plan = "a1") => (document.getElementById("rb-vote").innerHTML =
            `<input type="checkbox" id="test-checkbox" value="${loss}" aria-label="test checkbox">
             <input id="test-input" aria-label="test input"><input type="hidden" name="plan_hash" value="${plan}">`);
          window.rerender("links");
        }"""
    )
    page.get_by_label("test checkbox").check()
    page.get_by_label("test input").fill("portal")
    # Re-rendering the same form keeps both inputs.
    page.evaluate("window.rerender('links')")
    expect(page.get_by_label("test checkbox")).to_be_checked()
    expect(page.get_by_label("test input")).to_have_value("portal")
    # Different data loss clears only the checkbox.
    page.evaluate("window.rerender('orders')")
    expect(page.get_by_label("test input")).to_have_value("portal")
    expect(page.get_by_label("test checkbox")).not_to_be_checked()
    page.evaluate("window.rerender('links', 'b2')")  # a new plan resets the input
    expect(page.get_by_label("test checkbox")).not_to_be_checked()
    expect(page.get_by_label("test input")).to_have_value("")
