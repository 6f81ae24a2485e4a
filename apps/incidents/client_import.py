"""Bulk import of clients, for example from a customer database or an accounting export."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from apps.accounts.bulk_import.importer import Cells, ImportContext, ImportEntry, Importer, RowParser
from apps.accounts.bulk_import.table import Column
from apps.accounts.parsing.whitespace import normalise_whitespace
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.deployments import validation
from apps.incidents import terms

COLUMNS = (
    Column(
        "name",
        (
            "client",
            "client name",
            "customer",
            "customer name",
            "company",
            "company name",
            "account",
            "account name",
            "agency",
            "tenant",
            "organisation",
            "organization",
            "kunde",
            "kundenname",
            "firma",
            "nom",
            "société",
            "nombre",
            "cliente",
            "empresa",
            "klant",
            "bedrijf",
            "nome",
            "azienda",
            "顧客名",
        ),
        required=True,
    ),
)


def build_row_parser(context: ImportContext) -> RowParser:
    """Load the existing clients, and return a function that parses one row and flags duplicates."""
    existing_names = {client.name.casefold(): client.name for client in terms.list_clients(context.organisation.pk)}

    def parse_row(cells: Cells) -> ImportEntry:
        name = normalise_whitespace(validation.clean_name(cells.get("name", ""), "name", limit=120))
        existing_name = existing_names.get(name.casefold())
        duplicate_message = f"Already exists as {existing_name}." if existing_name else ""
        return ImportEntry(name.casefold(), name, name, duplicate_message)

    return parse_row


def add_clients(context: ImportContext, new_names: Sequence[str]) -> str:
    """Add the imported clients to the existing ones."""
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
    list_url_name="incidents:terms",
    columns=COLUMNS,
    may=lambda by: may(by, ADMINISTER),
    build_row_parser=build_row_parser,
    save_rows=add_clients,
    export_rows=export_clients,
    max_rows=terms.MAX_CLIENTS,
    default_columns=("name",),
)
