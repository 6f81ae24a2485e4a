"""The first steps of the tutorial, in a browser."""

import re
from typing import Any

from playwright.sync_api import Page, expect

from tests.stories.cast import fits_viewport_width

ADMIN, PASSWORD = "ida@northwind.example", "a long enough pass phrase"


def create_organisation(page: Page) -> None:
    page.get_by_label("Organisation").fill("Northwind")
    page.get_by_label("Slug").fill("northwind")
    page.get_by_label("Your name").fill("Ida Berg")
    page.get_by_label("Email").fill(ADMIN)
    page.get_by_label("Password").first.fill(PASSWORD)
    page.get_by_role("button", name="Create organisation").click()
    expect(page.locator("#sidebar")).to_contain_text("Northwind")
    assert fits_viewport_width(page)


def connect_production(page: Page, simulators: Any) -> None:
    """Connect Vercel: a wrong token is rejected, and a valid one discovers the project and its releases."""
    provider_info = simulators.account("vercel")
    page.get_by_role("radio", name="Vercel").check()
    expect(page.get_by_text("Account settings → Tokens")).to_be_visible()
    page.get_by_label("Access token").first.fill("wrong")
    page.get_by_text("Custom API URL").first.click()
    page.get_by_label("API URL").first.fill(provider_info["base_url"])
    page.get_by_role("button", name="Load resources").first.click()
    expect(page.get_by_role("alert")).to_contain_text("Nothing was saved")
    page.get_by_label("Access token").first.fill(provider_info["credentials"]["token"])
    page.get_by_role("button", name="Load resources").first.click()
    expect(page.get_by_role("radio", name=re.compile("portal"))).to_be_checked()
    page.get_by_role("radio", name="No. Check it continuously").check()
    page.get_by_role("button", name="Connect as production").click()
    expect(page.locator("main")).to_contain_text("v2.31.0 is live")
    assert fits_viewport_width(page)
