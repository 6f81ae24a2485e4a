"""Paging from the declaration form and the incident in Chromium."""

import pytest
from playwright.sync_api import expect

from apps.paging import lifecycle
from apps.paging.models import Page
from tests.playbooks.support.in_browser import base_url, browser, open_signed_in_page
from tests.stories.cast import list_accessibility_issues

__all__ = ["base_url", "browser"]

pytestmark = [pytest.mark.story, pytest.mark.django_db(transaction=True)]


def test_responder_pages_and_sees_the_answer(browser, base_url, team):
    page = open_signed_in_page(browser, base_url, team.admin)
    page.goto("/incidents/new/")
    page.get_by_label("Title").fill("Checkout fails")
    page.get_by_label("Page Pat Primary").uncheck()
    expect(page.locator("#paging-option")).to_contain_text("No one will be paged")
    page.get_by_label("Page Pat Primary").check()
    page.locator("#id_severity").select_option("P3")
    expect(page.get_by_label("Page Pat Primary")).not_to_be_checked()
    page.locator("#id_severity").select_option("P0")
    expect(page.get_by_label("Page Pat Primary")).to_be_checked()
    page.get_by_role("button", name="Declare incident").click()

    page.locator("#responders").get_by_role("link", name="Page someone").click()
    dialog = page.get_by_role("dialog")
    dialog.get_by_label("Recipient").select_option(label="Pat Manager")
    dialog.get_by_label("Message").fill("The migration is stuck")
    dialog.get_by_role("button", name="Send page").click()
    expect(page.locator("#pages li")).to_contain_text(["Waiting", "Waiting"])
    lifecycle.acknowledge(Page.objects.get(target_person=team.manager), by=team.manager)
    expect(page.locator("#pages")).to_contain_text("By Pat Manager")
    assert list_accessibility_issues(page) == []
