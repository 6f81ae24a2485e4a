"""The people of the stories: each signs in once and opens pages on a desk or on a phone; every complaint is kept."""

from __future__ import annotations

import re
import time
from dataclasses import dataclass, field
from typing import Any

import httpx
from axe_playwright_python.base import AXE_SCRIPT
from playwright.sync_api import Browser, BrowserContext, ConsoleMessage, Page, Response, expect

DESK: dict[str, Any] = {"viewport": {"width": 1440, "height": 900}}
PHONE: dict[str, Any] = {
    "viewport": {"width": 360, "height": 640},
    "has_touch": True,
    "is_mobile": True,
}
# To describe all that is well takes longer than to look for what is not; and no page plays anything, which is all that
# axe would read every style sheet again for.
FINDINGS = {"resultTypes": ["violations"], "preload": False}
RULES = {
    "runOnly": {"type": "tag", "values": ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa", "best-practice"]},
    **FINDINGS,
}
# What belongs to the parts is looked at in the gallery alone: to measure the sizes takes axe half of its time.
OF_PARTS = ("color-contrast", "link-in-text-block", "target-size")
SHAPE = {**RULES, "rules": {name: {"enabled": False} for name in OF_PARTS}}
SIZES = {"runOnly": {"type": "rule", "values": ["target-size"]}, **FINDINGS}
COLOURS = {"runOnly": {"type": "rule", "values": ["color-contrast"]}, **FINDINGS}  # the dark changes nothing else
TEAM = "motion-mavericks"
PATIENCE = 60_000  # milliseconds: the machine may be busy with other tests
FRESH_SECONDS = 120  # whoever signed in longer ago signs in anew: a vote needs a sign-in of the last five minutes
REFUSALS = {403, 409, 422}  # pages that say why, and belong to the stories


# Whatever the policy of a page stops is told by the page itself, also where the browser writes nothing.
BROKEN_POLICY = "Content Security Policy"
TELL_VIOLATIONS = f"""addEventListener("securitypolicyviolation", (event) =>
  console.error(`{BROKEN_POLICY}: ${{event.violatedDirective}} stopped ${{event.blockedURI}} ${{event.sample}}`));"""


@dataclass
class Cast:
    """Everybody of the demo. `complaints` is what any page said in its console; refusals that were meant are not."""

    browser: Browser
    url: str
    password: str
    complaints: list[str] = field(default_factory=list)
    sessions: dict[str, tuple[float, Any]] = field(default_factory=dict)  # person → signed in when, and their cookies
    contexts: dict[str, BrowserContext] = field(default_factory=dict)  # a browser of each person and kind: it is kept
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
        """Return a page of somebody who is signed in; `role` is the beginning of their address."""
        who = f"{role}@{team}.example"
        if who not in self.sessions or time.monotonic() - self.sessions[who][0] > FRESH_SECONDS:
            self.sessions[who] = (time.monotonic(), self._signed_in(who))
        context = self._context(
            who,
            java_script_enabled=scripts,
            color_scheme="dark" if dark else "light",
            **(PHONE if phone else DESK),
        )
        context.add_cookies(self.sessions[who][1])
        page = self._watched(context, who)
        page.goto(self.url + path)
        return page

    def stranger(self, path: str = "/", **more: Any) -> Page:
        """Return a page of somebody who is not signed in."""
        page = self._watched(self._context("somebody", **{**DESK, **more}), "somebody")
        page.goto(self.url + path)
        return page

    def token(self, role: str, *, team: str = TEAM) -> str:
        """Let somebody create a token for programs on their profile page, and return it."""
        with self.open(role, "/profile/", team=team) as page:
            page.get_by_label("What it is for").fill("stories")
            for box in page.get_by_role("checkbox").all():
                box.check()
            page.get_by_role("button", name="Create the token").click()
            return page.locator("[data-token]").inner_text().strip()

    def forget(self, *patterns: str) -> None:
        """Forgive complaints that belong to the story, such as a server that was killed; never a broken policy."""
        self.complaints[:] = [
            one for one in self.complaints if BROKEN_POLICY in one or not any(re.search(each, one) for each in patterns)
        ]

    def close(self) -> None:
        """Close every page."""
        for page in self.pages:
            page.close()
        self.pages.clear()

    def _signed_in(self, who: str) -> Any:
        """Sign in by the form, without a browser: test_setting_up does it in one."""
        with httpx.Client(base_url=self.url, timeout=PATIENCE / 1000, verify=False) as client:
            form = client.get("/accounts/login/").text
            token = re.search(r'name="csrfmiddlewaretoken" value="(\w+)"', form)[1]  # type: ignore[index]
            answer = client.post(
                "/accounts/login/", data={"csrfmiddlewaretoken": token, "login": who, "password": self.password}
            )
            assert answer.status_code == 302, answer.text
            return [{"name": one.name, "value": one.value, "url": self.url} for one in client.cookies.jar]

    def _context(self, who: str, **how: Any) -> BrowserContext:
        key = f"{who} {how}"
        if key not in self.contexts:
            context = self.contexts[key] = self.browser.new_context(
                timezone_id="Australia/Melbourne", locale="en-AU", reduced_motion="reduce", **how
            )
            context.set_default_timeout(PATIENCE)
            context.add_init_script(TELL_VIOLATIONS)
        return self.contexts[key]

    def _watched(self, context: BrowserContext, who: str) -> Page:
        page = context.new_page()
        self.pages.append(page)
        page.on("pageerror", lambda error: self.complaints.append(f"{who}: {error}"))
        page.on("console", lambda said: self._heard(who, said))
        page.on("response", lambda answer: self._answered(who, answer))
        return page

    def _heard(self, who: str, said: ConsoleMessage) -> None:
        if said.type in {"error", "warning"} and "the server responded with a status" not in said.text:
            self.complaints.append(f"{who}: {said.text}")

    def _answered(self, who: str, answer: Response) -> None:
        if answer.status >= 400 and answer.status not in REFUSALS:
            self.complaints.append(f"{who}: {answer.status} {answer.url}")


def sign_in(page: Page, email: str, password: str) -> None:
    """Fill in the sign-in form and wait for what follows."""
    page.get_by_label("Email").fill(email)
    page.get_by_label("Password").fill(password)
    page.get_by_role("button", name="Sign in").click()
    expect(page.get_by_label("Password")).to_have_count(0)


def visible(page: Page, role: Any, name: str) -> Any:
    """Return the button or link that can be seen: some stand in the card on desks and in the bar on phones."""
    return page.get_by_role(role, name=re.compile(name)).locator("visible=true").first


def stays_put(page: Page) -> str:
    """Mark the document, which any navigation undoes. Returns a script that says whether the mark is still there."""
    page.evaluate("window.neverLeft = true")
    return "window.neverLeft === true"


def fits_the_width(page: Page) -> bool:
    """Say whether nothing sticks out to the right."""
    return bool(page.evaluate("document.documentElement.scrollWidth <= window.innerWidth"))


def barriers(page: Page, rules: dict[str, Any] = RULES) -> list[str]:
    """Return what axe finds wrong with a page, one line for each finding."""
    return [f"{one['id']}: {[node['target'] for node in one['nodes']]}" for one in violations(page, rules)]


def bring_axe(page: Page) -> None:
    """Have axe in every document that this page will show: it is large, and is sent and compiled once."""
    page.add_init_script(AXE_SCRIPT)


def violations(page: Page, rules: dict[str, Any]) -> list[dict[str, Any]]:
    """Let axe look at a page, and return what it finds wrong. All that is well is much more, and stays there."""
    if not page.evaluate("'axe' in window"):
        page.evaluate(AXE_SCRIPT)
    found: list[dict[str, Any]] = page.evaluate("rules => axe.run(rules).then(all => all.violations)", rules)
    return found
