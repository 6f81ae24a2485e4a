"""Text typed into a post-mortem stays in the browser until the server has saved it."""

import pytest
from django.contrib.sessions.models import Session
from playwright.sync_api import expect

from apps.postmortems import follow_ups, lifecycle, working_copy
from tests.accounts.browser import sign_in_with_password
from tests.playbooks.support.in_browser import base_url, browser, open_signed_in_page

__all__ = ["base_url", "browser"]
pytestmark = [pytest.mark.story, pytest.mark.django_db(transaction=True)]
CAUSE = "The signing key expired.\nNo alert covered it."


@pytest.fixture
def postmortem(incident, ian):
    return lifecycle.start(incident, by=ian)


@pytest.fixture
def page(postmortem, ian, base_url, browser):
    page = open_signed_in_page(browser, base_url, ian, "phone")
    page.on("dialog", lambda dialog: dialog.accept())
    page.goto(f"{postmortem.get_absolute_url()}edit/")
    return page


def submit(page, name):
    with page.expect_event("load"):
        page.get_by_role("button", name=name).last.click()


def restore(page):
    expect(page.get_by_role("button", name="Restore changes")).to_be_in_viewport()
    submit(page, "Restore changes")
    expect(page.get_by_role("textbox", name="Root cause")).to_have_value(CAUSE)


def count_stored_drafts(page):
    return page.evaluate("localStorage.length")


def type_offline(page):
    page.route("**/edit/", lambda route: route.abort())
    page.get_by_label("Root cause").fill(CAUSE)
    expect(page.locator("#save-state")).to_contain_text("Not saved")
    page.unroute("**/edit/")


def test_text_typed_offline_is_merged_with_newer_edits_after_a_reload(page, postmortem, tom):
    lifecycle.revise(postmortem, by=tom, based_on=1, changes={"causes": "Nobody looked", "summary": "Links failed"})
    type_offline(page)
    page.reload()
    restore(page)
    expect(page.locator(".conflict")).to_contain_text("Tom Lead Nobody looked")
    submit(page, "Keep mine")
    submit(page, "Request review")
    assert (postmortem.latest_revision.causes, postmortem.latest_revision.summary) == (CAUSE, "Links failed")
    assert count_stored_drafts(page) == 0


def test_text_survives_an_expired_sign_in(page, postmortem, ian):
    Session.objects.all().delete()
    page.get_by_label("Root cause").fill(CAUSE)
    with page.expect_popup() as popup:
        page.get_by_role("dialog").get_by_role("link", name="Sign in again").click()
    tab = popup.value
    tab.wait_for_url("**/login/**")
    sign_in_with_password(tab, ian.email, tab.url)
    expect(page.locator("#save-state")).to_have_text("Saved")
    assert working_copy.get_content(postmortem)["causes"] == CAUSE


def test_full_storage_is_reported_and_does_not_prevent_saving(page, postmortem):
    page.evaluate("() => { Storage.prototype.setItem = () => { throw new DOMException('', 'QuotaExceededError'); }; }")
    type_offline(page)
    expect(page.locator("#save-state")).to_contain_text("This browser cannot keep your text")
    page.get_by_label("Impact", exact=True).fill("Agencies")
    expect(page.locator("#save-state")).to_have_text("Saved")
    assert working_copy.get_content(postmortem)["causes"] == CAUSE


def test_timeline_lists_the_selected_events_until_all_are_shown(page, postmortem):
    declaration = page.get_by_role("listitem").filter(has_text="declared a P1 incident")
    expect(declaration).to_be_visible()
    expect(page.get_by_role("checkbox")).to_have_count(0)
    page.get_by_text("All events").click()
    declaration.get_by_role("checkbox").uncheck()
    expect(page.locator("#save-state")).to_have_text("Saved")
    page.get_by_text("All events").click()
    expect(declaration).to_be_hidden()
    assert working_copy.get_content(postmortem)["chosen"] == postmortem.latest_revision.event_seqs[1:]


def test_action_item_survives_a_reload_unless_it_was_cancelled(page, postmortem, incident, tom, monkeypatch):
    monkeypatch.setattr("apps.core.pickers.picker.MAX_PLAIN_CHOICES", 0)
    page.goto(postmortem.get_absolute_url())
    page.get_by_label("Add follow-up").click()
    page.get_by_label("Description").fill("Never mind")
    page.get_by_role("button", name="Cancel").click()
    assert count_stored_drafts(page) == 0

    page.get_by_label("Add follow-up").click()
    page.get_by_label("Description").fill("Alert on key expiry")
    page.get_by_label("Due date").fill(f"{incident.resolved_at.year + 1}-01-31")
    page.get_by_role("combobox", name="Owner").fill("Tom")
    page.get_by_role("option", name="Tom Lead").click()
    page.reload()
    submit(page, "Restore changes")
    submit(page, "Add follow-up")
    (task,) = follow_ups.list_tasks(incident)
    assert (task.item.text, task.item.assignee_label) == ("Alert on key expiry", tom.name)
    assert count_stored_drafts(page) == 0
