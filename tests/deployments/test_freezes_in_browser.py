"""Schedules, lifts and cancels a recurring freeze at phone size."""

import pytest

from tests.accounts.browser import localhost_site, open_page, sign_in_with_password
from tests.stories.cast import PHONE, fits_viewport_width

pytestmark = [pytest.mark.story, pytest.mark.django_db(transaction=True)]


def submit_weekly_freeze(page, start, end):
    page.get_by_role("link", name="New freeze").click()
    page.check("[name=stops][value=deployments]")
    page.fill("#id_reason", "No weekend releases")
    page.click("#new-freeze summary")
    page.fill("#id_starts_at", start)
    page.fill("#id_ends_at", end)
    page.select_option("#id_time_zone", "Europe/Berlin")
    page.select_option("#id_repeat", "weekly")
    with page.expect_navigation():
        page.get_by_role("button", name="Create freeze").click()


def test_schedule_cancel_and_request_a_lift(settings, production, ada, ivo):
    with localhost_site(settings) as base_url, open_page(base_url) as page:
        sign_in_with_password(page, ada.email)
        page.wait_for_url("**/")
        page.set_viewport_size(PHONE["viewport"])
        page.goto("/freezes/")
        submit_weekly_freeze(page, "2020-01-03T18:00", "2020-01-10T08:00")
        submit_weekly_freeze(page, "2090-01-06T18:00", "2090-01-09T08:00")
        assert fits_viewport_width(page)

        page.locator("tr", has_text="From Fri 2090-01-06 18:00").get_by_role("button", name="Cancel freeze").click()
        dialog = page.get_by_role("dialog")
        dialog.get_by_label("Reason").fill("Wrong year")
        dialog.get_by_role("button", name="Cancel series").click()
        page.get_by_text("Past freezes").wait_for()

        page.get_by_role("button", name="Lift freeze").click()
        page.get_by_label("Reason for lifting").fill("Hotfix")
        page.get_by_role("button", name="Request to lift this occurrence").click()
        page.get_by_role("button", name="Review request").click()
        page.get_by_text("This lifts only the occurrence").wait_for()
