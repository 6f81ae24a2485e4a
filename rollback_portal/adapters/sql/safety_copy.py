"""Safety copies of tables, created atomically in a dedicated schema of the same database."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from psycopg import sql

from rollback_portal.adapters.sql import client
from rollback_portal.adapters.sql.client import Connection
from rollback_portal.sdk.contract import AttemptContext, ProviderError
from rollback_portal.sdk.timestamps import parse_timestamp

SCHEMA_PREFIX = "rollback_copy_"
MAX_SCHEMA_NAME_LENGTH = 52  # leaves room for an older copy's OID suffix; Postgres truncates names at 63
LOCK_TIMEOUT_SECONDS = 20.0
MAX_COPY_AGE = timedelta(hours=2)  # for the copy a script requires; creating it can take up to an hour
_COPY_NAME_RE = re.compile(r"[A-Za-z0-9_-]{1,40}\Z")
_CREATED_AT_RE = re.compile(r"made (\d{4}-\d\d-\d\d \d\d:\d\d) UTC\Z")
_IDENTIFIER_RE = re.compile(r"[A-Za-z_][A-Za-z0-9_$]{0,62}\Z")


@dataclass(frozen=True)
class SafetyCopy:
    """An existing copy: its tables, its creation time as text, and the step and run that created it.

    `schema_oid` uniquely identifies the copy's schema.
    """

    schema_oid: int
    tables: Sequence[str]
    created_text: str
    marker: str
    run: str = ""

    def list_missing_tables(self, tables: Sequence[str]) -> list[str]:
        """Return the given tables that the copy does not contain."""
        return [table for table in tables if _strip_schema(table) not in self.tables]

    def belongs_to_run(self, run: str) -> bool:
        """Return True if this run created the copy. A copy from an earlier run lacks later writes."""
        return self.run == run

    @property
    def is_recent(self) -> bool:
        """Whether the copy is no older than MAX_COPY_AGE."""
        match = _CREATED_AT_RE.search(self.created_text)
        created_at = parse_timestamp(match[1], default_zone=UTC) if match else None
        return created_at is not None and datetime.now(UTC) - created_at <= MAX_COPY_AGE


def validate_name(name: str) -> str:
    """Return an error message if the copy name is invalid, otherwise an empty string."""
    if not _COPY_NAME_RE.match(name):
        return f"Invalid copy name “{name}”: use up to 40 letters, digits, “_” and “-”."
    return ""


def validate_tables(tables: Sequence[str]) -> Sequence[str]:
    """Return validation errors for the names of the tables to copy."""
    if not tables:
        return ("Specify at least one table.",)
    errors = []
    for name in tables:
        identifiers = name.split(".")
        if len(identifiers) > 2 or not all(map(_IDENTIFIER_RE.match, identifiers)):
            errors.append(f"Invalid table name “{name}”: expected table or schema.table, such as public.orders.")
    unique_names = {_strip_schema(name) for name in tables}
    if len(unique_names) < len(tables):
        errors.append("Tables with the same name must be in separate copies.")
    return errors


def get_schema_name(name: str) -> str:
    return SCHEMA_PREFIX + name.lower()


def find_copy(connection: Connection, name: str) -> SafetyCopy | None:
    """Return the latest table backup with this name, or None. Each backup is stored as its own schema."""
    row = connection.execute(
        "SELECT n.oid,"
        " ARRAY(SELECT relname::text FROM pg_class WHERE relnamespace = n.oid AND relkind = 'r' ORDER BY 1),"
        " coalesce(obj_description(n.oid, 'pg_namespace'), '')"
        " FROM pg_namespace n WHERE nspname = %s",
        [get_schema_name(name)],
    ).fetchone()
    if row is None:
        return None
    schema_oid, tables, comment = row
    # The comment has one line each for when, by which step (`marker`) and by which rollback (`run`) the backup was
    # made. Pad it, because lines may be missing.
    padded_lines = [*comment.split("\n"), "", ""]
    created_text, marker, run, *_ = padded_lines
    return SafetyCopy(schema_oid, tables, created_text, marker, run)


def create_copy(
    connection: Connection, name: str, tables: Sequence[str], attempt: AttemptContext, timeout_seconds: float
) -> list[str]:
    """Copy the tables into a new schema as a backup, in the current transaction. Return log lines with row counts.

    An older backup with the same name is renamed. Raises psycopg.Error, or ProviderError if that backup lacks any of
    these tables.
    """
    schema = get_schema_name(name)
    started_at = datetime.now(UTC)
    client.set_timeouts(connection, statement=timeout_seconds, lock=min(timeout_seconds, LOCK_TIMEOUT_SECONDS))
    lines = _rename_older_copy(connection, name, tables)
    connection.execute(sql.SQL("CREATE SCHEMA {}").format(sql.Identifier(schema)))
    for table in tables:
        source = sql.Identifier(*split_table_name(table))
        destination = sql.Identifier(schema, _strip_schema(table))
        cursor = connection.execute(sql.SQL("CREATE TABLE {} AS TABLE {}").format(destination, source))
        lines.append(f"{table}: {cursor.rowcount} rows.")

    # `find_copy` and `SafetyCopy.is_recent` parse this comment, including on existing backups, so keep its format.
    step_token = attempt.marker
    rollback_token = attempt.run
    comment = (
        f"Safety copy by the Rollback Portal, made {started_at:%Y-%m-%d %H:%M} UTC\n{step_token}\n{rollback_token}"
    )
    connection.execute(sql.SQL("COMMENT ON SCHEMA {} IS {}").format(sql.Identifier(schema), sql.Literal(comment)))
    return lines


def split_table_name(table: str) -> list[str]:
    """Return the schema and table name. The schema defaults to `public`."""
    return table.split(".") if "." in table else ["public", table]


def _rename_older_copy(connection: Connection, name: str, tables: Sequence[str]) -> list[str]:
    """Rename an existing table backup to free its name, and return the log lines.

    Raises ProviderError if the backup is not empty and lacks any of `tables`: the name then belongs to other tables.
    """
    older_copy = find_copy(connection, name)
    if older_copy is None:
        return []
    missing_tables = older_copy.list_missing_tables(tables)
    if older_copy.tables and missing_tables:
        raise ProviderError(
            f"Copy “{name}” already exists and does not include {', '.join(missing_tables)}. Nothing was "
            "changed. Choose another name."
        )
    schema = get_schema_name(name)
    new_schema = f"{schema[:MAX_SCHEMA_NAME_LENGTH]}_{older_copy.schema_oid}"
    connection.execute(
        sql.SQL("ALTER SCHEMA {} RENAME TO {}").format(sql.Identifier(schema), sql.Identifier(new_schema))
    )
    return [f"Renamed the previous copy to {new_schema}."]


def _strip_schema(table: str) -> str:
    return split_table_name(table)[-1]
