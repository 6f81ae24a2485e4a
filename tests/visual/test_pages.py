"""The component gallery in Chromium: accessibility, CSP compliance, phone layout and use without JavaScript."""

from __future__ import annotations

import re
import threading
from collections.abc import Callable, Iterator
from functools import partial
from http.server import SimpleHTTPRequestHandler
from typing import Any

import pytest
from django.template.loader import render_to_string
from django.utils import timezone
from playwright.sync_api import Browser, BrowserContext, Page, expect

from apps.portal.assets import static_files
from apps.portal.assets.bundles import BUNDLES
from apps.portal.templatetags.marks import MARKS
from apps.portal.views import gallery
from tests.script_errors import pop_script_errors
from tests.stories.cast import AXE_ALL_RULES, AXE_CONTRAST_RULES, AXE_SIZE_RULES, run_axe
from tests.support.servers import LocalThreadingHTTPServer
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
        page = render_to_string("gallery.html", gallery.build_sample_context(timezone.now()))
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
    server = LocalThreadingHTTPServer(("127.0.0.1", 0), partial(GalleryHandler, directory=str(ROOT)))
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
    """Open the gallery, and close it after the test."""
    pages = []

    def open_page(**overrides: Any) -> Page:
        options = {"viewport": WIDE, **overrides}
        context = contexts.get(str(options)) or contexts.setdefault(str(options), browser.new_context(**options))
        pages.append(page := context.new_page())
        page.goto(base_url)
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


def test_page_has_no_axe_or_csp_violations_or_horizontal_overflow(browser: Browser, base_url: str) -> None:
    page = browser.new_context(viewport=WIDE, color_scheme="light").new_page()
    console_errors: list[str] = []
    page.on(
        "console", lambda message: console_errors.append(message.text) if message.type in ("error", "warning") else None
    )
    page.goto(base_url)
    page.evaluate("() => document.fonts.ready")
    axe_violations = find_axe_violations(page, AXE_ALL_RULES)
    page.emulate_media(color_scheme="dark")
    axe_violations += find_axe_violations(page, AXE_CONTRAST_RULES)
    scroll_widths = {}
    for viewport in (WIDE, {"width": 800, "height": 1000}, {"width": 320, "height": 640}, PHONE):
        page.set_viewport_size(viewport)
        scroll_widths[viewport["width"]] = page.evaluate("document.documentElement.scrollWidth")
    axe_violations += find_axe_violations(page, AXE_SIZE_RULES)
    page.context.close()
    assert axe_violations == []
    assert console_errors == []
    assert {width: scroll_width for width, scroll_width in scroll_widths.items() if scroll_width > width} == {}


def test_dialog_focuses_safe_button_and_restores_focus(open_gallery_page: OpenPage) -> None:
    page = open_gallery_page(java_script_enabled=False)
    opener = page.get_by_role("button", name="Cancel rollback")
    opener.click()
    expect(page.get_by_role("button", name="Keep rollback")).to_be_focused()
    page.keyboard.press("Escape")
    expect(opener).to_be_focused()


def test_shortcuts_open_help_and_focus_approve_without_submitting(open_gallery_page: OpenPage) -> None:
    page = open_gallery_page()
    page.keyboard.press("a")
    expect(page.locator("[data-approve]")).to_be_focused()
    page.keyboard.press("?")
    expect(page.get_by_role("dialog", name="Keyboard shortcuts")).to_be_visible()
    page.keyboard.press("Escape")
    expect(page.get_by_role("dialog", name="Keyboard shortcuts")).to_be_hidden()
    # Shortcuts are ignored while typing in a field.
    page.get_by_label("Title").clear()
    page.get_by_label("Title").press("a")
    assert page.get_by_label("Title").input_value() == "a"


def test_failing_script_raises_page_error_without_breaking_others(open_gallery_page: OpenPage) -> None:
    page = open_gallery_page()
    page.add_init_script("customElements.define('count-down', class extends HTMLElement {})")
    page.reload()
    (error,) = pop_script_errors()
    assert "count-down" in error
    assert page.evaluate("customElements.get('pick-one') !== undefined")


@pytest.mark.parametrize("kind", ["step", "health", "readiness", "verification"])
def test_states_with_different_colours_also_differ_in_shape(kind: str) -> None:
    shapes = {mark.shape for mark in MARKS[kind].values()}
    assert len({(mark.shape, mark.tone) for mark in MARKS[kind].values()}) == len(shapes)


def test_countdown_ticks_without_layout_shift(open_gallery_page: OpenPage) -> None:
    page = open_gallery_page()
    clock = page.locator("count-down")
    initial_text, box_before = clock.inner_text(), clock.bounding_box()
    expect(clock).not_to_have_text(initial_text)
    box_after = clock.bounding_box()
    assert (box_before or {})["width"] == (box_after or {})["width"]


def test_countdown_switches_to_second_deadline_after_first(open_gallery_page: OpenPage) -> None:
    page = open_gallery_page()
    page.evaluate(
        """() => {
          const at = (seconds) => new Date(portal.now().getTime() + seconds * 1000).toISOString();
          const clock = document.querySelector("count-down");
          clock.setAttribute("then", at(3300));
          clock.setAttribute("until", at(-1));
        }"""
    )
    # 3300 seconds (55 minutes) remain.
    expect(page.locator("count-down")).to_have_text(re.compile(r"^5[45]:\d\d$"))


def test_print_view_is_light_and_hides_buttons(open_gallery_page: OpenPage) -> None:
    page = open_gallery_page(color_scheme="dark")
    page.emulate_media(media="print")
    assert page.evaluate("getComputedStyle(document.documentElement).colorScheme") == "light"
    expect(page.locator(".site-header")).to_be_hidden()
    assert page.locator("main button:visible").count() == 0


def test_approval_form_input_survives_rerender_unless_plan_changes(open_gallery_page: OpenPage) -> None:
    page = open_gallery_page()
    page.evaluate(
        """() => {
          const section = document.createElement("section");
          section.innerHTML = '<div id="ballot" data-ballot></div>';
          document.querySelector("main").append(section);
          window.rerender = (loss, plan = "a1") => (document.getElementById("ballot").innerHTML =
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
