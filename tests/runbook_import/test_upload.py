"""Uploading a document creates drafts and a line-by-line report, and preserves the original."""

from __future__ import annotations

import pytest
from django.core.files.uploadedfile import SimpleUploadedFile

from apps.playbooks.lifecycle import create_draft
from apps.playbooks.models import Document, Playbook, Revision
from apps.runbook_import import lifecycle, stored_drafts
from apps.timeline.models import Event
from tests.playbooks.examples import MINIMAL_PLAYBOOK
from tests.playbooks.seeds import SEEDS
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.core

URL = "/api/v1/playbooks"
RUNBOOK = SEEDS["decision-tree"].read_bytes()  # a sample runbook with three procedures


def post_markdown(client, content=RUNBOOK, **kwargs):
    return client.post(URL, content, content_type="text/markdown", **kwargs)


def test_api_import_returns_drafts_and_line_report(rae):
    client = make_api_client(rae)
    response = post_markdown(client)
    assert response.status_code == 201, response.content
    body = response.json()
    assert (body["slug"], body["revision"], body["state"]) == ("loans-api-rollback", 1, "draft")
    document = body["document"]
    assert [draft["slug"] for draft in document["drafts"]] == [
        "loans-api-rollback",
        "ledger-database-restore",
        "kiosk-image-rollback",
    ]
    restore_line = RUNBOOK.splitlines().index(b"2. Load the nightly dump:") + 1
    restore = next(line for line in document["lines"] if line["line"] == restore_line)
    # The line became a manual ("person") step of the database restore draft.
    assert (restore["outcome"], restore["draft"]) == ("person", "ledger-database-restore")
    assert client.get(f"{URL}/documents/{document['id']}").json() == document
    assert Event.objects.filter(kind="playbook.imported").count() == 3


def test_original_document_is_returned_unchanged(rae, mallory):
    for path in SEEDS.values():
        document = lifecycle.create_from_upload(rae.organisation, by=rae, data=path.read_bytes())
        url = f"/playbooks/documents/{document.pk}/original/"
        assert sign_in(rae, force=True).get(url).content == path.read_bytes()
    # Mallory belongs to another organisation.
    assert sign_in(mallory, force=True).get(url).status_code == 404


def test_reimport_revises_same_playbooks_and_avoids_existing_slugs(rae):
    # A hand-written playbook already has one of the document's slugs, so the import appends "-2".
    existing_text = MINIMAL_PLAYBOOK.replace("portal-release-rollback", "ledger-database-restore")
    create_draft(rae.organisation, by=rae, content=existing_text)
    # The second import creates revision 2 of the playbooks from the first.
    for number in (1, 2):
        document = lifecycle.create_from_upload(rae.organisation, by=rae, data=RUNBOOK)
        revision_numbers = {revision.playbook.slug: revision.number for revision in stored_drafts.list_drafts(document)}
        assert revision_numbers["loans-api-rollback"] == number
        assert revision_numbers["ledger-database-restore-2"] == number
    assert Revision.objects.get(playbook__slug="ledger-database-restore").content == existing_text
    # Each report line names its draft, or "" if it belongs to none.
    assert {line["draft"] for line in document.import_report["lines"]} == {"", *revision_numbers}


@pytest.mark.parametrize(
    ("content", "status"),
    [(b"", 422), (b"# Only a title", 422), (b"\x00\x01\x02\x03", 422), (b"a\n" * 5_001, 422), (b"a" * 300_000, 413)],
    ids=["empty", "no steps", "binary", "too many lines", "too large"],
)
def test_invalid_document_is_rejected_and_nothing_is_saved(rae, content, status):
    response = post_markdown(make_api_client(rae), content)
    assert response.status_code == status
    assert response.json()["detail"].endswith("Nothing was saved.")
    assert not Document.objects.exists()
    assert not Playbook.objects.exists()


def test_very_large_api_upload_names_the_document_limit(rae):
    response = post_markdown(make_api_client(rae), b"a" * 20_000_000)
    assert response.status_code == 413
    assert "256 KB" in response.json()["detail"]


