"""The editor in Chromium: a new user's first playbook, checklists, conflicts, lost connections and no JavaScript."""

from __future__ import annotations

import pytest
from django.contrib.sessions.models import Session
from playwright.sync_api import expect

from apps.core.pickers.picker import MAX_PLAIN_CHOICES
from apps.playbooks import library
from apps.playbooks.lifecycle import review
from apps.playbooks.models import Playbook
from tests.approvals.baseline import approve_configuration
from tests.deployments.factories import ServiceFactory
from tests.playbooks.editor.conftest import CONTENT, DRAFT_URL, open_page, read_draft
from tests.playbooks.support.in_browser import VIEWPORT_SIZES, base_url, browser, open_signed_in_page
from tests.stories.cast import list_accessibility_issues
from tests.support.clients import sign_in

__all__ = ["base_url", "browser"]
pytestmark = [pytest.mark.story, pytest.mark.django_db(transaction=True)]


@pytest.fixture
def page(browser, base_url, playbook, rae):
    return open_signed_in_page(browser, base_url, rae)


def expect_saved(page):
    expect(page.locator("#save-state")).to_have_text("Saved")


def list_items():
    return [item.text for item in read_draft().checklists[0].items]


def test_service_is_found_by_name_and_autosaved(page, mavericks):
    ServiceFactory.create_batch(MAX_PLAIN_CHOICES, organisation=mavericks)
    ServiceFactory(organisation=mavericks, slug="files", name="Uploads API")
    page.goto(f"{DRAFT_URL}sections/about/")
    page.get_by_role("combobox", name="Services").press_sequentially("upl")
    page.get_by_role("option", name="Uploads API").click()
    expect_saved(page)
    assert read_draft().applies_to.services == ("files",)
    assert list_accessibility_issues(page) == []


def test_new_user_writes_a_playbook_in_thirty_clicks(browser, base_url, mavericks, rae, ivo):
    """Selecting a field counts as a click, unless it already has the focus."""
    approve_configuration()
    page = open_signed_in_page(browser, base_url, rae)
    clicks = []

    def click(locator):
        clicks.append(locator)
        locator.click()

    def press(name):
        click(page.get_by_role("button", name=name).or_(page.get_by_role("link", name=name)).last)

    def write(label, text):
        field = page.get_by_role("textbox", name=label, exact=True)
        page.wait_for_load_state()
        if not field.evaluate("field => field === document.activeElement"):
            click(field)
        field.fill(text)

    page.goto("/playbooks/")
    press("New playbook")
    write("Name", "Clear the cache")
    click(page.get_by_label("Blank"))
    press("Create playbook")
    click(page.get_by_role("button", name="Manual step"))
    write("Step name", "Warn support")
    press("Add step")
    expect(page.get_by_role("heading", name="Step 1 of 1")).to_be_visible()
    for position, (search, name) in enumerate(
        [("manual", "Clear the cache"), ("manual", "Warm the cache"), ("HTTP check", ""), ("manual", "Tell support")], 2
    ):
        press("Add step")
        page.keyboard.type(search)
        page.keyboard.press("Enter")
        expect(page.get_by_role("heading", name=f"Step {position} of {position}")).to_be_visible()
        if name:
            write("Step name", name)
    click(page.get_by_label("P0"))
    click(page.get_by_label("P1"))
    press("Checklists")
    click(page.get_by_label("Item", exact=True))
    page.keyboard.type("Sign in\nOpen a share link")
    click(page.get_by_label("Playbook sections").get_by_text("Messages"))
    write("Name", "Started")
    click(page.get_by_role("textbox", name="Message"))
    page.keyboard.type("We are clearing a cache.")
    expect(page.get_by_role("link", name="Started")).to_have_attribute("aria-current", "page")
    click(page.get_by_label("Playbook sections").get_by_text("Settings"))
    click(page.get_by_text("More settings"))
    reviewer = page.locator("[name=reviewers][value=incident-commander]")
    click(reviewer)
    press("Dry run")
    expect(page.get_by_role("heading", name="Publishing checks")).to_be_visible()
    press("Review and publish")
    write("Change description", "First version.")
    press("Request review")
    expect(page.get_by_text("is in review")).to_be_visible()

    draft = library.find_latest_draft(Playbook.objects.get())
    definition = library.get_definition(draft)
    assert review.get_open_requests(draft).exists()
    assert [step.name for step in definition.steps][::2] == ["Warn support", "Warm the cache", "Tell support"]
    assert [str(condition) for condition in definition.steps[4].only_if] == ["incident.severity in [P0, P1]"]
    assert [item.text for item in definition.checklists[0].items] == ["Sign in", "Open a share link"]
    assert definition.messages[0].text == "We are clearing a cache."
    assert len(clicks) <= 30


