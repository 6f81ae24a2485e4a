"""Keep a safety copy of tables inside the same database: a schema of its own that is made whole or not at all."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from psycopg import sql

from apps.providers.adapters.sql import client
from apps.providers.adapters.sql.client import Connection
from rollback_portal.sdk.contract import ProviderError, Sending

PREFIX = "rollback_copy_"
LONGEST_SCHEMA = 52  # so that the number of an older copy fits behind it: Postgres cuts names after 63
LOCK_SECONDS = 20.0
AGE = timedelta(hours=2)  # how old the copy may be that a script insists on: making it may take one of them
_NAME = re.compile(r"[A-Za-z0-9_-]{1,40}\Z")
_MADE = re.compile(r"made (\d{4}-\d\d-\d\d \d\d:\d\d) UTC\Z")
_PART = re.compile(r"[A-Za-z_][A-Za-z0-9_$]{0,62}\Z")


@dataclass(frozen=True)
class Copy:
    """A copy as the database has it: its tables, when it was made in words, and the step and the run that made it.

    `number` is that of its schema, which no other ever has.
    """

    number: int
    tables: Sequence[str]
    made: str
    marker: str
    run: str = ""

    def missing(self, tables: Sequence[str]) -> list[str]:
        """Return which of these tables it does not hold."""
        return [table for table in tables if _bare(table) not in self.tables]

    def is_of(self, run: str) -> bool:
        """Say whether this run has made it; that of an earlier one lacks what was written since."""
        return self.run == run

    @property
    def young(self) -> bool:
        """Whether it can be the one that was made for what is done now."""
        said = _MADE.search(self.made)
        return said is not None and datetime.now(UTC) - datetime.fromisoformat(f"{said[1]}+00:00") <= AGE


def name_problem(name: str) -> str:
    """Return why a text cannot name a safety copy, or an empty text."""
    if not _NAME.match(name):
        return f"“{name}” cannot name a copy: use at most 40 letters, digits, “_” and “-”."
    return ""


def table_problems(tables: Sequence[str]) -> Sequence[str]:
    """Return why tables cannot be copied as they are written."""
    found = [
        f"“{name}” must be the name of a table, with its schema where that is not public: public.orders."
        for name in tables
        if len(name.split(".")) > 2 or not all(_PART.match(part) for part in name.split("."))
    ]
    if len({_bare(name) for name in tables}) < len(tables):
        found.append("Two tables of the same name need two copies.")
    return found if tables else ("Name at least one table.",)


def schema_of(name: str) -> str:
    """Return the schema that holds the copy of that name."""
    return PREFIX + name.lower()


def found(connection: Connection, name: str) -> Copy | None:
    """Return the newest copy of that name, or None where there is none."""
    row = connection.execute(
        "SELECT n.oid,"
        " ARRAY(SELECT relname::text FROM pg_class WHERE relnamespace = n.oid AND relkind = 'r' ORDER BY 1),"
        " coalesce(obj_description(n.oid, 'pg_namespace'), '')"
        " FROM pg_namespace n WHERE nspname = %s",
        [schema_of(name)],
    ).fetchone()
    if row is None:
        return None
    made, marker, run = [*row[2].split("\n"), "", ""][:3]
    return Copy(row[0], row[1], made, marker, run)


def keep(connection: Connection, name: str, tables: Sequence[str], sending: Sending, seconds: float) -> list[str]:
    """Make the copy in the transaction under way and return how many rows each table has.

    An older copy of that name is kept under another one. Raises psycopg.Error, and ProviderError where the older one is
    of other tables.
    """
    schema, began = schema_of(name), datetime.now(UTC)
    client.limit(connection, statement=seconds, lock=min(seconds, LOCK_SECONDS))
    lines = _set_aside(connection, name, tables)
    connection.execute(sql.SQL("CREATE SCHEMA {}").format(sql.Identifier(schema)))
    for table in tables:
        made = sql.SQL("CREATE TABLE {} AS TABLE {}").format(
            sql.Identifier(schema, _bare(table)), sql.Identifier(*parts_of(table))
        )
        lines.append(f"{table}: {connection.execute(made).rowcount} rows.")
    remark = f"Safety copy by the Rollback Portal, made {began:%Y-%m-%d %H:%M} UTC\n{sending.marker}\n{sending.run}"
    connection.execute(sql.SQL("COMMENT ON SCHEMA {} IS {}").format(sql.Identifier(schema), sql.Literal(remark)))
    return lines


def parts_of(table: str) -> list[str]:
    """Return the schema and the name of a table."""
    return table.split(".") if "." in table else ["public", table]


def _set_aside(connection: Connection, name: str, tables: Sequence[str]) -> list[str]:
    """Give the copy of an earlier run another name, and say which."""
    older = found(connection, name)
    if older is None:
        return []
    if older.tables and (lacking := older.missing(tables)):
        raise ProviderError(
            f"There is a copy “{name}” already, without {', '.join(lacking)}. Nothing was changed; choose another name."
        )
    schema = schema_of(name)
    aside = f"{schema[:LONGEST_SCHEMA]}_{older.number}"
    connection.execute(sql.SQL("ALTER SCHEMA {} RENAME TO {}").format(sql.Identifier(schema), sql.Identifier(aside)))
    return [f"The copy of before is now the schema {aside}."]


def _bare(table: str) -> str:
    return parts_of(table)[-1]
