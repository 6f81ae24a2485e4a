"""The template editor and the status pages in Chromium: first screens, live changes and bad input."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.utils import timezone
from playwright.sync_api import expect

from apps.incidents.lifecycle import resolve, start_recovery
from apps.playbooks import lifecycle
from apps.playbooks.models import Revision
from apps.status_pages.status_page import public_page
from apps.status_pages.updates.lifecycle import post_update
from tests.communications.support.public import PAGE, amy, open_status_page
from tests.communications.support.templates import CONTENT, EDITOR_URL, author, published
from tests.incidents.factories import IncidentFactory, create_production_environment, record_probe_round
from tests.playbooks.support.in_browser import base_url, browser, open_signed_in_page
from tests.screens import DESKTOP_SCREEN, PHONE_SCREEN, assert_first_screen, assert_usable_on_every_screen
from tests.stories.cast import list_accessibility_issues

__all__ = ["amy", "author", "base_url", "browser", "open_status_page", "published"]

pytestmark = [pytest.mark.story, pytest.mark.django_db(transaction=True)]


UPDATES = (
    "About 1 in 3 share links fails to open. We are investigating.",
    "Agencies in every region are affected, and uploads still work.",
    "This morning’s release is the cause. We are preparing to roll it back.",
    "We are rolling back this morning’s release. Some share links still fail to open, and links created since 06:48 "
    "will need to be resent. Projects, milestones and uploads are not affected.",
)
INSTRUCTIONS = "Do not send new share links until this incident is resolved."


@pytest.fixture
def busy_incident(environment, amy, ian):
    """A measured outage with several updates, in an organisation with six services and three past incidents."""
    slugs = ("review-player", "uploads-api", "shot-lists", "billing", "search")
    environments = [environment, *(create_production_environment(environment.organisation, slug) for slug in slugs)]
    names = {row.pk: row.service.slug.replace("-", " ").capitalize() for row in environments}
    public_page.configure(environment.organisation, by=amy, open=True, intro="", names=names)
    for days_ago in (3, 9, 20):
        started_at = timezone.now() - timedelta(days=days_ago)
        times = {"started_at": started_at, "resolved_at": started_at + timedelta(minutes=19, seconds=20)}
        IncidentFactory(environment=environments[1], title="Keyboard shortcuts interrupt typing", **times)
    incident = IncidentFactory(environment=environment, by=ian, severity="P2")
    for text in UPDATES:
        post_update(incident, by=ian, audience="stakeholder", text=text, next_update_minutes=15)
    for row in environments:
        record_probe_round(row, 20 if row == environment else 0)
    return incident


def assert_accessible(page):
    for scheme in ("light", "dark"):
        page.emulate_media(color_scheme=scheme)
        assert list_accessibility_issues(page) == []


def test_template_is_previewed_while_typing(browser, base_url, author, published):
    page = open_signed_in_page(browser, base_url, author)
    page.goto(EDITOR_URL)
    publish = page.get_by_role("button", name="Review and publish")
    preview = page.locator("[data-channel]:visible")
    assert_first_screen(page, publish, page.get_by_role("link", name="Notice"), page.locator("#id_text"), preview)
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


def test_stakeholder_home_shows_the_latest_update_as_it_fills(browser, base_url, busy_incident, ian, stella):
    page = open_signed_in_page(browser, base_url, stella)
    page.route("**/stream/*", lambda route: route.abort())
    required = [page.locator(".status-hero"), page.locator("[data-next-update]")]
    required.append(page.locator(".updates > :not([data-milestone])").first)

    def assert_visible():
        page.goto("/")
        for screen in (DESKTOP_SCREEN, PHONE_SCREEN):
            page.set_viewport_size(screen)
            assert_first_screen(page, *required)

    assert_visible()
    expect(page.get_by_text(UPDATES[-2])).to_be_visible()
    post_update(busy_incident, by=ian, audience="stakeholder", text=f"{UPDATES[-1]} We apologise.")
    assert_visible()
    other = IncidentFactory(environment=busy_incident.environment, severity="P3", title="Captions load slowly")
    post_update(other, by=ian, audience="stakeholder", text="Captions are slow.")
    required.append(page.locator("[data-open-incident]"))
    assert_visible()
    post_update(busy_incident, by=ian, audience="stakeholder", text=UPDATES[-1], instructions=INSTRUCTIONS)
    required.append(page.get_by_text(INSTRUCTIONS))
    assert_visible()
    start_recovery(busy_incident)  # adds a sentence, because the update is now out of date
    assert_visible()
    post_update(
        other, by=ian, audience="stakeholder", text="Still slow.", instructions="Download captions to read them."
    )
    assert_visible()
    assert_accessible(page)
    resolve(other, by=ian, anyway=True)
    required.pop(3)  # the link to the other incident
    assert_visible()


def test_status_pages_fit_many_long_incidents(browser, base_url, environment, amy, ian, stella):
    public_page.configure(environment.organisation, by=amy, open=True, intro="", names={environment.pk: "W" * 120})
    incidents = IncidentFactory.create_batch(20, environment=environment, title="W" * 200, externally_visible=True)
    post_update(incidents[-1], by=ian, audience="public", text="W" * 200)
    page = open_signed_in_page(browser, base_url, stella, java_script_enabled=False)
    for path in ("/", incidents[-1].status_url, PAGE):
        page.goto(path)
        assert_usable_on_every_screen(page, page.get_by_role("heading", level=1))