def test_steps_reorder_with_what_was_just_typed(page):
    page.goto(f"{DRAFT_URL}steps/1/")
    page.get_by_label("Step name").fill("Tell support")
    page.get_by_role("link", name="Warn support").or_(page.get_by_role("link", name="Tell support")).focus()
    page.keyboard.press("Alt+ArrowDown")
    expect(page.get_by_role("button", name="Move step 2 down")).to_be_focused()
    expect(page.locator("[data-live-said]")).to_have_text("“Tell support” is now step 2 of 3.")
    page.locator("[data-handle]").nth(2).drag_to(page.locator("[data-order] > li").first)
    expect(page.get_by_role("heading", name="Step 1 of 3")).to_be_visible()
    page.get_by_label("Step name").fill("Check the home page")
    expect(page.locator("[aria-current=step]")).to_have_text("Check the home page")
    expect(page.locator("#preview")).to_contain_text("Check the home page")
    assert [step.name for step in read_draft().steps] == ["Check the home page", "Delete keys", "Tell support"]


def test_checklist_is_a_plain_list(page):
    page.goto(f"{DRAFT_URL}sections/checklists/")
    items = page.get_by_label("Item", exact=True)
    items.first.press("Enter")
    page.keyboard.type("Second")
    page.keyboard.press("Alt+ArrowUp")
    items.last.evaluate(
        """(field, text) => {
            const clipboardData = new DataTransfer();
            clipboardData.setData("text/plain", text);
            field.dispatchEvent(new ClipboardEvent("paste", { clipboardData, bubbles: true, cancelable: true }));
        }""",
        " ◦ [ ] Purge\r\n\r\n2. 5xx rate is flat\n",
    )
    page.get_by_role("button", name="Remove item").nth(3).click()
    expect_saved(page)
    assert list_items() == ["Second", "Sign in", "Open a share link", "Purge", "5xx rate is flat"]
    page.locator("[data-handle]").nth(2).drag_to(page.locator("[data-order] > li").first)
    page.get_by_role("button", name="Move item down").nth(3).click()
    expect_saved(page)
    assert list_items() == ["Open a share link", "Second", "Sign in", "5xx rate is flat", "Purge"]
    page.get_by_role("button", name="Remove item").first.click()
    expect_saved(page)
    page.get_by_role("button", name="Undo").click()
    expect_saved(page)
    assert read_draft().checklists[0].items[0].role == "technical-lead"


def test_conflict_is_resolved_on_the_page(page, kim):
    page.goto(f"{DRAFT_URL}sections/checklists/")
    open_page(kim, "sections/checklists/").type({"checklists-0-items-0-text": "Sign in with a passkey"})
    page.get_by_label("Item", exact=True).first.fill("Sign in with SSO")
    expect(page.locator(".conflict")).to_contain_text("Kim Sign in with a passkey")
    assert list_accessibility_issues(page) == []
    page.get_by_role("button", name="Keep mine").click()
    expect(page.get_by_text("Draft saved.")).to_be_visible()
    expect(page.get_by_role("button", name="Restore changes")).to_have_count(0)
    assert list_items()[0] == "Sign in with SSO"


