"""The editor in Chromium: live preview while typing, and the same forms without JavaScript."""

from __future__ import annotations

import pytest
from playwright.sync_api import expect

from apps.playbooks.file_format.parser import parse
from apps.playbooks.models import Playbook, Revision
from apps.runbook_import import lifecycle
from tests.playbooks.examples import MINIMAL_PLAYBOOK
from tests.playbooks.factories import RevisionFactory
from tests.playbooks.support.in_browser import PLAYBOOK_URL, VIEWPORT_SIZES, base_url, browser, open_signed_in_page
from tests.runbook_import.laundry import NOTES, RUNBOOK

__all__ = ["base_url", "browser"]

pytestmark = [pytest.mark.story, pytest.mark.django_db(transaction=True)]


def test_preview_updates_while_typing_and_publish_creates_revision(browser, base_url, mavericks, rae):
    RevisionFactory(organisation=mavericks, published=True)
    page = open_signed_in_page(browser, base_url, rae, "phone")
    page.goto(f"{PLAYBOOK_URL}/draft/")
    editor = page.get_by_label("Playbook YAML")
    editor.fill(MINIMAL_PLAYBOOK.replace('"share:"', '"*"'))
    expect(page.get_by_text("Step 3 would delete every key.")).to_be_visible()
    expect(page.get_by_text("1 error blocks publishing")).to_be_visible()
    editor.fill(MINIMAL_PLAYBOOK.replace('"share:"', '"share:a:"'))
    expect(page.get_by_text("Prefix changed")).to_be_visible()
    assert page.evaluate("document.documentElement.scrollWidth") <= VIEWPORT_SIZES["phone"][0]
    page.get_by_role("button", name="Review and publish").click()
    page.get_by_label("Change description").fill("Only one kind of link.")
    page.get_by_role("button", name="Publish revision 2").click()
    expect(page.get_by_text("Revision 2 of Portal release rollback is published")).to_be_visible()
    assert Playbook.objects.get().published.number == 2


def test_without_javascript_every_form_works(browser, base_url, mavericks, rae):
    RevisionFactory(organisation=mavericks, published=True)
    page = open_signed_in_page(browser, base_url, rae, java_script_enabled=False)
    page.goto(f"{PLAYBOOK_URL}/draft/steps/3/")
    page.get_by_label("On failure", exact=True).select_option("continue")
    page.get_by_role("button", name="Save draft").click()
    expect(page.get_by_text("On failure changed")).to_be_visible()
    page.get_by_role("button", name="Review and publish").click()
    page.get_by_label("Change description").fill("The cache may wait.")
    page.get_by_role("button", name="Publish revision 2").click()
    expect(page.get_by_text("Revision 2 of Portal release rollback is published")).to_be_visible()
    page.goto(f"{PLAYBOOK_URL}/revisions/1/")
    page.get_by_role("button", name="Restore revision 1").click()
    assert Revision.objects.get(number=3).content == MINIMAL_PLAYBOOK


def test_import_can_be_corrected_on_phone_without_javascript(browser, base_url, rae):
    text = b"# Shop rollback\n1. Clear it: `redis-cli flushdb`\n2. We sell bread.\n"
    document = lifecycle.create_from_upload(rae.organisation, by=rae, data=text)
    page = open_signed_in_page(browser, base_url, rae, "phone", java_script_enabled=False)
    page.goto(f"/playbooks/documents/{document.pk}/")
    page.get_by_label("Service", exact=True).select_option(label="Any service")
    page.get_by_role("button", name="Save service").click()
    page.get_by_role("link", name="Review playbooks").click()
    page.get_by_text("Change step 2").click()
    page.get_by_role("button", name="Move to background").click()
    page.get_by_role("checkbox", name="I accept").check()
    page.get_by_role("button", name="Automate:").click()
    expect(page.get_by_role("button", name="Keep manual")).to_be_visible()
    draft = parse(Revision.objects.get(document=document).content)
    assert (draft.steps[0].use, draft.background) == ("cache.flush", "1. We sell bread.")


def test_quick_import_choices_are_saved_in_order_and_a_rejected_one_is_reset(browser, base_url, rae):
    document = lifecycle.create_from_upload(rae.organisation, by=rae, data=RUNBOOK)
    page = open_signed_in_page(browser, base_url, rae)
    page.goto(f"/playbooks/documents/{document.pk}/")
    held_requests = []
    page.route("**/choices/*", lambda route: held_requests.append(route), times=1)
    title, notes = page.get_by_label("Role of Laundry rollback"), page.get_by_label("Role of Notes")
    with page.expect_request("**/choices/*"):
        title.select_option("background")  # would leave no playbook
    notes.select_option("criteria")
    notes.focus()
    notes.select_option("checklist")
    expect(notes).to_have_attribute("aria-busy", "true")
    held_requests[0].continue_()
    expect(page.locator("#outline-1").get_by_role("alert")).to_be_visible()
    expect(title).not_to_have_value("background")
    expect(notes).to_have_value("checklist")
    expect(notes).to_be_focused()
    expect(page.get_by_text("The laundry opens at six.")).to_be_visible()
    document.refresh_from_db()
    assert document.choices["roles"] == {str(NOTES): "checklist"}
