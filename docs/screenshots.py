"""Captures the screenshots in docs/images from a fresh demo.

Run `bin/demo --fresh --port 8300`, then `.venv/bin/python docs/screenshots.py --port 8300`. The script signs in as the
demo users and completes one rollback, so each run needs a fresh demo.
"""

from __future__ import annotations

import argparse
import os
import re
import shutil
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import httpx
from playwright.sync_api import Browser, Locator, Page, expect, sync_playwright

ROOT = Path(__file__).resolve().parents[1]
IMAGES_DIR = ROOT / "docs" / "images"
DEMO_DOMAIN = "motion-mavericks.example"
DESKTOP_VIEWPORT, PHONE_VIEWPORT = {"width": 1440, "height": 900}, {"width": 390, "height": 844}
INCIDENT_TITLE = "Share links fail for agencies"
MAX_IMAGE_BYTES = 250_000
MAX_WAIT_SECONDS = 180
CHROMIUM = os.environ.get("CHROMIUM") or shutil.which("chromium") or shutil.which("chromium-headless-shell")


class Demo:
    """A running demo in which browser sessions can be opened for its users."""

    def __init__(self, browser: Browser, url: str, password: str) -> None:
        self.browser, self.url, self.password = browser, url, password

    def sign_in_as(self, role: str, *, phone: bool = False) -> Page:
        """Return a new page signed in as the demo user with `role`."""
        context = self.browser.new_context(
            viewport=PHONE_VIEWPORT if phone else DESKTOP_VIEWPORT,
            device_scale_factor=2 if phone else 1,
            is_mobile=phone,
            has_touch=phone,
            timezone_id="Australia/Melbourne",
            reduced_motion="reduce",
        )
        page = context.new_page()
        page.goto(f"{self.url}/accounts/login/")
        page.get_by_label("Email").fill(f"{role}@{DEMO_DOMAIN}")
        page.get_by_label("Password").fill(self.password)
        page.get_by_role("button", name="Sign in").click()
        page.wait_for_url(lambda url: "/accounts/login" not in url)
        page.goto(f"{self.url}/")
        return page


def wait_until_live(page: Page) -> None:
    """Wait until fonts have loaded and the stream is connected."""
    page.evaluate("document.fonts.ready")
    if page.locator("[data-stream]").count():
        page.locator('[data-live="live"]').first.wait_for(state="attached", timeout=15_000)


def take_screenshot(page: Page, name: str) -> None:
    wait_until_live(page)
    path = IMAGES_DIR / f"{name}.png"
    page.screenshot(path=path)
    size = path.stat().st_size
    print(f"{path.relative_to(ROOT)} {size:,} bytes")
    if size > MAX_IMAGE_BYTES:
        sys.exit(f"{path.name} has more than {MAX_IMAGE_BYTES:,} bytes: show less of the page.")


def wait_for_production_row(page: Page) -> Locator:
    """Return the overview's row for the failing environment, once it is ready to roll back."""
    portal_link = page.locator('a[href="/services/portal/"]')
    production_row = page.locator(".environments tbody tr", has=portal_link, has_text="production")
    production_row.get_by_text("Ready", exact=True).wait_for(timeout=120_000)
    return production_row


def propose_rollback(production_row: Locator) -> str:
    """Request approval for the default plan, and return the rollback's URL."""
    page = production_row.page
    production_row.locator("[data-roll-back]").click()
    page.get_by_role("button", name=re.compile("^Request approval")).click()
    page.wait_for_url(re.compile(r"/rollbacks/[0-9a-f-]{36}/"))
    return page.url


def approve(page: Page) -> None:
    """Accept each data loss, type the service name if required, and approve."""
    for checkbox in page.get_by_role("checkbox", name="I accept").all():
        checkbox.check()
    if (confirm_input := page.get_by_label(re.compile("^Type the service name"))).count():
        confirm_input.fill("Client app")
    page.locator("[data-approve]:visible").click()
    page.wait_for_load_state()


def wait_for_state(page: Page, *states: str) -> None:
    """Wait until the rollback is in one of `states`."""
    selector = ", ".join(f'[data-rollback-state="{state}"]' for state in states)
    page.locator(selector).first.wait_for(state="attached", timeout=MAX_WAIT_SECONDS * 1000)


def wait_for_recovery(page: Page) -> None:
    """Wait until the run's result has its figures, which can be a minute after its last step."""
    page.locator("[data-result] [data-figures]").wait_for(timeout=MAX_WAIT_SECONDS * 1000)


def arm_fault(page: Page) -> None:
    """Make the hosting provider reject changes, and return to the overview."""
    overview_url = page.url
    page.goto(f"{overview_url}demo/controls/")
    page.get_by_label("Vercel rejects the token with 401").check()
    page.get_by_role("button", name="Arm fault").click()
    page.get_by_role("button", name="Clear fault").wait_for()
    page.goto(overview_url)


