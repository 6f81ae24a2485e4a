"""Reject queries that call functions which Postgres does not declare free of side effects.

Even in a read-only transaction, functions can terminate sessions, read files and contact other servers. Postgres
declares functions with side effects VOLATILE, so volatile functions are rejected unless they are on the allowlist.
"""

from __future__ import annotations

from apps.providers.adapters.sql.client import Connection
from apps.providers.adapters.sql.scripts import list_called_functions
from rollback_portal.sdk.contract import ProviderError

ALLOWED_VOLATILE_FUNCTIONS = [
    "random", "clock_timestamp", "timeofday", "gen_random_uuid", "uuidv4", "uuidv7", "currval", "lastval",
    "pg_relation_size", "pg_total_relation_size", "pg_table_size", "pg_indexes_size", "pg_database_size",
    "pg_blocking_pids",
]  # fmt: skip
VOLATILE_FUNCTION_QUERY = """
SELECT proname FROM pg_catalog.pg_proc
 WHERE proname::text = ANY(%s::text[]) AND provolatile = 'v'
   AND NOT (pronamespace = 'pg_catalog'::regnamespace AND proname::text = ANY(%s::text[]))
 ORDER BY proname LIMIT 1
"""


def reject_volatile_functions(connection: Connection, query: str) -> None:
    """Raise ProviderError if the query calls a volatile function that is not on the allowlist."""
    function_names = list_called_functions(query)
    if not function_names:
        return
    row = connection.execute(VOLATILE_FUNCTION_QUERY, [function_names, ALLOWED_VOLATILE_FUNCTIONS]).fetchone()
    if row:
        function_name = row[0]
        raise ProviderError(
            f"The query was not run because {function_name} may have side effects. If the function is read-only, "
            "declare it STABLE in the database."
        )
