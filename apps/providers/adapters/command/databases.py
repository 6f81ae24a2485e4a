"""Which databases the commands of a place work on, as far as their variables say it."""

from __future__ import annotations

from collections.abc import Iterator

from apps.providers.adapters.command.allowed_commands import NotAllowed, place_of
from rollback_portal.sdk.account_identity.account import Account
from rollback_portal.sdk.account_identity.database_url import database
from rollback_portal.sdk.contract import Access


def databases(access: Access) -> Iterator[Account]:
    """Yield each database that a variable names, fixed in the operator's file or given by the connection."""
    try:
        variables = place_of(access).variables(access)
    except NotAllowed:  # nothing can be run there now; what the connection gives is known all the same
        variables = dict(access.credentials.get("environment") or {})
    found = [database(value) for value in variables.values()]
    if host := variables.get("PGHOST"):
        user = variables.get("PGUSER", "")
        address = f"postgresql://{host}:{variables.get('PGPORT') or 5432}/{variables.get('PGDATABASE', '')}"
        found.append(database(address, user=user))
    yield from filter(None, found)
