"""The shared browser of the tests: Chromium, found or installed when the first test needs it."""

from __future__ import annotations

import atexit
import os
from asyncio import events
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import cache
from typing import Any

import pytest
from playwright.sync_api import Browser, BrowserContext, Error, Page, sync_playwright

from rollback_portal.instance.commands.browser import ensure_chromium
from tests.script_errors import CSP_REPORTER_SCRIPT, record_csp_violation, record_script_error
from tests.tiers import NO_BROWSER_ENV

# A page gives its event stream three seconds to connect and then retries, which htmx logs as an error. On a busy
# machine, an axe run or a cold server takes longer than that.
IGNORE_STREAM_TIMEOUT_SCRIPT = """{
  const logError = console.error;
  console.error = (...values) => {
    const context = values.at(-1);
    const isStreamTimeout = context?.elt?.dataset?.stream && context.detail.error === "timeout";
    if (!isStreamTimeout) logError(...values);
  };
}"""
MAX_CLOSE_ATTEMPTS, CLOSE_TIMEOUT_MS = 30, 2000
_original_close = Page.close


@contextmanager
def shared_browser() -> Iterator[Browser]:
    """Yield the shared browser, and close the contexts that the block opened.

    The browser is reused because starting it takes longer than most tests. Playwright leaves an event loop running in
    this thread, which breaks Django and asyncio, so the loop is hidden outside the block.
    """
    if os.environ.get(NO_BROWSER_ENV):
        pytest.skip("this tier starts no browser; run bin/test --all, and mark this test as `story` to deselect it")
    previous_loop = events._get_running_loop()
    browser, loop = _launch_browser()
    events._set_running_loop(loop)
    existing_contexts = set(browser.contexts)
    try:
        yield browser
    finally:
        for context in set(browser.contexts) - existing_contexts:
            for page in context.pages:
                _flush_events(page)
            context.close()
        events._set_running_loop(previous_loop)


@contextmanager
def hide_event_loop() -> Iterator[None]:
    """Let Django use the test's own database connection inside `shared_browser()`."""
    loop = events._get_running_loop()
    events._set_running_loop(None)
    try:
        yield
    finally:
        events._set_running_loop(loop)


@cache
def _launch_browser() -> tuple[Browser, Any]:
    path = ensure_chromium()
    Page.close = _close_page
    playwright = sync_playwright().start()
    loop = events._get_running_loop()
    arguments = ["--font-render-hinting=none"]  # same text widths as on a screen
    if os.geteuid() == 0:
        arguments.append("--no-sandbox")  # not available to root
    # Pages follow the browser's time zone, so give it the factories' zone instead of the machine's.
    browser = playwright.chromium.launch(executable_path=path, args=arguments, env={**os.environ, "TZ": "UTC"})
    browser.on("context", _monitor_context)

    @atexit.register
    def close_browser() -> None:
        events._set_running_loop(loop)
        browser.close()
        playwright.stop()

    return browser, loop


def _monitor_context(context: BrowserContext) -> None:
    context.on("weberror", record_script_error)
    context.on("console", record_csp_violation)
    context.add_init_script(CSP_REPORTER_SCRIPT)


def _flush_events(page: Page) -> None:
    """Make a round trip to the page, so that the script errors it has raised arrive before it closes."""
    with suppress(Error):  # the page may be navigating to a server that has stopped
        page.locator(":root").wait_for(state="attached", timeout=CLOSE_TIMEOUT_MS)


def _close_page(page: Page) -> None:
    """Replace `Page.close`, which sends one request and waits forever, with a version that repeats the request.

    Chromium drops a close request that races with a navigation: https://issues.chromium.org/issues/536385539
    """
    if not page.is_closed():
        _flush_events(page)
        target = page.context.new_cdp_session(page).send("Target.getTargetInfo")["targetInfo"]
        browser_session = page.context.browser.new_browser_cdp_session()
        for _ in range(MAX_CLOSE_ATTEMPTS):
            with suppress(Error), page.expect_event("close", timeout=CLOSE_TIMEOUT_MS):
                browser_session.send("Target.closeTarget", {"targetId": target["targetId"]})
            if page.is_closed():
                break
        browser_session.detach()
        assert page.is_closed(), f"Chromium did not close {page.url}"
    _original_close(page)  # also closes the context of a page from `Browser.new_page`
