"""A document that somebody brings in: drafts in one answer, the account beside them, and nothing lost."""

from __future__ import annotations

import pytest
from django.core.files.uploadedfile import SimpleUploadedFile

from apps.playbooks import document_import, lifecycle
from apps.playbooks.models import Document, Playbook, Revision
from apps.timeline.models import Event
from tests.playbooks.conftest import browser, program
from tests.playbooks.examples import SMALLEST
from tests.playbooks.seeds import SEEDS

URL = "/api/v1/playbooks"
DERRIMUT = SEEDS["derrimut"].read_bytes()


def send(client, data=DERRIMUT, **more):
    return client.post(URL, data, content_type="text/markdown", **more)


def test_a_program_gets_the_first_draft_with_the_others_and_every_line_named(rae):
    client = program(rae)
    made = send(client)
    assert made.status_code == 201, made.content
    answer = made.json()
    assert (answer["slug"], answer["revision"], answer["state"]) == ("vercel-deployment-rollback", 1, "draft")
    document = answer["document"]
    assert [draft["slug"] for draft in document["drafts"]] == [
        "vercel-deployment-rollback",
        "convex-backend-rollback",
        "database-restore-from-backup",
        "environment-variable-rollback",
    ]
    restore_line = DERRIMUT.splitlines().index(b"# STEP 7: Start the restore") + 1
    restore = next(line for line in document["lines"] if line["line"] == restore_line)
    assert (restore["became"], restore["draft"]) == ("person", "database-restore-from-backup")
    assert client.get(f"{URL}/documents/{document['id']}").json() == document
    assert Event.objects.filter(kind="playbook.imported").count() == 4


def test_the_document_comes_back_byte_for_byte(rae, mallory):
    for path in SEEDS.values():
        document = document_import.bring(rae.organisation, by=rae, data=path.read_bytes())
        address = f"/playbooks/documents/{document.pk}/original/"
        assert browser(rae).get(address).content == path.read_bytes()
    assert browser(mallory).get(address).status_code == 404


def test_importing_again_drafts_the_same_playbooks_again_and_takes_no_foreign_name(rae):
    mine = SMALLEST.replace("portal-release-rollback", "database-restore-from-backup")
    lifecycle.draft(rae.organisation, by=rae, content=mine)
    for number in (1, 2):
        document = document_import.bring(rae.organisation, by=rae, data=DERRIMUT)
        found = {revision.playbook.slug: revision.number for revision in document_import.drafts_of(document)}
        assert found["vercel-deployment-rollback"] == number
        assert found["database-restore-from-backup-2"] == number
    assert Revision.objects.get(playbook__slug="database-restore-from-backup").content == mine
    assert {line["draft"] for line in document.account["lines"]} == {"", *found}


@pytest.mark.parametrize(
    ("data", "status"),
    [(b"", 422), (b"# Only a title", 422), (b"\x00\x01\x02\x03", 422), (b"a\n" * 6_000, 422), (b"a" * 300_000, 413)],
)
def test_what_is_no_document_gets_a_reason_and_leaves_nothing(rae, data, status):
    answer = send(program(rae), data)
    assert answer.status_code == status
    assert answer.json()["detail"].endswith("Nothing was saved.")
    assert not Document.objects.exists()
    assert not Playbook.objects.exists()


def test_who_may_not_edit_may_not_import_but_may_read(rae, ivo, sam, mallory):
    assert send(program(ivo)).status_code == 403
    assert browser(ivo).get("/playbooks/documents/new/").status_code == 403
    document = document_import.bring(rae.organisation, by=rae, data=DERRIMUT)
    address = f"/playbooks/documents/{document.pk}/"
    statuses = {who: browser(who).get(address).status_code for who in (rae, ivo, sam, mallory)}
    assert statuses == {rae: 200, ivo: 200, sam: 403, mallory: 404}
    assert program(mallory).get(f"{URL}/documents/{document.pk}").status_code == 404


def test_a_file_or_pasted_text_shows_its_account_and_leads_to_the_editor(rae):
    client = browser(rae)
    by_file = client.post(
        "/playbooks/documents/", {"file": SimpleUploadedFile("plan.md", DERRIMUT), "text": ""}, follow=True
    )
    assert by_file.status_code == 200
    page = by_file.content.decode()
    assert "Derrimut Rollback Runbook" in page
    assert "Start the restore" in page
    assert "🚨 HEADS UP" in page
    decisions = client.get(by_file.redirect_chain[0][0] + "?show=decision").content.decode()
    assert "Who approves at the severities that are not named?" in decisions
    assert "Start the restore" not in decisions
    assert (
        "Made from Derrimut Rollback Runbook."
        in client.get("/playbooks/vercel-deployment-rollback/draft/").content.decode()
    )
    pasted = client.post("/playbooks/documents/", {"text": "# Way back\n\n1. `vercel rollback`\n"}, follow=True)
    assert "1 draft with 1 step from" in " ".join(pasted.content.decode().split())


@pytest.mark.parametrize(
    ("sent", "reason"),
    [
        ({"text": "  "}, "Choose a file, or paste the text"),
        ({"file": SimpleUploadedFile("big.md", b"a" * 10_000_000)}, "is larger than 256 KB"),
        ({"file": SimpleUploadedFile("x.png", b"\x89PNG\r\n\x1a\n\x00\x00\x00\rIHDR")}, "This is not a text"),
        ({"file": SimpleUploadedFile("empty.md", b"")}, "The document is empty"),
    ],
)
def test_a_page_says_what_is_wrong_with_what_was_sent(rae, sent, reason):
    answer = browser(rae).post("/playbooks/documents/", sent)
    assert answer.status_code == 422
    assert reason in answer.content.decode()


def test_pasting_more_than_any_page_takes_is_answered_in_words(rae):
    answer = browser(rae).post("/playbooks/documents/", {"text": "a" * 1_200_000})
    assert answer.status_code == 413
    assert "larger than 1 MB" in answer.content.decode()


def test_hostile_words_are_shown_as_words(rae):
    text = "# <script>alert(1)</script>\n\n1. Click <img src=x onerror=alert(2)>\n"
    answer = browser(rae).post("/playbooks/documents/", {"text": text}, follow=True)
    assert answer.status_code == 200
    assert b"<script>alert" not in answer.content
    assert b"<img" not in answer.content
