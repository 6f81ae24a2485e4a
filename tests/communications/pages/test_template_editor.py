"""The message templates page: saving, errors, permissions and concurrent edits."""

from __future__ import annotations

import pytest

from apps.playbooks import library
from apps.playbooks.models import Revision
from tests.communications.support.templates import CONTENT, EDITOR_URL, author, published
from tests.editor_pages import EditorPage

__all__ = ["author", "published"]

pytestmark = pytest.mark.usefixtures("published")


@pytest.fixture
def editor(browser_for, author):
    return browser_for(author)


def submit(editor, query="", operation="save", **changes):
    page = EditorPage(editor, EDITOR_URL + query)
    page.fill(changes).press(operation=operation)
    return page


def get_draft_texts():
    definition = library.get_definition(Revision.objects.get(state="draft"))
    return {message.name: message.text for message in definition.messages}


def test_editor_tab_edits_the_same_templates(editor):
    page = EditorPage(editor, "/playbooks/back/draft/sections/messages/")
    assert page.fill({"text": "Changed"}).press(operation="save") == 200
    assert page.url.startswith("/playbooks/back/draft/sections/messages/")
    assert EditorPage(editor, EDITOR_URL)["text"] == "Changed"


def test_save_changes_only_the_edited_field_and_continues_to_review(editor):
    assert submit(editor, text="Changed", operation="publish").url == "/playbooks/back/revisions/2/"
    assert Revision.objects.get(state="draft").content == CONTENT.replace("Starting now", "Changed")


def test_unchanged_template_creates_no_draft(editor):
    assert submit(editor, "&template=Notice").response.status_code == 200
    assert Revision.objects.count() == 1


def test_templates_are_deleted_and_added(editor):
    submit(editor, operation="delete")
    submit(editor, operation="delete")
    assert editor.get(EDITOR_URL).context["form"].is_new
    page = submit(editor, "&new=1", name="Q&A #1", text="One\r\nTwo")
    assert get_draft_texts() == {"Q&A #1": "One\nTwo"}
    assert page.response.context["form"].saved.name == "Q&A #1"


@pytest.mark.parametrize(
    ("field", "value"),
    [("text", "{release.nope}"), ("text", ""), ("text", "a\x07"), ("subject", "{incident.name}"), ("name", "Notice")],
)
def test_error_is_shown_on_its_field(editor, field, value):
    page = submit(editor, **{field: value})
    assert (page.response.status_code, Revision.objects.count()) == (422, 1)
    assert list(page.response.context["form"].errors) == [field]
    assert page[field] == value


def test_concurrent_edits_of_different_templates_are_both_kept(editor):
    page = EditorPage(editor, EDITOR_URL)
    submit(editor, "&template=Notice", text="Theirs")
    page.type({"text": "Mine"})
    assert get_draft_texts() == {"Started": "Mine", "Notice": "Theirs"}


@pytest.mark.parametrize("their_change", [{"text": "Theirs"}, {"operation": "delete"}])
def test_conflict_keeps_the_input_until_a_version_is_chosen(editor, their_change):
    page = EditorPage(editor, EDITOR_URL)
    submit(editor, **their_change)
    assert page.fill({"text": "Mine"}).press(operation="save") == 409
    assert "Mine" not in get_draft_texts().values()
    assert page.keep("ours") == 200
    assert get_draft_texts() == {"Started": "Mine", "Notice": "Some <b>links</b> fail.\n"}


def test_edit_follows_a_renamed_template(editor):
    page = EditorPage(editor, EDITOR_URL)
    submit(editor, name="Renamed")
    assert page.fill({"text": "Mine"}).press(operation="save") == 200
    assert get_draft_texts()["Renamed"] == "Mine"
    assert (page["name"], page["text"]) == ("Renamed", "Mine")


def test_only_editors_can_change_templates(browser_for, ian, stella, mallory):
    html = browser_for(ian).get(EDITOR_URL).content.decode()
    assert "Starting now" in html
    assert 'name="operation"' not in html
    assert browser_for(ian).post(EDITOR_URL, {"text": "Changed", "operation": "save"}).status_code == 403
    assert browser_for(stella).get(EDITOR_URL).status_code == 403
    assert browser_for(mallory).get(EDITOR_URL).status_code == 404
