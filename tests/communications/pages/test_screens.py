"""The template editor and the status pages in Chromium: first screens, live changes and bad input."""

from __future__ import annotations

import pytest
from playwright.sync_api import expect

from apps.playbooks import lifecycle
from apps.playbooks.models import Revision
from apps.status_pages.status_page import public_page
from apps.status_pages.updates.lifecycle import post_update
from tests.communications.support.public import PAGE, amy, open_status_page
from tests.communications.support.templates import CONTENT, EDITOR_URL, author, published
from tests.incidents.factories import IncidentFactory
from tests.playbooks.support.in_browser import base_url, browser, open_signed_in_page
from tests.screens import PHONE_SCREEN, assert_first_screen, assert_usable_on_every_screen
from tests.stories.cast import list_accessibility_issues

__all__ = ["amy", "author", "base_url", "browser", "open_status_page", "published"]

pytestmark = [pytest.mark.story, pytest.mark.django_db(transaction=True)]


def assert_accessible(page):
    for scheme in ("light", "dark"):
        page.emulate_media(color_scheme=scheme)
        assert list_accessibility_issues(page) == []


def test_template_is_previewed_while_typing(browser, base_url, author, published):
    page = open_signed_in_page(browser, base_url, author)
    page.goto(EDITOR_URL)
    publish = page.get_by_role("button", name="Review and publish")
    preview = page.locator("[data-channel]:visible")
    assert_first_screen(
        page, publish, page.get_by_role("link", name="Notice"), page.locator("#id_text"), preview, max_words=170
    )
    page.get_by_role("radio", name="Email").check()
    page.get_by_label("Subject").fill("Back to ")
    page.get_by_role("button", name="Insert {target.version}").click()
    expect(preview).to_contain_text("Back to v2.30.4")
    expect(preview).to_have_attribute("data-channel", "email")
    expect(page.locator("#save-state")).to_contain_text("Saved")
    assert_accessible(page)
    assert "Back to {target.version}" in Revision.objects.get(state="draft").content


def test_long_template_is_editable_without_javascript(browser, base_url, author):
    name = "W" * 120
    content = CONTENT.replace("Started", name).replace("Back", name).replace("Starting now", "W" * 200)
    lifecycle.create_draft(author.organisation, by=author, content=content)
    page = open_signed_in_page(browser, base_url, author, "phone", java_script_enabled=False)
    page.goto(EDITOR_URL)
    page.get_by_role("link", name=name).click()
    assert_usable_on_every_screen(page, page.get_by_role("button", name="Save draft"))
    page.get_by_label("More actions").click()
    page.get_by_role("button", name="Delete template").click()
    page.get_by_role("dialog").get_by_role("button", name="Delete template").click()
    expect(page.get_by_role("heading", name="Notice")).to_be_visible()
    assert "W" * 200 not in Revision.objects.get().content


def test_stakeholder_home_leads_with_the_latest_update(browser, base_url, open_status_page, incident, ian, stella):
    post_update(incident, by=ian, audience="stakeholder", text="Some links fail.", next_update_minutes=15)
    page = open_signed_in_page(browser, base_url, stella)
    page.route("**/stream/*", lambda route: route.abort())
    page.goto("/")
    required = [
        page.locator(".status-hero header"),
        page.get_by_text("Some links fail."),
        page.locator("[data-next-update]"),
    ]
    assert_first_screen(page, *required, max_words=140)
    assert_accessible(page)
    page.set_viewport_size(PHONE_SCREEN)
    assert_first_screen(page, *required, max_words=125)


def test_status_pages_fit_many_long_incidents(browser, base_url, environment, amy, ian, stella):
    public_page.configure(environment.organisation, by=amy, open=True, intro="", names={environment.pk: "W" * 120})
    incidents = IncidentFactory.create_batch(20, environment=environment, title="W" * 200, externally_visible=True)
    post_update(incidents[-1], by=ian, audience="public", text="W" * 200)
    page = open_signed_in_page(browser, base_url, stella, java_script_enabled=False)
    for path in ("/", incidents[-1].status_url, PAGE):
        page.goto(path)
        assert_usable_on_every_screen(page, page.get_by_role("heading", level=1))
