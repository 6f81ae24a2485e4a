"""Clients as a list: out of a customer database or an account book."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from apps.accounts.bulk_import.kinds import Asked, Cells, Entry, Judge, Kind
from apps.accounts.bulk_import.table import Column
from apps.accounts.parsing.whitespace import one_line
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.deployments import validation
from apps.incidents import terms

COLUMNS = (
    Column("name", (
        "client", "client name", "customer", "customer name", "company", "company name", "account", "account name",
        "agency", "tenant", "organisation", "organization", "kunde", "kundenname", "firma", "nom", "société", "nombre",
        "cliente", "empresa", "klant", "bedrijf", "nome", "azienda", "顧客名",
    ), needed=True),
)  # fmt: skip


def clients_judged(asked: Asked) -> Judge:
    """Read who is named already; return what a row of the list means."""
    known = {one.name.casefold(): one.name for one in terms.clients(asked.organisation.pk)}

    def judge(cells: Cells) -> Entry:
        name = one_line(validation.name(cells.get("name", ""), "name", limit=120))
        here = known.get(name.casefold())
        return Entry(name.casefold(), name, name, f"Is named already, as {here}." if here else "")

    return judge


def add_clients(asked: Asked, found: Sequence[str]) -> str:
    """Name them beside those that are named already."""
    names = [one.name for one in terms.clients(asked.organisation.pk)]
    terms.name_clients(asked.organisation, by=asked.by, names=[*names, *found])
    return "Incidents can name them from now on."


def clients_kept(asked: Asked) -> Iterator[Mapping[str, str]]:
    """Yield the clients, as the same list."""
    return ({"name": one.name} for one in terms.clients(asked.organisation.pk))


CLIENTS = Kind(
    slug="clients",
    one="client",
    many="clients",
    lead="The names of those you serve: agencies, tenants, or other clients.",
    place="Severities and clients",
    back="incidents:terms",
    columns=COLUMNS,
    may=lambda by: may(by, ADMINISTER),
    judging=clients_judged,
    keep=add_clients,
    kept=clients_kept,
    most=terms.MOST_CLIENTS,
    alone=("name",),
)
