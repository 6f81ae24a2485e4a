"""Bulk import of clients."""

from __future__ import annotations

import pytest

from apps.core.exceptions import ForbiddenError
from apps.core.parsing import ParseError
from apps.incidents.lifecycle import terms
from apps.incidents.lifecycle.client_import import CLIENT_IMPORT
from apps.timeline.audit_log import SYSTEM
from apps.web.bulk_import.importer import ImportContext
from apps.web.bulk_import.preview import apply_import, build_preview
from apps.web.bulk_import.table import parse_table
from tests.accounts.factories import PersonFactory


def test_import_adds_to_existing_clients(environment, ian):
    admin = PersonFactory(organisation=environment.organisation, roles=["admin"])
    terms.set_clients(environment.organisation, by=SYSTEM, names=["Acme"])
    import_request = ImportContext(environment.organisation, admin)
    # A comma-separated list, then a CSV file with a German header. Each repeats "Acme", which is skipped.
    for text in ("acme, Globex, Initech", 'Kunde\nACME\n"Lee, Ann and Partners"\n'):
        preview = build_preview(CLIENT_IMPORT, import_request, text.encode())
        assert len(preview.skipped_rows) == 1
        apply_import(preview, import_request)
    names = [client.name for client in terms.list_clients(environment.organisation_id)]
    assert names == ["Acme", "Globex", "Initech", "Lee, Ann and Partners"]
    with pytest.raises(ForbiddenError):
        build_preview(CLIENT_IMPORT, ImportContext(environment.organisation, ian), b"Hooli")


def test_table_without_a_known_heading_is_not_read_as_a_list_of_names():
    for separator in (",", ";", "\t"):
        with pytest.raises(ParseError):
            parse_table(f"Business{separator}Status\nAcme{separator}active", CLIENT_IMPORT.columns, ("name",))
    table = parse_table("Acme, Inc.\nLee, Ann and Partners", CLIENT_IMPORT.columns, ("name",))
    assert [row.cells["name"] for row in table.rows] == ["Acme, Inc.", "Lee, Ann and Partners"]
