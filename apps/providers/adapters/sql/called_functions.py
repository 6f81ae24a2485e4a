"""Whether Postgres itself takes the functions that a query calls for ones that only read.

A transaction that cannot write still ends sessions, reads files and reaches other servers: by functions. What does more
than read is declared VOLATILE in Postgres, so a function of that kind is refused unless it is known to be harmless.
"""

from __future__ import annotations

from apps.providers.adapters.sql.client import Connection
from apps.providers.adapters.sql.scripts import called
from rollback_portal.sdk.contract import ProviderError

HARMLESS = [
    "random", "clock_timestamp", "timeofday", "gen_random_uuid", "uuidv4", "uuidv7", "currval", "lastval",
    "pg_relation_size", "pg_total_relation_size", "pg_table_size", "pg_indexes_size", "pg_database_size",
    "pg_blocking_pids",
]  # fmt: skip
CAN_DO_MORE = """
SELECT proname FROM pg_catalog.pg_proc
 WHERE proname::text = ANY(%s::text[]) AND provolatile = 'v'
   AND NOT (pronamespace = 'pg_catalog'::regnamespace AND proname::text = ANY(%s::text[]))
 ORDER BY proname LIMIT 1
"""


def refuse_more_than_reading(connection: Connection, query: str) -> None:
    """Ask the database what it knows of the functions that a query calls. Raises ProviderError."""
    names = called(query)
    row = connection.execute(CAN_DO_MORE, [names, HARMLESS]).fetchone() if names else None
    if row:
        raise ProviderError(
            f"The query calls {row[0]}, which may do more than read, so it was not asked. If it only reads, declare it "
            "STABLE in the database."
        )
