"""Drops a test database that may still have sessions."""

from __future__ import annotations

import time
from typing import Any

import psycopg
from psycopg import sql

DROP_TIMEOUT_SECONDS = 60.0
TERMINATE_OWN_SESSIONS_SQL = """
SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = %s AND pg_has_role(usesysid, 'USAGE')
"""
# DROP DATABASE waits for every backend of the server, and one that is blocked sending notifications never answers.
TERMINATE_BLOCKED_LISTENERS_SQL = """
SELECT pg_terminate_backend(pid) FROM pg_stat_activity
WHERE wait_event = 'ClientWrite' AND query LIKE 'LISTEN %' AND pg_has_role(usesysid, 'USAGE')
"""


def drop_database(connection: psycopg.Connection[Any], name: str) -> None:
    """Drop a database, if it exists, from an autocommit connection to another one.

    `WITH (FORCE)` fails at once if the database has a process that this role may not terminate, such as an autovacuum
    worker. A plain DROP stops autovacuum itself and waits five seconds for the other sessions, so it is repeated.
    Raises ObjectInUse if another role stays connected.
    """
    deadline = time.monotonic() + DROP_TIMEOUT_SECONDS
    while True:
        connection.execute(TERMINATE_OWN_SESSIONS_SQL, [name])
        connection.execute(TERMINATE_BLOCKED_LISTENERS_SQL)
        try:
            connection.execute(sql.SQL("DROP DATABASE IF EXISTS {}").format(sql.Identifier(name)))
        except psycopg.errors.ObjectInUse:
            if time.monotonic() > deadline:
                raise
        else:
            return
