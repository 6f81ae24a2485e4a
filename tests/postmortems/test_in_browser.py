"""Text typed into a post-mortem stays in the browser until the server has saved it."""

import pytest
from django.contrib.sessions.models import Session
from playwright.sync_api import expect

from apps.postmortems import follow_ups, lifecycle
from tests.accounts.browser import sign_in_with_password
from tests.playbooks.support.in_browser import base_url, browser, sign_in

__all__ = ["base_url", "browser"]
pytestmark = [pytest.mark.story, pytest.mark.django_db(transaction=True)]
CAUSE = "The signing key expired.\nNo alert covered it."


@pytest.fixture
def postmortem(incident, ian):
    return lifecycle.start(incident, by=ian)


@pytest.fixture
def page(postmortem, ian, base_url, browser):
    page = sign_in(browser, base_url, ian, "phone")
    page.on("dialog", lambda dialog: dialog.accept())
    page.goto(f"{postmortem.get_absolute_url()}edit/")
    return page


def submit(page, name):
    with page.expect_event("load"):
        page.get_by_role("button", name=name).last.click()


def restore(page):
    expect(page.get_by_role("button", name="Restore changes")).to_be_in_viewport()
    submit(page, "Restore changes")
    expect(page.get_by_label("Root cause")).to_have_value(CAUSE)


def count_stored_drafts(page):
    return page.evaluate("localStorage.length")


def test_text_restored_after_a_reload_is_merged_with_newer_edits(page, postmortem, tom):
    page.get_by_label("Root cause").fill(CAUSE)
    lifecycle.revise(postmortem, by=tom, based_on=1, changes={"causes": "Nobody looked", "summary": "Links failed"})
    page.reload()
    restore(page)
    page.reload()
    assert count_stored_drafts(page) == 1

    submit(page, "Save post-mortem")
    expect(page.locator(".conflict")).to_contain_text("Tom Lead Nobody looked")
    assert postmortem.latest_revision.number == 2
    submit(page, "Keep mine")
    assert (postmortem.latest_revision.causes, postmortem.latest_revision.summary) == (CAUSE, "Links failed")
    assert count_stored_drafts(page) == 0


def test_text_survives_saving_with_an_expired_sign_in(page, postmortem, ian):
    page.get_by_label("Root cause").fill(CAUSE)
    Session.objects.all().delete()
    submit(page, "Save post-mortem")
    sign_in_with_password(page, ian.email, page.url)
    restore(page)
    submit(page, "Save post-mortem")
    assert postmortem.latest_revision.causes == CAUSE


def test_text_survives_saving_without_a_connection(page, postmortem):
    editor_url = page.url
    page.context.set_offline(True)
    page.get_by_label("Root cause").fill(CAUSE)
    submit(page, "Save post-mortem")
    page.context.set_offline(False)
    page.goto(editor_url)
    restore(page)
    submit(page, "Save post-mortem")
    assert postmortem.latest_revision.causes == CAUSE


def test_text_is_kept_until_a_save_is_confirmed_or_the_user_discards_it(page):
    editor_url = page.url
    page.get_by_label("Root cause").fill(CAUSE)
    page.route(editor_url, lambda route: route.fulfill(status=302, headers={"Location": "/profile/"}), times=1)
    submit(page, "Save post-mortem")
    page.goto(editor_url)
    page.get_by_role("button", name="Discard changes").click()
    assert count_stored_drafts(page) == 0


def test_full_storage_is_reported_and_does_not_prevent_saving(page, postmortem):
    page.evaluate("() => { Storage.prototype.setItem = () => { throw new DOMException('', 'QuotaExceededError'); }; }")
    page.get_by_label("Root cause").fill(CAUSE)
    expect(page.locator("#save-state")).to_contain_text("This browser cannot keep your text")
    submit(page, "Save post-mortem")
    assert postmortem.latest_revision.causes == CAUSE


def test_action_item_survives_a_reload_unless_it_was_cancelled(page, postmortem, incident, tom, monkeypatch):
    monkeypatch.setattr("apps.core.pickers.picker.MAX_PLAIN_CHOICES", 0)
    page.goto(postmortem.get_absolute_url())
    page.get_by_label("Add action item").click()
    page.get_by_label("Description").fill("Never mind")
    page.get_by_role("button", name="Cancel").click()
    assert count_stored_drafts(page) == 0

    page.get_by_label("Add action item").click()
    page.get_by_label("Description").fill("Alert on key expiry")
    page.get_by_label("Due date").fill(f"{incident.resolved_at.year + 1}-01-31")
    page.get_by_role("combobox", name="Owner").fill("Tom")
    page.get_by_role("option", name="Tom Lead").click()
    page.reload()
    submit(page, "Restore changes")
    submit(page, "Add action item")
    (task,) = follow_ups.list_tasks(incident)
    assert (task.item.text, task.item.assignee_label) == ("Alert on key expiry", tom.name)
    assert count_stored_drafts(page) == 0
