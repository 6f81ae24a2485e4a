"""Bypasses database triggers, so that tests can write invalid rows and check the remaining safeguards."""

from __future__ import annotations

import atexit
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from typing import Any

from django.db import connection, connections, transaction

TRIGGERS_SQL = "SELECT tgname, tgenabled::text FROM pg_trigger WHERE tgrelid = %s::regclass AND NOT tgisinternal"
ENABLE_CLAUSES = {"O": "ENABLE", "A": "ENABLE ALWAYS", "R": "ENABLE REPLICA"}


@contextmanager
def triggers_disabled(*tables: str) -> Iterator[Any]:
    """Yield a cursor while the triggers of these tables are disabled. Foreign keys are still enforced."""
    with connection.cursor() as cursor:
        if connection.in_atomic_block:
            cursor.execute("SET CONSTRAINTS ALL IMMEDIATE")  # a table with pending deferred checks cannot be altered
        disabled = [
            (table, *trigger)
            for table in tables
            for trigger in _list_triggers(cursor, table)
            if trigger[1] in ENABLE_CLAUSES
        ]
        for table, trigger, _ in disabled:
            cursor.execute(f"ALTER TABLE {table} DISABLE TRIGGER {trigger}")
        try:
            yield cursor
        finally:
            for table, trigger, mode in disabled:
                cursor.execute(f"ALTER TABLE {table} {ENABLE_CLAUSES[mode]} TRIGGER {trigger}")
            if connection.in_atomic_block:
                cursor.execute("SET CONSTRAINTS ALL DEFERRED")


@contextmanager
def constraints_disabled() -> Iterator[Any]:
    """Yield a cursor in a transaction without triggers, foreign key checks or row-level security.

    Switching these off invalidates all of a connection's cached plans, so committed data is changed through a second
    connection that temporarily replaces Django's.
    """
    default_connection = connections["default"]
    connections["default"] = default_connection if default_connection.in_atomic_block else get_replica_role_connection()
    try:
        with transaction.atomic(), connection.cursor() as cursor:
            if default_connection.in_atomic_block:
                cursor.execute("SET LOCAL session_replication_role = replica; SET LOCAL app.organisation = ''")
            yield cursor
    finally:
        connections["default"] = default_connection


@cache
def get_replica_role_connection() -> Any:
    """Return a second connection to the test database, on which triggers and foreign key checks do not run."""
    replica_connection = connections["default"].copy()
    options = replica_connection.settings_dict["OPTIONS"]
    options |= {"pool": False, "options": f"{options['options']} -c session_replication_role=replica"}
    atexit.register(replica_connection.close)
    return replica_connection


def _list_triggers(cursor: Any, table: str) -> list[tuple[str, str]]:
    cursor.execute(TRIGGERS_SQL, [table])
    return list(cursor.fetchall())
