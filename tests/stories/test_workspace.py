"""The incident page on a phone: the main actions are on the first screen, and the composer keeps its draft."""

from __future__ import annotations

from playwright.sync_api import expect

from tests.stories.cast import DemoUsers, fits_viewport_width

DRAFT = "Checking the CDN logs."
# One evaluation, because a live update can replace the next step between two calls.
GAP_ABOVE_ACTION_BAR_JS = """() => document.querySelector(".toolbar-actions").getBoundingClientRect().top
    - document.querySelector(".next").getBoundingClientRect().bottom"""


def test_main_actions_are_on_first_screen_and_draft_survives(cast: DemoUsers) -> None:
    page = cast.open("incident-commander", "/incidents/", phone=True)
    page.set_viewport_size({"width": 360, "height": 740})
    page.get_by_role("link", name="Share links fail for agencies").first.click()
    action_bar = page.locator(".toolbar-actions")
    expect(action_bar).to_be_in_viewport(ratio=1)
    expect(page.locator(".next")).to_be_visible()
    assert page.evaluate(GAP_ABOVE_ACTION_BAR_JS) >= 0
    assert fits_viewport_width(page)

    action_bar.get_by_role("link", name="Add note").click()
    page.keyboard.type(DRAFT)
    page.get_by_label("Message").blur()
    action_bar.get_by_role("link", name="Post update").click()
    page.reload()
    expect(page.get_by_label("Message")).to_have_value(DRAFT)
    page.get_by_role("button", name="Add note").click()  # the link did not widen the draft's audience
    expect(page.get_by_text("Note added.")).to_be_visible()
    expect(page.locator("#timeline")).to_contain_text(DRAFT)
    expect(page.get_by_label("Message")).to_have_value("")
