"""Count rows in one look at the database, so that the counts belong together."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from psycopg import sql

from apps.providers.adapters.sql import safety_copy, scripts
from apps.providers.adapters.sql.queries import ask, reading
from rollback_portal.sdk.contract import Access, Call, CheckResult, ProviderError

MOST = 50


def problems(given: Mapping[str, Any]) -> Sequence[str]:
    """Return why rows cannot be counted as it is written: what is no table, or no single reading query."""
    tables, queries = given.get("tables") or [], given.get("queries") or {}
    if not isinstance(queries, dict) or not all(isinstance(query, str) for query in queries.values()):
        return ("“queries” must be a mapping of names to queries: {open orders: SELECT count(*) FROM …}.",)
    if not 0 < len(tables) + len(queries) <= MOST:
        return (f"Name what to count: between 1 and {MOST} tables and queries.",)
    found = list(safety_copy.table_problems(tables)) if tables else []
    return found + [f"{name}: {text}" for name, query in queries.items() if (text := scripts.question_problem(query))]


def counted(access: Access, call: Call) -> CheckResult:
    """Count each table and ask each query, all as of the same instant. Raises ProviderError."""
    asked = {table: _all_of(table) for table in call.parameters.get("tables") or []}
    asked |= call.parameters.get("queries") or {}
    with reading(access) as connection:
        counts = {name: _whole(name, ask(connection, query)) for name, query in asked.items()}
    told = ", ".join(f"{name} {count:,}" for name, count in counts.items())
    return CheckResult(True, f"Counted: {told}.", (("done", told),), counts=counts)


def _all_of(table: str) -> str:
    name = sql.Identifier(*safety_copy.parts_of(table))
    return sql.SQL("SELECT count(*) FROM {}").format(name).as_string(None)


def _whole(name: str, value: str | None) -> int:
    if value is None or not value.isdecimal():
        raise ProviderError(f"The query for “{name}” gives “{value}”, which is no number of rows.")
    return int(value)
