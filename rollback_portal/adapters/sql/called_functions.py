"""Reject queries that call functions which Postgres does not declare free of side effects.

Even in a read-only transaction, functions can terminate sessions, read files and contact other servers. Postgres
declares functions with side effects VOLATILE, so volatile functions are rejected unless they are on the allowlist.
"""

from __future__ import annotations

from rollback_portal.adapters.sql.client import Connection
from rollback_portal.adapters.sql.scripts import FORBIDDEN_FUNCTION_PREFIXES, list_called_functions, list_field_names
from rollback_portal.sdk.contract import ProviderError

ALLOWED_VOLATILE_FUNCTIONS = [
    "random", "clock_timestamp", "timeofday", "gen_random_uuid", "uuidv4", "uuidv7", "currval", "lastval",
    "pg_relation_size", "pg_total_relation_size", "pg_table_size", "pg_indexes_size", "pg_database_size",
    "pg_blocking_pids",
]  # fmt: skip
# A field name is usually a column. It counts only if a function of that name can be called with one argument.
VOLATILE_FUNCTION_QUERY = """
SELECT proname FROM pg_catalog.pg_proc
 WHERE (proname::text = ANY(%(functions)s::text[])
        OR (proname::text = ANY(%(fields)s::text[])
            AND 1 BETWEEN pronargs - pronargdefaults AND pronargs
            AND proargtypes[0] <> 'internal'::regtype))
   AND (provolatile = 'v' OR proname::text ^@ ANY(%(forbidden_prefixes)s::text[]))
   AND NOT (pronamespace = 'pg_catalog'::regnamespace AND proname::text = ANY(%(allowed)s::text[]))
 ORDER BY proname LIMIT 1
"""


def reject_volatile_functions(connection: Connection, query: str) -> None:
    """Raise ProviderError if the query calls a volatile function that is not on the allowlist."""
    function_names = list_called_functions(query)
    field_names = list_field_names(query)  # Postgres can read `value.name` as the function call `name(value)`
    if not function_names and not field_names:
        return
    parameters = {
        "functions": function_names,
        "fields": field_names,
        "forbidden_prefixes": list(FORBIDDEN_FUNCTION_PREFIXES),
        "allowed": ALLOWED_VOLATILE_FUNCTIONS,
    }
    row = connection.execute(VOLATILE_FUNCTION_QUERY, parameters).fetchone()
    if row:
        function_name = row[0]
        raise ProviderError(
            f"The query was not run because {function_name} may have side effects. If the function is read-only, "
            "declare it STABLE in the database."
        )
