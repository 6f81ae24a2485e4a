"""Count rows in a single snapshot, so that the counts are mutually consistent."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from psycopg import sql

from rollback_portal.adapters.sql import safety_copy, scripts
from rollback_portal.adapters.sql.queries import fetch_safe_scalar, read_only_connection
from rollback_portal.sdk.contract import ActionCall, CheckResult, ConnectionConfig, ProviderError

MAX_COUNTS = 50


def validate_parameters(params: Mapping[str, Any]) -> Sequence[str]:
    """Return validation errors for the table names and count queries."""
    tables = params.get("tables") or []
    queries = params.get("queries") or {}
    if not isinstance(queries, dict) or not all(isinstance(query, str) for query in queries.values()):
        return ("“queries” must be a mapping of names to queries: {open orders: SELECT count(*) FROM …}.",)
    if not 0 < len(tables) + len(queries) <= MAX_COUNTS:
        return (f"Specify between 1 and {MAX_COUNTS} tables and queries to count.",)
    errors = list(safety_copy.validate_tables(tables)) if tables else []
    for name, query in queries.items():
        if error := scripts.validate_read_query(query):
            errors.append(f"{name}: {error}")
    return errors


def count_rows(access: ConnectionConfig, call: ActionCall) -> CheckResult:
    """Count each table and run each query in the same snapshot. Raises ProviderError."""
    tables = call.parameters.get("tables") or []
    queries_by_name = {table: _build_count_query(table) for table in tables}
    queries_by_name |= call.parameters.get("queries") or {}
    with read_only_connection(access) as connection:
        counts = {
            name: _parse_count(name, fetch_safe_scalar(connection, query)) for name, query in queries_by_name.items()
        }
    summary = ", ".join(f"{name} {count:,}" for name, count in counts.items())
    return CheckResult(True, f"Row counts: {summary}.", (("done", summary),), counts=counts)


def _build_count_query(table: str) -> str:
    identifier = sql.Identifier(*safety_copy.split_table_name(table))
    return sql.SQL("SELECT count(*) FROM {}").format(identifier).as_string(None)


def _parse_count(name: str, value: str | None) -> int:
    if value is None or not value.isdecimal():
        raise ProviderError(f"Query “{name}” returned “{value}”; expected a row count.")
    return int(value)
