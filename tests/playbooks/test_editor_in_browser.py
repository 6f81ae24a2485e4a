"""The editor in Chromium: keyboard, mouse, phone layout, recovery after closing a tab, and no JavaScript."""

from __future__ import annotations

from typing import Any

import pytest
from playwright.sync_api import expect

from apps.playbooks.editor import drafts
from apps.playbooks.file_format.parser import parse
from apps.playbooks.models import Playbook
from tests.playbooks.examples import MINIMAL_PLAYBOOK
from tests.playbooks.factories import RevisionFactory
from tests.playbooks.support.in_browser import PLAYBOOK_URL, VIEWPORT_SIZES, base_url, browser, sign_in
from tests.stories.cast import AXE_STRUCTURE_RULES, list_accessibility_issues

__all__ = ["base_url", "browser"]
pytestmark = [pytest.mark.story, pytest.mark.django_db(transaction=True)]
STEP_NAMES = [step.name for step in parse(MINIMAL_PLAYBOOK).steps]


def get_step_names() -> list[str]:
    """Return the step names in the text that the editor currently holds for the only playbook."""
    return [step.name for step in parse(drafts.get_editor_content(Playbook.objects.get()).text).steps]


def test_steps_reorder_and_unsaved_edits_survive_closed_tab(
    browser: Any, base_url: str, mavericks: Any, rae: Any
) -> None:
    RevisionFactory(organisation=mavericks, published=True)
    page = sign_in(browser, base_url, rae)
    page.goto(f"{PLAYBOOK_URL}/draft/steps/1/")
    # Move the first step down with the keyboard, then drag it back.
    page.get_by_role("link", name=STEP_NAMES[0]).focus()
    page.keyboard.press("Alt+ArrowDown")
    expect(page.get_by_role("button", name="Move step 2 down")).to_be_focused()
    # The ARIA live region announces the move.
    expect(page.locator("[data-live-said]")).to_have_text(f"“{STEP_NAMES[0]}” is now step 2 of {len(STEP_NAMES)}.")
    page.locator("[data-order] > li").nth(1).drag_to(page.locator("[data-order] > li").nth(0))
    expect(page.get_by_role("heading", name=f"Step 1: {STEP_NAMES[0]}")).to_be_visible()
    assert get_step_names() == STEP_NAMES
    # Edit the step, and close the tab once it has been autosaved.
    page.get_by_label("Step name").fill("Flags off")
    expect(page.get_by_text("Unsaved changes", exact=True)).to_be_visible()
    page.close()
    reopened_page = sign_in(browser, base_url, rae)
    reopened_page.goto(f"{PLAYBOOK_URL}/draft/steps/1/")
    expect(reopened_page.get_by_text("You have unsaved changes")).to_be_visible()
    reopened_page.get_by_role("button", name="Save draft").click()
    expect(reopened_page.get_by_role("heading", name="Step 1: Flags off")).to_be_visible()


def test_finding_link_selects_its_line(browser: Any, base_url: str, mavericks: Any, rae: Any) -> None:
    RevisionFactory(organisation=mavericks, published=True)
    page = sign_in(browser, base_url, rae)
    page.goto(f"{PLAYBOOK_URL}/draft/")
    page.get_by_label("Playbook YAML").fill(MINIMAL_PLAYBOOK.replace('"share:"', '"*"'))
    finding = page.get_by_role("listitem").filter(has_text="Step 3 would delete every key")
    finding.get_by_role("link", name="Go to line").click()
    selection_js = "(area => area.value.slice(area.selectionStart, area.selectionEnd))(document.activeElement)"
    assert 'prefix: "*"' in page.evaluate(selection_js)
    # The gutter marks line 8 as an error.
    expect(page.locator(".code-margin .has-error").filter(has_text="8")).to_be_visible()


def test_editor_pages_are_accessible_and_responsive(browser: Any, base_url: str, mavericks: Any, rae: Any) -> None:
    RevisionFactory(organisation=mavericks, published=True)
    page = sign_in(browser, base_url, rae)
    for path in ("steps/1/", "parts/about/", "parts/agreement/", ""):
        page.goto(f"{PLAYBOOK_URL}/draft/{path}")
        assert list_accessibility_issues(page, AXE_STRUCTURE_RULES) == [], path
        for width, height in reversed(VIEWPORT_SIZES.values()):
            page.set_viewport_size({"width": width, "height": height})
            assert page.evaluate("document.documentElement.scrollWidth") <= width, path


def test_editor_buttons_work_without_javascript(browser: Any, base_url: str, mavericks: Any, rae: Any) -> None:
    RevisionFactory(organisation=mavericks, published=True)
    page = sign_in(browser, base_url, rae, java_script_enabled=False)
    page.goto(f"{PLAYBOOK_URL}/draft/steps/1/")
    page.get_by_role("button", name="Move step 1 down").click()
    page.get_by_label("Step actions").click()
    page.get_by_role("button", name="Remove step", exact=True).click()
    page.get_by_role("button", name="Restore step").click()
    assert get_step_names() == [STEP_NAMES[1], STEP_NAMES[0], *STEP_NAMES[2:]]
    page.get_by_role("link", name="Details", exact=True).click()
    page.get_by_role("button", name="Add to contacts").click()
    page.locator("[name=contacts-0-name]").fill("Payments")
    page.get_by_role("button", name="Save draft").click()
    expect(page.get_by_text("saved to the draft")).to_be_visible()
    assert parse(drafts.get_editor_content(Playbook.objects.get()).text).contacts[0].name == "Payments"


def test_unsent_edits_can_be_restored_from_browser_storage(
    browser: Any, base_url: str, mavericks: Any, rae: Any
) -> None:
    RevisionFactory(organisation=mavericks, published=True)
    page = sign_in(browser, base_url, rae)
    page.goto(f"{PLAYBOOK_URL}/draft/sections/about/")
    page.route("**/draft/sections/about/", lambda route: route.abort())  # stays offline, even on close
    with page.expect_event("requestfailed"):
        page.get_by_role("textbox", name="Owner").fill("Rae")
    storage_state = page.context.storage_state()
    page.context.close()
    # The server never received the edit, so only browser storage can restore it.
    reopened_page = sign_in(browser, base_url, rae, storage_state=storage_state)
    reopened_page.goto(f"{PLAYBOOK_URL}/draft/sections/about/")
    expect(reopened_page.get_by_role("textbox", name="Owner")).to_have_value("")
    reopened_page.get_by_role("button", name="Restore changes").click()
    expect(reopened_page.get_by_role("textbox", name="Owner")).to_have_value("Rae")
    reopened_page.get_by_role("button", name="Save draft").click()
    expect(reopened_page.get_by_text("saved to the draft")).to_be_visible()
    expect(reopened_page.get_by_text("This browser has unsaved changes")).to_have_count(0)
