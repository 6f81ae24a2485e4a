"""Converts stored documents to UTF-8, with a frozen copy of the decoding that releases up to 0.11.0 used.

The text stays the same, so reports, choices and draft hashes remain valid. No hash covers the stored bytes.
"""

import codecs

from django.db import migrations

BYTE_ORDER_MARKS = {codecs.BOM_UTF8: "utf-8", codecs.BOM_UTF16_LE: "utf-16-le", codecs.BOM_UTF16_BE: "utf-16-be"}


def convert_to_utf8(data: bytes) -> bytes:
    for bom, encoding in BYTE_ORDER_MARKS.items():
        if data.startswith(bom):
            return data.removeprefix(bom).decode(encoding, "replace").encode("utf-8-sig")
    sample = data[:400]
    if sample.count(b"\x00") > len(sample) / 3:
        return data.decode("utf-16-be" if data.startswith(b"\x00") else "utf-16-le", "replace").encode()
    try:
        data.decode("utf-8")
    except UnicodeDecodeError:
        return data.decode("cp1252", "replace").encode()
    return data


def convert_documents(apps, schema_editor):
    with schema_editor.connection.cursor() as cursor:
        cursor.execute("SELECT id FROM playbooks_document")
        for (document_id,) in cursor.fetchall():
            cursor.execute("SELECT original FROM playbooks_document WHERE id = %s", [document_id])
            original = bytes(cursor.fetchone()[0])
            converted = convert_to_utf8(original)
            if converted != original:
                cursor.execute("UPDATE playbooks_document SET original = %s WHERE id = %s", [converted, document_id])


class Migration(migrations.Migration):
    dependencies = [("playbooks", "0012_revision_authors")]
    operations = [migrations.RunPython(convert_documents, migrations.RunPython.noop)]
