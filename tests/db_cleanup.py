"""Deletes and vacuums the rows of tests. Django's flush would also recreate all permissions, which is slower."""

from __future__ import annotations

import itertools
from functools import cache
from typing import Any

from django.db import connection

from tests.db_triggers import constraints_disabled, get_replica_role_connection

STATIC_TABLES = frozenset({"django_content_type", "auth_permission"})  # identical in all tests
TESTS_PER_VACUUM = 250
_test_counter = itertools.count(1)


def delete_all_rows(test: Any) -> None:
    """Empty the tables with DELETE. TRUNCATE would create new files and invalidate cached query plans."""
    with constraints_disabled() as cursor:
        cursor.execute(_build_non_empty_query())
        if tables := [table for (table,) in cursor.fetchall()]:
            cursor.execute("; ".join(f"DELETE FROM {table}" for table in tables))


def disable_autovacuum() -> None:
    """Leave vacuuming to `vacuum_periodically`.

    Every minute, autovacuum would invalidate all cached plans and record that the tables are empty. The planner then
    chooses nested sequential scans, which take up to ten times as long on a test's rows.
    """
    with connection.cursor() as cursor:
        cursor.execute("; ".join(f"ALTER TABLE {table} SET (autovacuum_enabled = off)" for table in list_tables()))


def vacuum_periodically() -> None:
    """Call before each test. After every TESTS_PER_VACUUM calls, remove dead rows and discard the row counts."""
    if next(_test_counter) % TESTS_PER_VACUUM:
        return
    with get_replica_role_connection().cursor() as cursor:
        cursor.execute(f"VACUUM {', '.join(list_tables())}")
        cursor.execute(
            "SELECT pg_clear_relation_stats('public', tablename) FROM pg_tables WHERE schemaname = 'public'"
            " AND tableowner = current_user"
        )


@cache
def list_tables() -> list[str]:
    """Return the quoted names of the models' tables, excluding STATIC_TABLES."""
    tables = set(connection.introspection.django_table_names(only_existing=True, include_views=False)) - STATIC_TABLES
    return [connection.ops.quote_name(table) for table in sorted(tables)]


def _build_non_empty_query() -> str:
    return " UNION ALL ".join(f"SELECT '{table}' WHERE EXISTS (SELECT FROM {table})" for table in list_tables())
