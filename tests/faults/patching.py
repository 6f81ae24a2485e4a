"""Context managers that temporarily remove code or database safeguards. For seeded bugs only."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from django.db import connection


@contextmanager
def replace_attribute(owner: Any, name: str, value: Any) -> Iterator[None]:
    """Temporarily replace an attribute of a module or class."""
    original = getattr(owner, name)
    setattr(owner, name, value)
    try:
        yield
    finally:
        setattr(owner, name, original)


@contextmanager
def rewrite_sql_function(function: str, *changes: tuple[str, str]) -> Iterator[None]:
    """Temporarily rewrite a database function with (pattern, replacement) pairs.

    Raises ValueError if a pattern does not match.
    """
    original = _fetch_value("SELECT pg_get_functiondef(%s::regproc)", function)
    patched = original
    for pattern, replacement in changes:
        patched, match_count = re.subn(pattern, replacement, patched)
        if not match_count:
            raise ValueError(f"Pattern not found in function {function}: {pattern}")
    _execute(patched)
    try:
        yield
    finally:
        _execute(original)


@contextmanager
def without_trigger(table: str, trigger: str) -> Iterator[None]:
    """Temporarily disable a trigger."""
    _execute(f"ALTER TABLE {table} DISABLE TRIGGER {trigger}")
    try:
        yield
    finally:
        _execute(f"ALTER TABLE {table} ENABLE TRIGGER {trigger}")


@contextmanager
def without_index(table: str, index: str) -> Iterator[None]:
    """Temporarily drop an index. Truncates the table before recreating it, as new rows may violate it."""
    definition = _fetch_value("SELECT pg_get_indexdef(%s::regclass)", index)
    _execute(f"DROP INDEX {index}")
    try:
        yield
    finally:
        _execute(f"TRUNCATE {table} CASCADE")
        _execute(definition)


@contextmanager
def without_constraint(table: str, name: str) -> Iterator[None]:
    """Temporarily drop a constraint. Truncates the table before restoring it, as new rows may violate it."""
    definition = _fetch_value(
        "SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conname = %s AND conrelid = %s::regclass",
        name,
        table,
    )
    _execute(f"ALTER TABLE {table} DROP CONSTRAINT {name}")
    try:
        yield
    finally:
        _execute(f"TRUNCATE {table} CASCADE")
        _execute(f"ALTER TABLE {table} ADD CONSTRAINT {name} {definition}")


def _execute(sql: str) -> None:
    with connection.cursor() as cursor:
        cursor.execute(sql)


def _fetch_value(sql: str, *parameters: str) -> str:
    with connection.cursor() as cursor:
        cursor.execute(sql, parameters)
        return str(cursor.fetchone()[0])
