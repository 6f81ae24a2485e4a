"""Says of connections that they lead to what production uses too, for the pages about connections."""

from __future__ import annotations

from typing import Any

from apps.deployments.production.reach import Use, uses_of_production
from apps.providers.connections.target_accounts import accounts_of
from apps.providers.models import Connection
from rollback_portal.sdk.account_identity.account import ANYTHING, Account

COUNTS = "What is done through it counts as done in production."


def remarks(organisation_id: Any) -> dict[Any, list[str]]:
    """Return a sentence for each connection that leads to production and is not production's own. Three queries."""
    production = uses_of_production(organisation_id)
    own = {use.connection.pk for use in production if not use.once}
    found = {}
    for connection in Connection.objects.filter(organisation_id=organisation_id).exclude(pk__in=own):
        accounts = accounts_of(connection)
        shared = next((use for use in production if use.acts_on(accounts)), None)
        if shared:
            found[connection.pk] = [f"{_where(connection, accounts, shared)} {COUNTS}"]
    return found


def _where(connection: Connection, accounts: tuple[Account, ...], shared: Use) -> str:
    if shared.connection.pk == connection.pk:
        return "Production used what this leads to, and nobody has released it."
    name = f"“{shared.connection.name}”"
    if shared.once:
        return f"Leads to the same account or project as {name} did when production used it."
    if all(_is_unsure(one, other) for one in accounts for other in shared.accounts if one.is_same(other)):
        return (
            f"May lead to the same account or project as {name}, used in production: one is named by its id, the other "
            "by its name. Check both, then the portal knows."
        )
    return f"Leads to the same account or project as {name}, used in production."


def _is_unsure(one: Account, other: Account) -> bool:
    return ANYTHING not in (one.kind, other.kind) and not one.is_comparable(other)
