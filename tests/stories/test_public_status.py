"""Story 10: anonymous visitors read the status page, subscribe by email and see the embedded notice."""

from __future__ import annotations

import re
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler
from typing import Any

from playwright.sync_api import Page, expect

from tests.stories.actions import declare
from tests.stories.cast import DESKTOP, PHONE, DemoUsers, fits_viewport_width, list_accessibility_issues
from tests.stories.demo import Demo
from tests.support.servers import LocalThreadingHTTPServer
from tests.support.waiting import wait_until

STATUS_PATH = "/status/motion-mavericks/"
SUBSCRIBER_EMAIL = "ada@agency.example"
HOST_PAGE_HTML = (
    '<!doctype html><title>Shop</title><script async src="{}/static/embed/status-notice.js" {}></script><h1>Shop</h1>'
)


def list_emails(demo: Demo) -> list[dict[str, Any]]:
    """Return the emails sent to the subscriber."""
    emails = demo.outside.state("resend")["mails"].values()
    return [email["sent"] for email in emails if email["sent"]["to"] == [SUBSCRIBER_EMAIL]]


def assert_accessible(page: Page) -> None:
    """Assert that the page is accessible in light and dark mode and fits a phone's width."""
    for scheme in ("light", "dark"):
        page.emulate_media(color_scheme=scheme)  # type: ignore[arg-type]
        assert list_accessibility_issues(page) == [], page.url
    page.set_viewport_size(PHONE["viewport"])
    assert fits_viewport_width(page), page.url
    page.set_viewport_size(DESKTOP["viewport"])


def test_visitor_subscribes_receives_update_and_unsubscribes(cast: DemoUsers, demo: Demo) -> None:
    commander = cast.open("incident-commander")
    declare(commander, "Shared folders are empty")
    initial_count = len(list_emails(demo))
    # Subscribe and confirm.
    page = cast.open_anonymous(STATUS_PATH)
    page.get_by_role("link", name="Get updates").click()
    page.get_by_label("Email address").fill(SUBSCRIBER_EMAIL)
    page.get_by_role("button", name="Subscribe").click()
    expect(page.get_by_role("heading", level=1)).to_have_text("Check your email")
    confirmation_email = wait_until(
        lambda: list_emails(demo)[initial_count:], description="the confirmation email", timeout=30, interval=0.1
    )[0]
    page.goto(re.search(r"http://\S+", confirmation_email["text"])[0])  # type: ignore[index]
    assert_accessible(page)
    page.get_by_role("button", name="Confirm subscription").click()
    expect(page.get_by_text("Subscription saved.")).to_be_visible()
    # A public update is emailed to the subscriber.
    commander.get_by_role("link", name="Post update").first.click()
    commander.locator("#update").get_by_role("checkbox", name="Public").check()
    commander.get_by_label("Message").fill("Some folders fail to load.")
    commander.get_by_role("button", name="Post update").click()
    update_email = wait_until(
        lambda: list_emails(demo)[initial_count + 1 :], description="the update email", timeout=30, interval=0.1
    )[0]
    assert "Some folders fail to load." in update_email["text"]
    assert "Some folders fail to load." in update_email["html"]
    # Unsubscribe through the link in that email.
    page.goto(re.search(r"<(.+)>", update_email["headers"]["List-Unsubscribe"])[1])  # type: ignore[index]
    page.get_by_role("button", name="Unsubscribe").click()
    expect(page.get_by_role("heading", level=1)).to_have_text("You have been unsubscribed")


@contextmanager
def application(html: str, csp: str) -> Iterator[str]:
    """Serve a page as a customer's application would, and yield its URL."""

    class Application(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(200)
            self.send_header("Content-Type", "text/html")
            self.send_header("Content-Security-Policy", csp)
            self.end_headers()
            self.wfile.write(html.encode())

        def log_message(self, *_: Any) -> None:
            """Suppress request logging."""

    with LocalThreadingHTTPServer(("localhost", 0), Application) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://localhost:{server.server_port}/"
        server.shutdown()


def test_embedded_notice_is_shown_and_never_blocks_host_page(cast: DemoUsers, demo: Demo) -> None:
    page = cast.open_anonymous(STATUS_PATH)
    assert_accessible(page)
    # The host page renders whether or not the portal is reachable.
    for portal_url, notice_count in ((demo.url, 1), ("http://localhost:1", 0)):
        csp = f"default-src 'none'; script-src {portal_url}; connect-src {portal_url}"
        with application(HOST_PAGE_HTML.format(portal_url, 'data-status="motion-mavericks"'), csp) as url:
            page.goto(url)
            expect(page.get_by_role("heading", name="Shop")).to_be_visible()
            expect(page.get_by_text("Ongoing incident:")).to_have_count(notice_count)
    cast.forget("localhost:1", "ERR_", "favicon")
