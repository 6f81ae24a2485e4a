"""Infers the databases that a command group acts on from its environment variables."""

from __future__ import annotations

from collections.abc import Iterator

from rollback_portal.adapters.command.executor import CommandNotAllowedError
from rollback_portal.adapters.command.local_executor import LocalExecutor
from rollback_portal.sdk.account_identity.account import Account
from rollback_portal.sdk.account_identity.database_url import identify_database
from rollback_portal.sdk.contract import ConnectionConfig


def iter_databases(access: ConnectionConfig) -> Iterator[Account]:
    """Yield each database named by a variable from the allowlist file or the connection."""
    try:
        variables = LocalExecutor(access).get_variables()
    except CommandNotAllowedError:  # no command can run now, but the connection's own variables are still known
        variables = dict(access.credentials.get("environment") or {})
    accounts = [identify_database(value) for value in variables.values()]
    if host := variables.get("PGHOST"):
        user = variables.get("PGUSER", "")
        port = variables.get("PGPORT") or 5432
        database = variables.get("PGDATABASE", "")
        url = f"postgresql://{host}:{port}/{database}"
        accounts.append(identify_database(url, user=user))
    yield from filter(None, accounts)
