"""Write what the rules of a table would refuse, to see that other rules still hold."""

from __future__ import annotations

import atexit
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from typing import Any

from django.db import connection, connections, transaction

RULES = "SELECT tgname, tgenabled::text FROM pg_trigger WHERE tgrelid = %s::regclass AND NOT tgisinternal"
AGAIN = {"O": "ENABLE", "A": "ENABLE ALWAYS", "R": "ENABLE REPLICA"}


@contextmanager
def unguarded(*tables: str) -> Iterator[Any]:
    """Give a cursor while no trigger of these tables fires; references between tables hold all the same."""
    with connection.cursor() as cursor:
        if connection.in_atomic_block:
            cursor.execute("SET CONSTRAINTS ALL IMMEDIATE")  # a table with checks still to come cannot be altered
        off = [(table, *rule) for table in tables for rule in _rules_of(cursor, table) if rule[1] in AGAIN]
        for table, rule, _ in off:
            cursor.execute(f"ALTER TABLE {table} DISABLE TRIGGER {rule}")
        try:
            yield cursor
        finally:
            for table, rule, how in off:
                cursor.execute(f"ALTER TABLE {table} {AGAIN[how]} TRIGGER {rule}")
            if connection.in_atomic_block:
                cursor.execute("SET CONSTRAINTS ALL DEFERRED")


@contextmanager
def without_rules() -> Iterator[Any]:
    """Give a cursor in a transaction that knows no triggers, no references and no wall between organisations.

    Postgres forgets every plan of a connection that switches them off. So what is committed is changed by a second
    connection, which stands in for Django's own meanwhile.
    """
    own = connections["default"]
    connections["default"] = own if own.in_atomic_block else _second()
    try:
        with transaction.atomic(), connection.cursor() as cursor:
            if own.in_atomic_block:
                cursor.execute("SET LOCAL session_replication_role = replica; SET LOCAL app.organisation = ''")
            yield cursor
    finally:
        connections["default"] = own


@cache
def _second() -> Any:
    second = connections["default"].copy()
    options = second.settings_dict["OPTIONS"]
    options |= {"pool": False, "options": f"{options['options']} -c session_replication_role=replica"}
    atexit.register(second.close)
    return second


def _rules_of(cursor: Any, table: str) -> list[tuple[str, str]]:
    cursor.execute(RULES, [table])
    return list(cursor.fetchall())