def test_import_needs_edit_permission_but_viewing_does_not(rae, ivo, sam, mallory):
    assert post_markdown(make_api_client(ivo)).status_code == 403
    assert sign_in(ivo, force=True).get("/playbooks/documents/new/").status_code == 403
    document = lifecycle.create_from_upload(rae.organisation, by=rae, data=RUNBOOK)
    url = f"/playbooks/documents/{document.pk}/"
    # Editor, read-only user, stakeholder without access, and a user of another organisation.
    statuses = {person: sign_in(person, force=True).get(url).status_code for person in (rae, ivo, sam, mallory)}
    assert statuses == {rae: 200, ivo: 200, sam: 403, mallory: 404}
    assert make_api_client(mallory).get(f"{URL}/documents/{document.pk}").status_code == 404


def test_uploaded_or_pasted_document_shows_import_report(rae):
    client = sign_in(rae, force=True)
    upload_response = client.post(
        "/playbooks/documents/", {"file": SimpleUploadedFile("plan.md", RUNBOOK), "text": ""}, follow=True
    )
    assert upload_response.status_code == 200
    html = upload_response.content.decode()
    assert "Library loans on-call guide" in html
    assert "Load the nightly dump" in html
    assert "📚 Loans incident" in html
    # The filter shows only lines that need a decision.
    decisions = client.get(upload_response.redirect_chain[0][0] + "?show=decision").content.decode()
    assert "Some severities may have no approvers listed." in decisions
    assert "Load the nightly dump" not in decisions
    assert (
        "Imported from Library loans on-call guide."
        in client.get("/playbooks/loans-api-rollback/draft/").content.decode()
    )
    paste_response = client.post("/playbooks/documents/", {"text": "# Way back\n\n1. `vercel rollback`\n"}, follow=True)
    assert "1 playbook from 2 lines." in " ".join(paste_response.content.decode().split())


@pytest.mark.parametrize(
    ("form_data", "reason"),
    [
        ({"text": "  "}, "Choose a file or paste the document text"),
        ({"file": SimpleUploadedFile("big.md", b"a" * 20_000_000)}, "exceeds the 256 KB limit"),
        ({"file": SimpleUploadedFile("x.png", b"\x89PNG\r\n\x1a\n\x00\x00\x00\rIHDR")}, "Only Markdown and plain text"),
        ({"file": SimpleUploadedFile("x.md", "# Zurück".encode("cp1252"))}, "Save as UTF-8"),
        ({"file": SimpleUploadedFile("empty.md", b"")}, "The document is empty"),
    ],
)
def test_upload_page_shows_validation_error(rae, form_data, reason):
    response = sign_in(rae, force=True).post("/playbooks/documents/", form_data)
    assert response.status_code == 422
    assert reason in response.content.decode()


@pytest.mark.parametrize("text", ["# Only a title", "1. Step\n" * 5_001, "a" * 300_000], ids=["steps", "lines", "size"])
def test_rejected_paste_stays_in_the_form(rae, text):
    response = sign_in(rae, force=True).post("/playbooks/documents/", {"text": text})
    assert response.status_code == 422
    assert text in response.content.decode()


def test_oversized_paste_returns_413_with_message(rae):
    response = sign_in(rae, force=True).post("/playbooks/documents/", {"text": "a" * 1_200_000})
    assert response.status_code == 413
    assert "exceeds the 1 MB limit" in response.content.decode()


def test_html_is_escaped_and_secrets_are_redacted_on_every_tab(rae):
    text = "# <script>alert(1)</script>\n\n1. Click <img src=x onerror=alert(2)>\n2. `psql postgres://app:hunter2x@db/app`\n"
    client = sign_in(rae, force=True)
    url = client.post("/playbooks/documents/", {"text": text})["Location"]
    for tab in ("outline", "playbooks", "lines"):
        html = client.get(url, {"tab": tab}).content.decode()
        assert "psql postgres://app:" in html
        assert [fragment for fragment in ("<script>alert", "<img", "hunter2x") if fragment in html] == []


def test_complete_playbook_has_only_a_line_report(rae):
    client = sign_in(rae, force=True)
    response = client.post("/playbooks/documents/", {"text": MINIMAL_PLAYBOOK}, follow=True)
    assert (response.context["tab"], response.context["is_outdated"]) == ("lines", False)
    assert b"/playbooks/portal-release-rollback/revisions/1/" in response.content
    assert client.post(f"{response.request['PATH_INFO']}choices/", {"answers": "service=*"}).status_code == 409
