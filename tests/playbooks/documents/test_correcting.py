"""What somebody corrects beside a document is done in its drafts at once, and can be taken back."""

from __future__ import annotations

import pytest

from apps.playbooks import document_import, lifecycle
from apps.playbooks.models import Document, Revision
from apps.timeline.exceptions import Forbidden, Refused, Unacceptable
from tests.playbooks.conftest import browser, program

TEXT = b"""# Shop rollback

## Rollback steps

1. Delete the keys of the cache with `redis-cli --scan --pattern 'share:*' | xargs redis-cli unlink`
2. Open the shop
3. The shop sells bread.

## Data

1. Restore the tables
"""


@pytest.fixture
def document(rae) -> Document:
    return document_import.bring(rae.organisation, by=rae, data=TEXT)


def test_a_line_goes_where_somebody_puts_it(rae, document):
    document_import.correct(document, by=rae, line=7, wish="background")
    document.refresh_from_db()
    draft = Revision.objects.get(document=document, playbook__slug="shop-rollback")
    assert 'background: "- The shop sells bread."' in draft.content
    assert draft.edits == 1
    assert next(line["text"] for line in document.account["lines"] if line["line"] == 7).startswith("Background")
    document_import.correct(document, by=rae, line=7, wish="part")
    draft.refresh_from_db()
    assert "background" not in draft.content
    assert "{name: Open the shop, human: The shop sells bread.}" in draft.content


def test_nothing_that_deletes_is_taken_unasked_and_one_press_takes_it_and_gives_it_back(rae, document):
    draft = Revision.objects.get(document=document)
    assert "use:" not in draft.content
    page = f"/playbooks/documents/{document.pk}/"
    client = browser(rae)
    assert "Delete the cache&#x27;s keys that begin with “share:”" in client.get(page).content.decode()
    after = client.post(f"{page}corrections/", {"wish": "5 cache.delete_prefix"})
    assert (after.status_code, after["Location"]) == (302, f"{page}#line-5")
    draft.refresh_from_db()
    assert "use: cache.delete_prefix" in draft.content
    assert 'prefix: "share:"' in draft.content
    assert "Let a person do it" in client.get(page).content.decode()
    client.post(f"{page}corrections/", {"wish": "5 person"})
    draft.refresh_from_db()
    assert "use:" not in draft.content


def test_a_procedure_more_or_less_is_a_draft_more_or_less(rae, document):
    assert document_import.drafts_of(document)[0].playbook.slug == "shop-rollback"
    document_import.correct(document, by=rae, line=9, wish="procedure")
    assert {one.playbook.slug for one in document_import.drafts_of(document)} >= {"shop-rollback-data"}
    assert len(document_import.drafts_of(document)) == 2
    document_import.correct(document, by=rae, line=9, wish="step")
    assert [one.playbook.slug for one in document_import.drafts_of(document)] == ["shop-rollback"]


def test_what_was_changed_in_the_editor_is_never_written_over(rae, document):
    draft = Revision.objects.get(document=document)
    mine = draft.content.replace("Open the shop", "Open the shop and look")
    lifecycle.revise(draft, by=rae, content=mine, edits=draft.edits)
    with pytest.raises(Refused, match="changed in the editor since"):
        document_import.correct(document, by=rae, line=7, wish="out")
    draft.refresh_from_db()
    assert draft.content == mine


def test_who_may_not_edit_or_asks_for_nonsense_changes_nothing(rae, ivo, mallory, document):
    with pytest.raises(Forbidden):
        document_import.correct(document, by=ivo, line=7, wish="out")
    with pytest.raises(Unacceptable, match="Nothing was changed"):
        document_import.correct(document, by=rae, line=7, wish="hosting.destroy")
    for wish in ("", "7", "x step", "99999999 step", "7 step step"):
        assert browser(rae).post(f"/playbooks/documents/{document.pk}/corrections/", {"wish": wish}).status_code == 422
    assert (
        program(mallory)
        .post(
            f"/api/v1/playbooks/documents/{document.pk}/corrections",
            {"line": 7, "wish": "out"},
            content_type="application/json",
        )
        .status_code
        == 404
    )
    answer = program(rae).post(
        f"/api/v1/playbooks/documents/{document.pk}/corrections",
        {"line": 7, "wish": "out"},
        content_type="application/json",
    )
    assert answer.status_code == 200, answer.content
    assert next(line for line in answer.json()["lines"] if line["line"] == 7)["text"].startswith("Left out")


def test_the_last_step_cannot_be_taken_away(rae):
    document = document_import.bring(rae.organisation, by=rae, data=b"# Way back\n\n1. Go back\n")
    with pytest.raises(Unacceptable, match="tells what to do"):
        document_import.correct(document, by=rae, line=3, wish="out")


def test_two_documents_of_one_name_are_two_playbooks_and_a_new_state_is_a_new_draft(rae):
    trains = b"# Rollback procedure\n\n1. Stop the trains.\n2. Put the old timetable back.\n"
    bakery = b"# Rollback procedure\n\n1. Close the till.\n2. Print the old price list.\n"
    found = [
        document_import.drafts_of(document_import.bring(rae.organisation, by=rae, data=data))[0]
        for data in (trains, bakery, trains + b"3. Tell the stations.\n")
    ]
    assert [(one.playbook.slug, one.number) for one in found] == [
        ("rollback-procedure", 1),
        ("rollback-procedure-2", 1),
        ("rollback-procedure", 2),
    ]


def test_a_document_of_an_earlier_version_is_shown_and_says_why_it_takes_no_corrections(rae, document):
    del document.account["drafts"]
    document.save()
    page = browser(rae).get(f"/playbooks/documents/{document.pk}/").content.decode()
    assert "An earlier version read this document" in page
    assert "Delete the keys of the cache" in page
    with pytest.raises(Refused, match="Import it again"):
        document_import.correct(document, by=rae, line=7, wish="out")
