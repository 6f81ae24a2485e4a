"""Undoing a removal restores the entry in place, and preserves later edits."""

import pytest

from tests.playbooks.editor.conftest import CONTENT, DRAFT_URL, open_page, read_content, read_draft

pytestmark = pytest.mark.usefixtures("playbook")


def undo(page):
    page.press(f"{DRAFT_URL}steps/restore/", removal=page.response.context["removal"].id)


def test_removals_are_undone_in_reverse_order(rae):
    page = open_page(rae, "steps/1/")
    page.press("removal/")
    page.press("removal/")
    undo(page)
    undo(page)
    assert (read_content(), page.response.context["removal"]) == (CONTENT, None)


def test_step_returns_to_its_neighbours_after_other_edits(rae, kim):
    page = open_page(rae, "steps/2/")
    page.press("removal/")
    open_page(kim, "steps/1/").fill({"name": "Call"}).press("copy/")
    open_page(kim, "steps/2/").press("move/?destination=up")
    undo(page)
    assert [step.name for step in read_draft().steps] == ["Call (2)", "Call", "Delete keys", "Check the site"]
    assert page["name"] == "Delete keys"
    assert "# not the sessions" in read_content()


def test_checklist_returns_with_its_input_and_follows_a_renamed_step(rae, kim):
    page = open_page(rae, "sections/checklists/")
    page.fill({"checklists-0-items-0-proven_by": "Check the site"}).press(remove_row="checklists-0")
    assert read_draft().checklists == ()
    open_page(kim, "steps/3/").type({"name": "Check the home page"})
    open_page(kim, "sections/checklists/").type({"checklists-0-items-0-text": "Tell sales"})
    undo(page)
    restored, added = read_draft().checklists
    assert (restored.items[0].verified_by, restored.items[1].id) == ("Check the home page", "share")
    assert added.items[0].text == "Tell sales"


def test_invalid_row_returns_as_it_was_saved(rae):
    checklists = read_draft().checklists
    page = open_page(rae, "sections/checklists/")
    page.fill({"checklists-0-items-0-due_minutes": "soon"}).press(remove_row="checklists-0")
    undo(page)
    assert read_draft().checklists == checklists


def test_row_of_a_step_is_restored(rae):
    page = open_page(rae, "steps/2/")
    page.press(add_row="losses")
    page.type({"losses-0-text": "Share links"})
    page.press(remove_row="losses-0")
    assert read_draft().steps[1].data_loss == ()
    undo(page)
    assert read_draft().steps[1].data_loss[0].text == "Share links"


def test_undo_does_not_revert_a_removal_by_another_editor(rae, kim):
    page = open_page(rae, "sections/checklists/")
    page.press(remove_row="checklists-0-items-0")
    open_page(kim, "sections/checklists/").press(remove_row="checklists-0")
    undo(page)
    assert "“Sign in” was not restored" in page.text
    assert read_draft().checklists == ()
