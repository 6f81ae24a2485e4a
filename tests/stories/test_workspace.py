"""The incident page on a phone: the main actions are on the first screen, and the composer keeps its draft."""

from __future__ import annotations

from playwright.sync_api import expect

from tests.stories.cast import DemoUsers, fits_viewport_width

DRAFT = "Checking the CDN logs."


def test_main_actions_are_on_first_screen_and_draft_survives(cast: DemoUsers) -> None:
    page = cast.open("incident-commander", "/incidents/", phone=True)
    page.set_viewport_size({"width": 360, "height": 740})
    page.get_by_role("link", name="Share links fail for agencies").first.click()
    first_heading = page.locator("#decision, #environment-state").get_by_role("heading").first
    expect(first_heading).to_be_in_viewport(ratio=1)
    menu = page.get_by_label("More actions")
    expect(menu).to_be_in_viewport(ratio=1)
    assert fits_viewport_width(page)

    menu.click()
    page.locator("#incident-menu").get_by_role("link", name="Add note").click()
    page.keyboard.type(DRAFT)
    page.get_by_role("textbox", name="Message").blur()
    menu.click()
    page.locator("#incident-menu").get_by_role("link", name="Post update").click()
    page.reload()
    expect(page.get_by_role("textbox", name="Message")).to_have_value(DRAFT)
    page.get_by_role("button", name="Add note").click()  # the link did not widen the draft's audience
    expect(page.get_by_text("Note added.")).to_be_visible()
    expect(page.locator("#timeline")).to_contain_text(DRAFT)
    expect(page.get_by_role("textbox", name="Message")).to_have_value("")
