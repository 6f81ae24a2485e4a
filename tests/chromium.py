"""The one real browser of the tests: the Chromium that `bin/test` has found or installed."""

from __future__ import annotations

import atexit
import os
import shutil
from asyncio import events
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from typing import Any

import pytest
from playwright.sync_api import Browser, sync_playwright

from tests.quick import QUICK_ENV


@contextmanager
def chromium() -> Iterator[Browser]:
    """Lend the browser for the block; what was opened in it is closed afterwards, and the browser stays.

    To start it takes longer than most of its tests. Playwright leaves an event loop running in this thread, which
    Django and asyncio would stumble over: it is out of sight where no browser is lent.
    """
    if os.environ.get(QUICK_ENV):
        pytest.skip("--quick starts no browser; mark this test as `story` to deselect it")
    before = events._get_running_loop()
    browser, loop = _started()
    events._set_running_loop(loop)
    opened = set(browser.contexts)
    try:
        yield browser
    finally:
        for context in set(browser.contexts) - opened:
            context.close()
        events._set_running_loop(before)


@cache
def _started() -> tuple[Browser, Any]:
    path = os.environ.get("CHROMIUM") or shutil.which("chromium")  # without one, Playwright knows its own
    playwright = sync_playwright().start()
    loop = events._get_running_loop()
    arguments = ["--font-render-hinting=none"]  # letters are as wide as on a screen
    if os.geteuid() == 0:
        arguments.append("--no-sandbox")  # root has none
    browser = playwright.chromium.launch(executable_path=path, args=arguments)

    @atexit.register
    def end() -> None:
        events._set_running_loop(loop)
        browser.close()
        playwright.stop()

    return browser, loop
