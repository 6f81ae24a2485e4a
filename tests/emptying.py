"""Take away what a test has committed. Django would make every permission anew after each of these tests, which took
longer than emptying the tables.
"""

from __future__ import annotations

from functools import cache
from typing import Any

from django.db import connection

from tests.unguarded import without_rules

KEPT = frozenset({"django_content_type", "auth_permission"})  # the same for all tests


def empty(test: Any) -> None:
    """Delete the rows there are. TRUNCATE gives every table new files, and whoever asks next has to plan anew."""
    with without_rules() as cursor:
        if tables := filled(cursor):
            cursor.execute("; ".join(f"DELETE FROM {table}" for table in tables))


def filled(cursor: Any) -> list[str]:
    """Return the tables that have rows, but for those that are the same for all tests."""
    cursor.execute(_filled())
    return [table for (table,) in cursor.fetchall()]


@cache
def _filled() -> str:
    tables = set(connection.introspection.django_table_names(only_existing=True, include_views=False)) - KEPT
    quoted = map(connection.ops.quote_name, sorted(tables))
    return " UNION ALL ".join(f"SELECT '{each}' WHERE EXISTS (SELECT FROM {each})" for each in quoted)
