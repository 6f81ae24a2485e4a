"""Uses the application in Chromium. Run as a module with a URL, it is the team's smoke test."""

from __future__ import annotations

import asyncio
import sys
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from playwright.async_api import Browser, Error, Page, async_playwright

from rollback_portal.instance.commands.browser import ensure_chromium
from tests.benchmarks.faulty_releases.spa.server import PASSWORD
from tests.benchmarks.faulty_releases.visitors import PageView, Traffic, Visitors


class BrowserVisitors(Visitors):
    """Visitors who run the scripts. A browser is expensive, so they come only after the warm-up, one at a time."""

    def __init__(self, proxy_port: int, browser: Browser, warm_up_seconds: float) -> None:
        super().__init__(proxy_port)
        self.browser, self.warm_up_seconds = browser, warm_up_seconds

    async def browse(self, traffic: Traffic, seed: str) -> None:
        await asyncio.sleep(self.warm_up_seconds)
        while traffic.visits_per_minute:
            await asyncio.gather(self._record_visit(), asyncio.sleep(60 / traffic.visits_per_minute))

    async def _record_visit(self) -> None:
        started_at = time.time()
        async with await self.browser.new_page() as page:
            try:
                problem = await try_sign_in(page, f"http://127.0.0.1:{self.proxy_port}")
                if not problem and await page.locator("main").evaluate("e => getComputedStyle(e).display") != "grid":
                    problem = "unstyled page"
            except Error as error:
                problem = error.message
        self.page_views.append(PageView("/", started_at, time.time() - started_at, problem))


@asynccontextmanager
async def run_browser() -> AsyncIterator[Browser]:
    async with (
        async_playwright() as playwright,
        await playwright.chromium.launch(executable_path=ensure_chromium()) as browser,
    ):
        yield browser


async def try_sign_in(page: Page, url: str) -> str:
    """Sign in and read the orders. Return what went wrong, or an empty string."""
    await page.goto(url)
    if not await page.get_by_label("Password").count():  # module scripts run before the load event
        return "blank page"
    await page.get_by_label("Password").fill(PASSWORD)
    await page.get_by_role("button", name="Sign in").click()
    status = await page.get_by_role("status").inner_text()
    return "" if status == "2 orders" else status


async def run_smoke_test(url: str) -> str:
    async with run_browser() as browser:
        return await try_sign_in(await browser.new_page(), url)


if __name__ == "__main__":
    sys.exit(asyncio.run(run_smoke_test(sys.argv[1])) or 0)
