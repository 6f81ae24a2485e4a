"""Reads the database's catalogue with a fixed query, which is allowed while SQL scripts are disabled."""

from __future__ import annotations

import psycopg

from rollback_portal.adapters.sql import client
from rollback_portal.adapters.sql.queries import read_only_connection
from rollback_portal.sdk.capabilities.catalogue import CatalogueSnapshot
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.shared.catalogue import reader


def read_catalogue(access: ConnectionConfig) -> CatalogueSnapshot:
    """Return a snapshot of the database's current schema. Raises ProviderError."""
    timeout_seconds = reader.READ_TIMEOUT_SECONDS
    with read_only_connection(access, timeout_seconds=timeout_seconds, requires_scripts=False) as connection:
        connection.execute(reader.SETTINGS_STATEMENTS.encode())
        try:
            rows = connection.execute(reader.CATALOGUE_QUERY.encode()).fetchall()
        except psycopg.errors.LockNotAvailable:
            raise ProviderError(
                f"A table in {client.describe_database(access)} is locked by another session. "
                "Try again after any migration has finished."
            ) from None
    return reader.parse_records([record for (record,) in rows])
