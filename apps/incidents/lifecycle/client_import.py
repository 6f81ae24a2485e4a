"""Bulk import of clients, for example from a customer database or an accounting export."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence

from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.core.parsing.text import clean_name
from apps.core.parsing.whitespace import normalise_whitespace
from apps.incidents.lifecycle import terms
from apps.web.bulk_import import (
    ACCOUNT_STATUS_COLUMN,
    Column,
    ImportContext,
    ImportEntry,
    Importer,
    Row,
    RowParser,
    Selection,
    read_account_status,
)

IDENTIFIER_RE = re.compile(r"[A-Za-z]{0,5}[-_#]?[0-9][0-9-]*|[a-z]{2,5}_[A-Za-z0-9]{8,}")  # 1042, C-1042, cus_Nf3kP9aQ
COLUMNS = (
    # Next to a company, “Name” is the contact person.
    Column("name", (
        "client name", "client", "company name", "company", "customer name", "customer", "account name",
        "organisation name", "organization name", "firma", "kundenname", "kunde", "société", "empresa", "cliente",
        "bedrijf", "klant", "azienda", "顧客名", "name", "nom", "nombre", "nome", "organisation", "organization",
        "account", "agency", "tenant",
    ), required=True, accepts=lambda cell: "@" not in cell and not IDENTIFIER_RE.fullmatch(cell),
        selection=Selection.FIRST_VALUE),
    ACCOUNT_STATUS_COLUMN,
)  # fmt: skip


def build_row_parser(context: ImportContext) -> RowParser:
    """Load the existing clients, and return a function that parses one row and flags duplicates."""
    existing_names = {client.name.casefold(): client.name for client in terms.list_clients(context.organisation.pk)}

    def parse_row(row: Row) -> ImportEntry:
        status = read_account_status(row)
        if status.skip_reason:
            return ImportEntry.for_skipped_row(row, status.skip_reason)
        name = normalise_whitespace(clean_name(row.cells.get("name", ""), "name", limit=120))
        key = name.casefold()
        existing_name = existing_names.get(key)
        duplicate_message = f"Already exists as {existing_name}." if existing_name else ""
        return ImportEntry(
            key=key,
            summary=name,
            value=name,
            skip_reason=duplicate_message,
            details={"status": status.label},
            warnings=status.warnings,
        )

    return parse_row


def add_clients(context: ImportContext, new_names: Sequence[str]) -> str:
    """Add the imported clients to the existing ones, and return a message for the user."""
    existing_names = [client.name for client in terms.list_clients(context.organisation.pk)]
    terms.set_clients(context.organisation, by=context.by, names=[*existing_names, *new_names])
    return "You can now mark these clients as affected in incidents."


def export_clients(context: ImportContext) -> Iterator[Mapping[str, str]]:
    """Yield the current clients in the import format."""
    return ({"name": client.name} for client in terms.list_clients(context.organisation.pk))


CLIENT_IMPORT = Importer(
    slug="clients",
    singular="client",
    plural="clients",
    intro="Import client names, such as agencies or tenants.",
    list_title="Severities and clients",
    list_url_name="incidents:settings",
    columns=COLUMNS,
    may=lambda by: may(by, ADMINISTER),
    build_row_parser=build_row_parser,
    save_rows=add_clients,
    export_rows=export_clients,
    max_rows=terms.MAX_CLIENTS,
    default_columns=("name",),
)
