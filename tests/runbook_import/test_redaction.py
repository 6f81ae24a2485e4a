"""Secrets are removed from an imported document before it is stored, and from documents that were stored earlier."""

from __future__ import annotations

from importlib import import_module

import pytest
from django.db import connection

from apps.accounts.models import IdempotentResponse
from apps.playbooks.models import Document, Revision
from apps.runbook_import import lifecycle, stored_drafts
from apps.runbook_import.lifecycle import ChoiceChanges
from apps.runbook_import.text.passwords import redact_document
from apps.runbook_import.text.source import MAX_DOCUMENT_BYTES, decode_source
from tests.playbooks.examples import MINIMAL_PLAYBOOK
from tests.playbooks.seeds import SEEDS
from tests.support.clients import make_api_client, sign_in

migration = import_module("apps.playbooks.migrations.0008_redact_documents")

SECRET = "hunter2x"
RUNBOOK = f"# Zurück\n\n## Rollback\n\n1. Run `PGPASSWORD={SECRET} psql -f undo.sql`\n2. Check the site.\n"
REDACTED_RUNBOOK = RUNBOOK.replace(SECRET, "<secret redacted>")
KEY_HEADER = "-----BEGIN RSA PRIVATE KEY-----"
ANY_SERVICE = ChoiceChanges(answers={"service": "*"})
with_both_redactors = pytest.mark.parametrize("redact", [redact_document, migration.redact], ids=["app", "migration"])


def upload(person, text):
    return lifecycle.create_from_upload(person.organisation, by=person, data=text.encode())


def download(person, document):
    return sign_in(person, force=True).get(f"/playbooks/documents/{document.pk}/original/").content.decode()


def list_flagged_lines(document):
    return [entry["line"] for entry in document.import_report["lines"] if entry["became"] == "decision"]


def test_import_stores_no_secret(rae):
    headers = {"Idempotency-Key": "import-1"}
    response = make_api_client(rae).post("/api/v1/playbooks", RUNBOOK, content_type="text/markdown", headers=headers)
    assert response.status_code == 201
    document = Document.objects.get()
    assert bytes(document.original).decode() == REDACTED_RUNBOOK
    assert download(rae, document) == REDACTED_RUNBOOK
    assert SECRET not in Revision.objects.get().content
    assert SECRET not in IdempotentResponse.objects.get().body


def test_redacted_line_stays_flagged_after_a_choice(rae):
    document = upload(rae, RUNBOOK)
    assert list_flagged_lines(document) == [5]
    assert list_flagged_lines(lifecycle.choose(document, by=rae, changes=ANY_SERVICE)) == [5]


@with_both_redactors
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
@pytest.mark.parametrize("line_break", ["\n", "\r\n", "\r"])
def test_redaction_keeps_the_other_text_and_the_line_breaks(redact, encoding, line_break):
    data = RUNBOOK.replace("\n", line_break).encode(encoding)
    assert redact(data).decode() == REDACTED_RUNBOOK.replace("\n", line_break)


@with_both_redactors
@pytest.mark.parametrize(
    "text",
    [
        f"{'word ' * 2000}PGPASSWORD={SECRET}",
        f"password:\u00a0\x1b[1m{SECRET}\x1b[0m",
        f"<!-- postgres://app:{SECRET}@db/app -->",
        f"Authorization: Basic {SECRET}{SECRET}",
        f"{KEY_HEADER}\n{SECRET}\n-----END RSA PRIVATE KEY-----",
        f"{KEY_HEADER}\n{SECRET * 8}\n{SECRET}==",
    ],
    ids=["long line", "colour codes", "comment", "header", "private key", "truncated private key"],
)
def test_secret_is_removed_and_lines_keep_their_numbers(redact, text):
    data = f"{text}\n1. Check the site.".encode()
    redacted = redact(data)
    assert SECRET.encode() not in redacted
    assert decode_source(redacted).lines.index("1. Check the site.") == text.count("\n") + 1
    assert redact(redacted) == redacted


@with_both_redactors
@pytest.mark.parametrize("value", ["swordfish", "pg123", "'correct horse battery'", '"correct horse battery"'])
def test_password_in_a_shell_assignment_is_removed_even_if_it_looks_like_a_word(redact, value):
    assert redact(RUNBOOK.replace(SECRET, value).encode()).decode() == REDACTED_RUNBOOK


@with_both_redactors
@pytest.mark.parametrize("value", ["PASSWORD", "$DB_PASSWORD", '"$(vault read db)"', "<password>", "''", ""])
def test_placeholder_in_a_shell_assignment_is_kept(redact, value):
    data = RUNBOOK.replace(SECRET, value).encode()
    assert redact(data) == data


@with_both_redactors
def test_document_without_secrets_is_kept_byte_for_byte(redact):
    documents = [path.read_bytes() for path in SEEDS.values()]
    documents.append("# Basic troubleshooting\r\n\r\n1. Zurück".encode("utf-8-sig"))
    assert [redact(data) for data in documents] == documents


def test_document_that_outgrows_the_upload_limit_still_takes_choices(rae):
    padding = "x" * (MAX_DOCUMENT_BYTES - len(RUNBOOK.encode()))
    document = upload(rae, RUNBOOK + padding)
    assert len(document.original) > MAX_DOCUMENT_BYTES
    assert lifecycle.choose(document, by=rae, changes=ANY_SERVICE).choices["answers"] == {"service": "*"}


def test_complete_playbook_opens_although_redaction_breaks_its_yaml(rae):
    document = upload(rae, f"{MINIMAL_PLAYBOOK}# {KEY_HEADER}\n")
    assert KEY_HEADER not in download(rae, document)
    assert list_flagged_lines(document) == [MINIMAL_PLAYBOOK.count("\n") + 1]
    assert sign_in(rae, force=True).get(f"/playbooks/documents/{document.pk}/").status_code == 200


def test_migration_redacts_stored_documents(rae):
    document = upload(rae, RUNBOOK)
    draft_content = stored_drafts.list_drafts(document)[0].content
    Document.objects.update(original=RUNBOOK.encode("utf-16"))

    with connection.schema_editor() as schema_editor:
        migration.redact_documents(None, schema_editor)

    document.refresh_from_db()
    assert bytes(document.original).decode() == REDACTED_RUNBOOK
    document = lifecycle.choose(document, by=rae, changes=ANY_SERVICE)
    assert stored_drafts.list_drafts(document)[0].content == draft_content
    assert list_flagged_lines(document) == [5]