def test_lost_response_causes_no_conflict_or_duplicate(page):
    page.goto(f"{DRAFT_URL}sections/checklists/")
    page.route("**/checklists/", lambda route: (route.fetch(), route.abort()), times=1)
    page.get_by_label("Item", exact=True).last.press_sequentially("Sign o")
    expect(page.locator("#save-state")).to_contain_text("Your text is kept in this browser")
    page.keyboard.type("ut")
    expect_saved(page)
    assert list_items() == ["Sign in", "Open a share link", "Upload a file", "Sign out"]


def test_expired_sign_in_keeps_the_text(page, base_url, rae, kim):
    page.goto(f"{DRAFT_URL}steps/1/")
    Session.objects.all().delete()
    page.get_by_label("Instructions").fill("Call them.")
    expect(page.get_by_role("heading", name="Sign in again")).to_be_visible()
    page.goto("/accounts/login/")
    open_page(kim, "steps/1/").press(f"{DRAFT_URL}steps/1/move/?destination=3")
    cookies = sign_in(rae, force=True).cookies
    page.context.add_cookies([{"name": name, "value": item.value, "url": base_url} for name, item in cookies.items()])
    page.goto(f"{DRAFT_URL}sections/about/")
    page.get_by_role("button", name="Restore changes").click()
    expect(page.get_by_role("heading", name="Step 3 of 3")).to_be_visible()
    expect(page.get_by_label("Instructions")).to_have_value("Call them.")
    expect(page.get_by_role("button", name="Restore changes")).to_have_count(0)


def test_yaml_findings_select_their_line(page):
    page.goto(DRAFT_URL)
    page.get_by_label("Playbook YAML").fill(CONTENT.replace('"share:"', '"*"'))
    page.get_by_role("listitem").filter(has_text="would delete every key").get_by_role("link").click()
    selection_js = "(area => area.value.slice(area.selectionStart, area.selectionEnd))(document.activeElement)"
    assert "Delete keys" in page.evaluate(selection_js)
    page.get_by_label("Playbook YAML").fill(CONTENT.replace("version: 1", "version: 2"))
    expect(page.locator(".code-margin .has-error").first).to_have_text("2")
    expect(page.get_by_text("without your unsaved changes")).to_be_visible()


def test_pages_are_accessible_and_responsive(page):
    for path in ("steps/2/", "sections/checklists/", "sections/messages/", "sections/agreement/", ""):
        page.goto(DRAFT_URL + path)
        expect(page.get_by_label("Playbook sections").get_by_role("link")).to_have_count(5)
        assert list_accessibility_issues(page) == [], path
        for width, height in reversed(VIEWPORT_SIZES.values()):
            page.set_viewport_size({"width": width, "height": height})
            assert page.evaluate("document.documentElement.scrollWidth") <= width, path


def test_buttons_save_the_input_without_javascript(browser, base_url, playbook, rae):
    page = open_signed_in_page(browser, base_url, rae, java_script_enabled=False)
    page.goto(f"{DRAFT_URL}steps/1/")
    page.get_by_label("Step name").fill("Tell support")
    page.get_by_role("button", name="Move step 1 down").click()
    page.get_by_label("Step actions").click()
    page.get_by_role("button", name="Remove step", exact=True).click()
    page.get_by_role("button", name="Undo").click()
    page.get_by_label("Playbook sections").get_by_text("Settings").click()
    page.get_by_text("More settings").click()
    page.get_by_role("button", name="Add to contacts").click()
    page.locator("[name=contacts-0-name]").fill("Payments")
    page.locator("[name=contacts-0-name]").press("Enter")
    expect(page.get_by_text("Draft saved.")).to_be_visible()
    assert [step.name for step in read_draft().steps] == ["Delete keys", "Tell support", "Check the site"]
    assert read_draft().contacts[0].name == "Payments"
