"""Forms are submitted only once, and only failed user-initiated requests show an error banner."""

from __future__ import annotations

import re

import pytest
from playwright.sync_api import Page, expect

from tests.visual.conftest import LiveSite

pytestmark = pytest.mark.slow


def count_submissions(site: LiveSite) -> int:
    return sum("deed" in request for request in site.get_requests())


def test_double_click_submits_form_once(page: Page, site: LiveSite) -> None:
    page.goto(site.url)
    site.freeze()
    page.get_by_role("button", name="Send it").dblclick(delay=100, no_wait_after=True)
    site.thaw()
    expect(page.get_by_text("done")).to_be_visible()
    assert count_submissions(site) == 1


def test_form_can_be_resubmitted_after_back_navigation(page: Page, site: LiveSite) -> None:
    page.goto(site.url)
    for count in (1, 2):
        page.get_by_role("button", name="Send it").click()
        expect(page.get_by_text("done")).to_be_visible()
        assert count_submissions(site) == count
        page.go_back()


def test_failed_request_banner_distinguishes_reads_from_writes(page: Page, site: LiveSite) -> None:
    page.goto(site.url)
    banner = page.locator("[data-request-banner]")
    with page.expect_event("requestfailed", lambda request: request.url.endswith("/reading/")):
        page.route(re.compile("/(reading|deed)/$"), lambda route: route.abort())
    expect(banner).to_be_hidden()  # background polling shows no banner

    page.get_by_role("button", name="Look now").click()
    expect(banner).to_contain_text("Nothing was changed. Try again.")
    page.unroute_all()
    expect(banner).to_be_hidden()

    page.route("**/deed/", lambda route: route.abort())
    page.get_by_role("button", name="Tick it").click()
    expect(banner).to_contain_text("We do not know whether it was done.")
    with page.expect_response("**/reading/"):
        page.get_by_role("button", name="Look now").click()
    expect(banner).to_contain_text("We do not know whether it was done.")
    banner.get_by_role("link", name="Reload").click()
    expect(banner).to_be_hidden()
