"""Database snapshots for common test setups: built once by application code, then restored quickly by SQL.

Only for tests that commit. Each test gets the original rows and a separate copy of the objects.
"""

from __future__ import annotations

import pickle
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, TypeVar

from tests import db_cleanup
from tests.db_triggers import constraints_disabled

MAX_SNAPSHOT_AGE_SECONDS = 300.0  # much of the product depends on the age of rows
COLUMNS_SQL = """
    SELECT string_agg(quote_ident(column_name), ', ' ORDER BY ordinal_position)
    FROM information_schema.columns
    WHERE table_schema = 'public' AND table_name = %s AND is_generated = 'NEVER'
"""


T = TypeVar("T")


@dataclass(frozen=True)
class _Snapshot:
    created_at: float
    restore_sql: str
    pickled_objects: bytes


_SNAPSHOTS: dict[str, _Snapshot] = {}


def restore_or_build(name: str, build: Callable[[], T]) -> T:
    """Return the result of `build` with its rows in the database, which must be empty beforehand."""
    snapshot = _SNAPSHOTS.get(name)
    if snapshot is None or time.monotonic() - snapshot.created_at > MAX_SNAPSHOT_AGE_SECONDS:
        created_at, objects = time.monotonic(), build()
        _SNAPSHOTS[name] = _Snapshot(created_at, _save_snapshot(f"kept_{name}"), pickle.dumps(objects))
        return objects
    with constraints_disabled() as cursor:
        cursor.execute(snapshot.restore_sql)
    return pickle.loads(snapshot.pickled_objects)  # type: ignore[no-any-return]


def _save_snapshot(schema: str) -> str:
    """Copy all rows into a separate schema and return the SQL that restores them."""
    restore_statements = []
    with constraints_disabled() as cursor:
        cursor.execute(f"DROP SCHEMA IF EXISTS {schema} CASCADE; CREATE SCHEMA {schema}")
        for table in db_cleanup.list_non_empty_tables(cursor):
            cursor.execute(COLUMNS_SQL, [table.strip('"')])
            columns: Any = cursor.fetchone()[0]
            cursor.execute(f"CREATE UNLOGGED TABLE {schema}.{table} AS SELECT {columns} FROM public.{table}")
            restore_statements.append(
                f"INSERT INTO public.{table} ({columns}) OVERRIDING SYSTEM VALUE SELECT {columns} FROM {schema}.{table}"
            )
    return "; ".join(restore_statements)
