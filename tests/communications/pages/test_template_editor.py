"""The message templates page: saving, errors, permissions and concurrent edits."""

from __future__ import annotations

import pytest

from apps.playbooks import library
from apps.playbooks.models import Revision
from tests.communications.support.templates import CONTENT, EDITOR_URL, author, published

__all__ = ["author", "published"]

pytestmark = pytest.mark.usefixtures("published")


@pytest.fixture
def editor(browser_for, author):
    return browser_for(author)


def read_form(response, **changes):
    values = {field.name: field.value() or "" for field in response.context["form"]}
    return {**values, "operation": "save", **changes}


def submit(editor, query="", **changes):
    return editor.post(EDITOR_URL, read_form(editor.get(EDITOR_URL + query), **changes))


def get_draft_texts():
    definition = library.get_definition(Revision.objects.get(state="draft"))
    return {message.name: message.text for message in definition.messages}


def test_old_url_opens_the_page(editor):
    assert editor.get("/playbooks/back/draft/sections/messages/").url == EDITOR_URL


def test_save_changes_only_the_edited_field_and_continues_to_review(editor):
    assert submit(editor, text="Changed", operation="publish").url == "/playbooks/back/revisions/2/#publish"
    assert Revision.objects.get(state="draft").content == CONTENT.replace("Starting now", "Changed")


def test_unchanged_template_creates_no_draft(editor):
    assert submit(editor, "&template=Notice").status_code == 302
    assert Revision.objects.count() == 1


def test_templates_are_deleted_and_added(editor):
    submit(editor, operation="delete")
    submit(editor, operation="delete")
    assert editor.get(EDITOR_URL).context["form"] is None
    response = submit(editor, "&new=1", name="Q&A #1", text="One\r\nTwo")
    assert get_draft_texts() == {"Q&A #1": "One\nTwo"}
    assert editor.get(response.url).context["form"].saved.name == "Q&A #1"


@pytest.mark.parametrize(
    ("field", "value"),
    [("text", "{release.nope}"), ("text", ""), ("text", "a\x07"), ("subject", "{incident.name}"), ("name", "Notice")],
)
def test_error_is_shown_on_its_field(editor, field, value):
    response = submit(editor, **{field: value})
    assert (response.status_code, Revision.objects.count()) == (422, 1)
    assert list(response.context["form"].errors) == [field]
    assert read_form(response)[field] == value


def test_concurrent_edits_of_different_templates_are_both_kept(editor):
    page = editor.get(EDITOR_URL)
    submit(editor, "&template=Notice", text="Theirs")
    editor.post(EDITOR_URL, read_form(page, text="Mine"))
    assert get_draft_texts() == {"Started": "Mine", "Notice": "Theirs"}


@pytest.mark.parametrize("their_change", [{"text": "Theirs"}, {"operation": "delete"}, {"name": "Renamed"}])
def test_conflict_keeps_the_input_and_needs_a_second_save(editor, their_change):
    page = editor.get(EDITOR_URL)
    submit(editor, **their_change)
    conflict = editor.post(EDITOR_URL, read_form(page, text="Mine"))
    assert conflict.status_code == 409
    assert "Mine" not in get_draft_texts().values()
    editor.post(EDITOR_URL, read_form(conflict))
    assert get_draft_texts()["Started"] == "Mine"


def test_autosaved_input_is_restored_until_discarded(editor):
    submit(editor, text="Unsaved", operation="autosave")
    assert read_form(editor.get(EDITOR_URL))["text"] == "Unsaved"
    assert not editor.get(f"{EDITOR_URL}&template=Notice").context["form"].is_bound
    submit(editor, operation="discard")
    assert read_form(editor.get(EDITOR_URL))["text"] == "Starting now"


def test_only_editors_can_change_templates(browser_for, ian, stella, mallory):
    html = browser_for(ian).get(EDITOR_URL).content.decode()
    assert "Starting now" in html
    assert 'name="operation"' not in html
    assert submit(browser_for(ian), text="Changed").status_code == 403
    assert browser_for(stella).get(EDITOR_URL).status_code == 403
    assert browser_for(mallory).get(EDITOR_URL).status_code == 404
