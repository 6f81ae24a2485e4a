"""What a page does with its own requests: a form is sent once, and only what a reader has asked for raises an alarm."""

from __future__ import annotations

import re

import pytest
from playwright.sync_api import Page, expect

from tests.visual.conftest import LiveSite

pytestmark = pytest.mark.slow


def deeds(site: LiveSite) -> int:
    return sum("deed" in request for request in site.asked())


def test_a_form_that_is_pressed_again_while_its_answer_is_on_the_way_is_sent_once(page: Page, site: LiveSite) -> None:
    page.goto(site.url)
    site.freeze()
    page.get_by_role("button", name="Send it").dblclick(delay=100, no_wait_after=True)
    site.thaw()
    expect(page.get_by_text("done")).to_be_visible()
    assert deeds(site) == 1


def test_whoever_comes_back_to_the_page_can_send_the_form_again(page: Page, site: LiveSite) -> None:
    page.goto(site.url)
    for count in (1, 2):
        page.get_by_role("button", name="Send it").click()
        expect(page.get_by_text("done")).to_be_visible()
        assert deeds(site) == count
        page.go_back()


def test_a_request_without_an_answer_says_what_it_means_until_the_portal_answers(page: Page, site: LiveSite) -> None:
    page.goto(site.url)
    alarm = page.locator("[data-request-banner]")
    with page.expect_event("requestfailed", lambda request: request.url.endswith("/reading/")):
        page.route(re.compile("/(reading|deed)/$"), lambda route: route.abort())
    expect(alarm).to_be_hidden()  # the page reads by itself: nobody has asked

    page.get_by_role("button", name="Look now").click()
    expect(alarm).to_contain_text("Nothing was changed. Try again.")
    page.unroute_all()
    expect(alarm).to_be_hidden()

    page.route("**/deed/", lambda route: route.abort())
    page.get_by_role("button", name="Tick it").click()
    expect(alarm).to_contain_text("We do not know whether it was done.")
    with page.expect_response("**/reading/"):
        page.get_by_role("button", name="Look now").click()
    expect(alarm).to_contain_text("We do not know whether it was done.")
    alarm.get_by_role("link", name="Reload").click()
    expect(alarm).to_be_hidden()
