"""Scratch databases on the test suite's Postgres server."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import psycopg
from django.db import connections

from tests.adapters.support.relay import Relay
from tests.database_cleanup import drop_database

Connection = psycopg.Connection[Any]


def get_connection_params() -> dict[str, Any]:
    """Return the host, port, user and password of the test server."""
    params = connections["default"].get_connection_params()
    return {name: params[name] for name in ("host", "port", "user", "password") if params.get(name)}


def connect_to(database: str) -> Connection:
    """Open an autocommit connection to a database on the test server."""
    return psycopg.connect(**{**get_connection_params(), "dbname": database}, autocommit=True)


def start_relay() -> Relay:
    """Start a TCP relay to the test server."""
    return Relay(get_connection_params().get("host", "127.0.0.1"), int(get_connection_params().get("port", 5432)))


def get_user() -> str:
    """Return the test role. The adapter uses it too, as no other role can log in on every setup."""
    return str(get_connection_params()["user"])


def get_password() -> str:
    """Return the test role's password, or a placeholder if the server requires none."""
    return str(get_connection_params().get("password", "a-password-of-the-tests"))


@contextmanager
def scratch_database(name: str) -> Iterator[Connection]:
    """Create a temporary database, yield a connection to it and drop it afterwards."""
    with connect_to("postgres") as admin:
        admin.execute(f"CREATE DATABASE {name}")
        try:
            with connect_to(name) as connection:
                yield connection
        finally:
            drop_database(admin, name)


def reset_orders(connection: Connection) -> None:
    """Reset the database to five orders, two in state `lost`, and drop all safety copies."""
    connection.execute("DROP SCHEMA public CASCADE; CREATE SCHEMA public")
    connection.execute("CREATE TABLE orders (id int PRIMARY KEY, state text, note text)")
    state = "CASE WHEN n > 3 THEN 'lost' ELSE 'open' END"
    connection.execute(f"INSERT INTO orders SELECT n, {state}, 'n;n' FROM generate_series(1, 5) n")
    for (schema,) in connection.execute(
        "SELECT nspname FROM pg_namespace WHERE nspname LIKE 'rollback_copy_%'"
    ).fetchall():
        connection.execute(f'DROP SCHEMA "{schema}" CASCADE')


def count_lost_orders(connection: Connection) -> int:
    row = connection.execute("SELECT count(*) FROM orders WHERE state = 'lost'").fetchone()
    assert row
    return int(row[0])
