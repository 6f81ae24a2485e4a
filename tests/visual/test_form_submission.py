"""Forms are submitted only once, and only failed user-initiated requests show an error banner."""

from __future__ import annotations

import re

import pytest
from playwright.sync_api import Page, expect

from tests.visual.conftest import LiveSite

pytestmark = pytest.mark.slow


def count_submissions(site: LiveSite) -> int:
    return sum("submitted" in request for request in site.get_requests())


def test_double_click_submits_form_once(page: Page, site: LiveSite) -> None:
    page.goto(site.url)
    site.freeze()
    page.get_by_role("button", name="Submit form").dblclick(delay=100, no_wait_after=True)
    site.thaw()
    expect(page.get_by_text("done")).to_be_visible()
    assert count_submissions(site) == 1


def test_form_can_be_resubmitted_after_back_navigation(page: Page, site: LiveSite) -> None:
    page.goto(site.url)
    for count in (1, 2):
        page.get_by_role("button", name="Submit form").click()
        expect(page.get_by_text("done")).to_be_visible()
        assert count_submissions(site) == count
        page.go_back()


def test_failed_request_banner_distinguishes_reads_from_writes(page: Page, site: LiveSite) -> None:
    page.goto(site.url)
    banner = page.locator("[data-request-banner]")
    with page.expect_event("requestfailed", lambda request: request.url.endswith("/reading/")):
        page.route(re.compile("/(reading|submit)/$"), lambda route: route.abort())
    expect(banner).to_be_hidden()  # background polling shows no banner

    # A failed read changed nothing, and its banner clears once requests succeed again.
    page.get_by_role("button", name="Refresh").click()
    expect(banner).to_contain_text("Request failed. Try again.")
    page.unroute_all()
    expect(banner).to_be_hidden()

    # A failed write has an unknown outcome, so its banner stays until the page is reloaded.
    page.route("**/submit/", lambda route: route.abort())
    page.get_by_role("button", name="Save").click()
    expect(banner).to_contain_text("Your change may or may not have been saved.")
    with page.expect_response("**/reading/"):
        page.get_by_role("button", name="Refresh").click()
    expect(banner).to_contain_text("Your change may or may not have been saved.")
    banner.get_by_role("link", name="Reload").click()
    expect(banner).to_be_hidden()
