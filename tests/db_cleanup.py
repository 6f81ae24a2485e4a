"""Deletes the rows that a test committed. Django's flush would also recreate all permissions, which is slower."""

from __future__ import annotations

from functools import cache
from typing import Any

from django.db import connection

from tests.db_triggers import constraints_disabled

STATIC_TABLES = frozenset({"django_content_type", "auth_permission"})  # identical in all tests


def delete_all_rows(test: Any) -> None:
    """Empty the tables with DELETE. TRUNCATE would create new files and invalidate cached query plans."""
    with constraints_disabled() as cursor:
        cursor.execute(_build_non_empty_query())
        if tables := [table for (table,) in cursor.fetchall()]:
            cursor.execute("; ".join(f"DELETE FROM {table}" for table in tables))


@cache
def list_tables() -> list[str]:
    """Return the quoted names of the models' tables, excluding STATIC_TABLES."""
    tables = set(connection.introspection.django_table_names(only_existing=True, include_views=False)) - STATIC_TABLES
    return [connection.ops.quote_name(table) for table in sorted(tables)]


def _build_non_empty_query() -> str:
    return " UNION ALL ".join(f"SELECT '{table}' WHERE EXISTS (SELECT FROM {table})" for table in list_tables())
