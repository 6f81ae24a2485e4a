"""Documents that earlier releases stored in other encodings read the same after their conversion to UTF-8."""

import codecs
from importlib import import_module

import pytest
from django.db import connection

from apps.playbooks.models import Document
from apps.runbook_import import lifecycle, stored_drafts
from apps.runbook_import.lifecycle import ChoiceChanges
from apps.runbook_import.text.source import decode_source
from tests.playbooks.seeds import SEEDS
from tests.support.clients import sign_in

migration = import_module("apps.playbooks.migrations.0013_convert_documents_to_utf8")

RUNBOOK = "# Zurück\r\n\r\n## Rollback\r\n\r\n1. Open the “Größe” page – now.\r\n2. Check the site.\r\n"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "cp1252"])
def test_converted_document_opens_and_rebuilds_the_same_draft(rae, encoding):
    document = lifecycle.create_from_upload(rae.organisation, by=rae, data=RUNBOOK.encode())
    draft_content = stored_drafts.list_drafts(document)[0].content
    Document.objects.update(original=RUNBOOK.encode(encoding))

    with connection.schema_editor() as schema_editor:
        migration.convert_documents(None, schema_editor)

    browser = sign_in(rae, force=True)
    assert "Größe" in browser.get(f"/playbooks/documents/{document.pk}/?tab=lines").content.decode()
    assert browser.get(f"/playbooks/documents/{document.pk}/original/").content.decode("utf-8-sig") == RUNBOOK
    document = lifecycle.choose(document, by=rae, changes=ChoiceChanges(answers={"service": "*"}))
    assert stored_drafts.list_drafts(document)[0].content == draft_content


@pytest.mark.parametrize(
    ("stored", "line"),
    [
        (codecs.BOM_UTF16_BE + "Zurück".encode("utf-16-be"), "Zurück"),
        (codecs.BOM_UTF8 + b"Zur\xfcck", "Zur\ufffdck"),
        ("Zurück".encode("utf-16")[:-1], "Zurüc\ufffd"),
        (b"Zur\xfcck \x81", "Zurück \ufffd"),
    ],
)
def test_unusual_or_damaged_document_keeps_its_text(stored, line):
    converted = migration.convert_to_utf8(stored)
    assert decode_source(converted).lines == (line,)
    assert migration.convert_to_utf8(converted) == converted


def test_utf8_document_is_kept_byte_for_byte():
    documents = [RUNBOOK.encode("utf-8-sig"), *(path.read_bytes() for path in SEEDS.values())]
    assert [migration.convert_to_utf8(data) for data in documents] == documents