def get_retry_button(page: Page) -> Locator:
    return page.get_by_role("button", name=re.compile("^Retry")).locator("visible=true").first


def clear_fault_and_retry(demo: Demo, page: Page, rollback_url: str) -> None:
    page.goto(f"{demo.url}/demo/controls/")
    page.get_by_role("button", name="Clear fault").click()
    page.get_by_text("No fault is armed.").wait_for()
    page.goto(rollback_url)
    get_retry_button(page).click()


def capture_pages(demo: Demo, page: Page) -> None:
    """Take the screenshots that need no rollback, and return to the overview."""
    paths = {
        "declare": "/incidents/new/",
        "freeze": "/freezes/new/",
        "status-page": "/status/motion-mavericks/",
        "service": "/services/uploads/",
    }
    for name, path in paths.items():
        page.goto(demo.url + path)
        take_screenshot(page, name)
    page.goto(f"{demo.url}/")
    page.locator(".environments").get_by_role("link", name="Not ready").first.click()
    page.wait_for_url(re.compile("/services/"))
    take_screenshot(page, "readiness")
    page.goto(f"{demo.url}/")


def capture_walkthrough(demo: Demo) -> None:
    """Complete one rollback, which stops once, and take a screenshot of each role's view."""
    commander = demo.sign_in_as("incident-commander")
    production_row = wait_for_production_row(commander)
    expect(commander.get_by_text("Not checked yet")).to_have_count(0, timeout=MAX_WAIT_SECONDS * 1000)
    take_screenshot(commander, "now")
    capture_pages(demo, commander)
    arm_fault(commander)
    rollback_url = propose_rollback(production_row)
    founder, lead = demo.sign_in_as("founder", phone=True), demo.sign_in_as("client-success-lead")
    founder.goto(rollback_url)
    founder.locator("[data-approve]").wait_for()
    take_screenshot(founder, "approval-phone")
    lead.locator(".incident-row", has_text=INCIDENT_TITLE).click()
    lead.locator("[data-approve]").wait_for()
    take_screenshot(lead, "approval")
    approve(lead)
    approve(founder)
    wait_for_state(commander, "needs_operator")
    # The options and the demo's bar load after the state.
    get_retry_button(commander).wait_for()
    commander.get_by_role("button", name="Switch to").wait_for(state="detached")
    take_screenshot(commander, "stopped")
    clear_fault_and_retry(demo, commander, rollback_url)
    commander.locator('[data-step="2"][data-state="verifying"]').wait_for(state="attached", timeout=120_000)
    take_screenshot(commander, "running")
    wait_for_state(commander, "succeeded", "failed", "needs_operator")
    commander.goto(f"{demo.url}/rollbacks/")
    commander.goto(rollback_url)
    wait_for_recovery(commander)
    take_screenshot(commander, "done")
    stakeholder = demo.sign_in_as("stakeholder")
    stakeholder.get_by_role("link", name=INCIDENT_TITLE).click()
    stakeholder.get_by_role("heading", name=INCIDENT_TITLE, level=1).wait_for()
    take_screenshot(stakeholder, "status")
    partner = demo.sign_in_as("reliability-partner")
    partner.goto(f"{demo.url}/playbooks/portal-release-rollback/")
    take_screenshot(partner, "playbook")
    partner.goto(f"{demo.url}/rollbacks/dry-runs/portal-release-rollback/")  # the editor shows its result
    partner.goto(f"{demo.url}/playbooks/portal-release-rollback/draft/steps/2/")
    take_screenshot(partner, "editor")


def wait_until_ready(url: str) -> None:
    """Wait for /readyz, because a new demo prints its URL before all of its organisations exist."""
    deadline = time.monotonic() + MAX_WAIT_SECONDS
    while (response := httpx.get(f"{url}/readyz", timeout=30, trust_env=False)).is_error:
        if time.monotonic() > deadline:
            sys.exit(f"The demo is not ready: {response.text}")
        time.sleep(1)


@contextmanager
def open_demo(description: str) -> Iterator[Demo]:
    """Parse the command line, and start a browser for the demo that it names."""
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("--port", type=int, default=8000)
    parser.add_argument("--data-dir", type=Path, default=ROOT / ".data-demo")
    options = parser.parse_args()
    url = f"http://localhost:{options.port}"
    wait_until_ready(url)
    password = (options.data_dir / "demo-password").read_text().strip()
    IMAGES_DIR.mkdir(exist_ok=True)
    with sync_playwright() as playwright:
        arguments = ["--no-sandbox"] if os.geteuid() == 0 else []
        browser = playwright.chromium.launch(executable_path=CHROMIUM, args=[*arguments, "--font-render-hinting=none"])
        yield Demo(browser, url, password)
        browser.close()


def main() -> None:
    with open_demo("Take the pictures of docs/images from a fresh demo.") as demo:
        capture_walkthrough(demo)


if __name__ == "__main__":
    main()
