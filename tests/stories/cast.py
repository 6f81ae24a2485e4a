"""Browser sessions for the demo users, on desktop or phone, with all page errors collected."""

from __future__ import annotations

import re
import time
from dataclasses import dataclass, field
from typing import Any

import httpx
from axe_playwright_python.base import AXE_SCRIPT
from playwright.sync_api import Browser, BrowserContext, ConsoleMessage, Page, Response, expect

from tests.chromium import IGNORE_STREAM_TIMEOUT_SCRIPT

DESKTOP: dict[str, Any] = {"viewport": {"width": 1440, "height": 900}}
PHONE: dict[str, Any] = {
    "viewport": {"width": 360, "height": 640},
    "has_touch": True,
    "is_mobile": True,
}
# Reporting passes is slower than finding violations. Preloading refetches every style sheet and is only needed for
# media, which no page has.
AXE_OPTIONS = {"resultTypes": ["violations"], "preload": False}
AXE_ALL_RULES = {
    "runOnly": {"type": "tag", "values": ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa", "best-practice"]},
    **AXE_OPTIONS,
}
# Component-level rules run only on the gallery: measuring target sizes takes half of axe's time.
COMPONENT_RULE_IDS = ("color-contrast", "link-in-text-block", "target-size")
AXE_STRUCTURE_RULES = {**AXE_ALL_RULES, "rules": {name: {"enabled": False} for name in COMPONENT_RULE_IDS}}
AXE_SIZE_RULES = {"runOnly": {"type": "rule", "values": ["target-size"]}, **AXE_OPTIONS}
AXE_CONTRAST_RULES = {"runOnly": {"type": "rule", "values": ["color-contrast"]}, **AXE_OPTIONS}  # for dark mode
TEAM = "motion-mavericks"
TIMEOUT_MS = 60_000  # the machine may be busy with other tests
MAX_SESSION_AGE_SECONDS = 120  # voting needs a sign-in within the last five minutes
EXPECTED_ERROR_STATUSES = {403, 409, 422}  # error pages that stories expect


@dataclass
class DemoUsers:
    """Opens pages as demo users. `page_errors` collects console errors and unexpected HTTP errors."""

    browser: Browser
    url: str
    password: str
    page_errors: list[str] = field(default_factory=list)
    sessions: dict[str, tuple[float, Any]] = field(default_factory=dict)  # email → (sign-in time, cookies)
    contexts: dict[str, BrowserContext] = field(default_factory=dict)  # cached per user and device
    pages: list[Page] = field(default_factory=list)

    def open(
        self,
        role: str,
        path: str = "/",
        *,
        team: str = TEAM,
        phone: bool = False,
        scripts: bool = True,
        dark: bool = False,
    ) -> Page:
        """Return a page for a signed-in user; `role` is the local part of their email."""
        email = f"{role}@{team}.example"
        if email not in self.sessions or time.monotonic() - self.sessions[email][0] > MAX_SESSION_AGE_SECONDS:
            self.sessions[email] = (time.monotonic(), self._fetch_session_cookies(email))
        context = self._get_context(
            email,
            java_script_enabled=scripts,
            color_scheme="dark" if dark else "light",
            **(PHONE if phone else DESKTOP),
        )
        context.add_cookies(self.sessions[email][1])
        page = self._open_monitored_page(context, email)
        page.goto(self.url + path)
        return page

    def open_anonymous(self, path: str = "/", **context_options: Any) -> Page:
        """Return a page for an anonymous visitor."""
        page = self._open_monitored_page(self._get_context("anonymous", **{**DESKTOP, **context_options}), "anonymous")
        page.goto(self.url + path)
        return page

    def token(self, role: str, *, team: str = TEAM) -> str:
        """Create an API token on the user's profile page and return it."""
        with self.open(role, "/profile/", team=team) as page:
            page.get_by_role("button", name="Create token").click()
            page.get_by_label("Token name").fill("stories")
            for checkbox in page.get_by_role("dialog").get_by_role("checkbox").all():
                checkbox.check()
            page.get_by_role("dialog").get_by_role("button", name="Create token").click()
            return page.locator("[data-token]").inner_text().strip()

    def forget(self, *patterns: str) -> None:
        """Discard expected page errors, such as those from a killed server."""
        self.page_errors[:] = [
            error for error in self.page_errors if not any(re.search(pattern, error) for pattern in patterns)
        ]

    def close(self) -> None:
        """Close every page."""
        for page in self.pages:
            page.close()
        self.pages.clear()

    def _fetch_session_cookies(self, email: str) -> Any:
        """Sign in over HTTP without a browser; test_setting_up covers sign-in with one."""
        with httpx.Client(base_url=self.url, timeout=TIMEOUT_MS / 1000, verify=False) as client:
            login_html = client.get("/accounts/login/").text
            csrf_token = re.search(r'name="csrfmiddlewaretoken" value="(\w+)"', login_html)[1]  # type: ignore[index]
            response = client.post(
                "/accounts/login/", data={"csrfmiddlewaretoken": csrf_token, "login": email, "password": self.password}
            )
            assert response.status_code == 302, response.text
            return [{"name": cookie.name, "value": cookie.value, "url": self.url} for cookie in client.cookies.jar]

    def _get_context(self, email: str, **options: Any) -> BrowserContext:
        key = f"{email} {options}"
        if key not in self.contexts:
            context = self.contexts[key] = self.browser.new_context(
                timezone_id="Australia/Melbourne", locale="en-AU", reduced_motion="reduce", **options
            )
            context.set_default_timeout(TIMEOUT_MS)
        return self.contexts[key]

    def _open_monitored_page(self, context: BrowserContext, email: str) -> Page:
        page = context.new_page()
        self.pages.append(page)
        page.add_init_script(IGNORE_STREAM_TIMEOUT_SCRIPT)
        page.on("console", lambda message: self._on_console(email, message))
        page.on("response", lambda response: self._on_response(email, response))
        return page

    def _on_console(self, email: str, message: ConsoleMessage) -> None:
        if message.type in {"error", "warning"} and "the server responded with a status" not in message.text:
            self.page_errors.append(f"{email}: {message.text}")

    def _on_response(self, email: str, response: Response) -> None:
        if response.status >= 400 and response.status not in EXPECTED_ERROR_STATUSES:
            self.page_errors.append(f"{email}: {response.status} {response.url}")


def sign_in(page: Page, email: str, password: str) -> None:
    """Submit the sign-in form and wait for the next page."""
    page.get_by_label("Email").fill(email)
    page.get_by_label("Password").fill(password)
    page.get_by_role("button", name="Sign in").click()
    expect(page.get_by_label("Password")).to_have_count(0)


def find_visible(page: Page, role: Any, name: str) -> Any:
    """Return the visible button or link; some are in the card on desktop and in the action bar on phones."""
    return page.get_by_role(role, name=re.compile(name)).locator("visible=true").first


def mark_document(page: Page) -> str:
    """Set a marker that any navigation clears; return a JS expression that tests for it."""
    page.evaluate("window.neverLeft = true")
    return "window.neverLeft === true"


def fits_viewport_width(page: Page) -> bool:
    """Return whether the page has no horizontal overflow."""
    return bool(page.evaluate("document.documentElement.scrollWidth <= window.innerWidth"))


def list_accessibility_issues(page: Page, rules: dict[str, Any] = AXE_ALL_RULES) -> list[str]:
    """Return one line for each axe violation on the page."""
    return [
        f"{violation['id']}: {[node['target'] for node in violation['nodes']]}" for violation in run_axe(page, rules)
    ]


def preload_axe(page: Page) -> None:
    """Inject axe into every document that the page loads, so the large script is sent and compiled once."""
    page.add_init_script(AXE_SCRIPT)


def run_axe(page: Page, rules: dict[str, Any]) -> list[dict[str, Any]]:
    """Run axe and return only the violations; the much larger list of passes stays in the browser."""
    if not page.evaluate("'axe' in window"):
        page.evaluate(AXE_SCRIPT)
    axe_violations: list[dict[str, Any]] = page.evaluate("rules => axe.run(rules).then(all => all.violations)", rules)
    return axe_violations
