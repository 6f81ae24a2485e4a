"""Checks in the history tables of common migration tools whether a migration is applied."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from psycopg import sql

from rollback_portal.runner.postgres.migration_tools import MIGRATION_TOOLS, MigrationTool, find_tool
from rollback_portal.sdk.check_support import unknown_result
from rollback_portal.sdk.declarations import Check, Parameter, ResourceKind
from rollback_portal.sdk.outcomes import sanitise_text
from rollback_portal.sdk.results import CheckResult

QueryRow = Mapping[str, Any]
QueryFunction = Callable[[str], Sequence[QueryRow]]  # runs a read-only query

MIGRATION_NAME_FORMATS = {tool.table: tool.name_formats for tool in MIGRATION_TOOLS if tool.name_formats}
SUPABASE_INTERNAL_SCHEMAS = ("auth", "realtime", "_realtime", "_analytics", "storage")  # have their own migrations
MIGRATION_TABLES_QUERY = sql.SQL(
    "SELECT table_schema, table_name FROM information_schema.tables"
    " WHERE table_name IN ({}) AND table_schema NOT IN ({}) ORDER BY 1, 2"
).format(
    *(sql.SQL(", ").join(map(sql.Literal, names)) for names in (MIGRATION_NAME_FORMATS, SUPABASE_INTERNAL_SCHEMAS))
)
MIGRATION_ROWS_QUERY = sql.SQL(  # omits columns that hold whole scripts
    "SELECT {} AS found_in, to_jsonb(kept) - ARRAY['statements', 'rollback', 'logs'] AS held FROM {} kept"
)

MIGRATION_PARAMETER = Parameter(
    "migration",
    "Migration",
    help="Name in the migration history table, such as 20250118_split_view or shop.0003_carts.",
    resource=ResourceKind.MIGRATION,
)
MIGRATION_APPLIED_CHECK = Check("migration_applied", "Migration is applied", (MIGRATION_PARAMETER,))
MIGRATION_REVERTED_CHECK = Check(
    "migration_reverted",
    "Migration is reverted",
    (
        MIGRATION_PARAMETER,
        Parameter(
            "expected_head",
            "Expected head revision",
            required=False,
            help="Alembic only, because it stores just the head revision.",
        ),
    ),
)
MIGRATION_CHECKS = (MIGRATION_APPLIED_CHECK, MIGRATION_REVERTED_CHECK)

_EXTENSION_RE = re.compile(r"\.(?:js|ts|sql)$")


@dataclass(frozen=True)
class HistoryRow:
    """One row of a migration tool's history table."""

    tool: MigrationTool
    values: QueryRow

    @property
    def is_failed(self) -> bool:
        """Whether the migration has failed, or has not finished."""
        return bool(self.tool.failed) and all(self.values[name] == value for name, value in self.tool.failed.items())

    def has_name(self, migration: str) -> bool:
        """Return whether the row is about this migration."""
        columns = defaultdict(str, {name: value for name, value in self.values.items() if value is not None})
        names = (name_format.format_map(columns) for name_format in self.tool.name_formats)
        return any(is_same_migration(name, migration) for name in names if name)


def run_migration_check(run_query: QueryFunction, check_name: str, params: Mapping[str, object]) -> CheckResult:
    """Check in the history tables that a migration is applied, or reverted. Exceptions from `run_query` propagate."""
    table_rows = run_query(MIGRATION_TABLES_QUERY.as_string(None))
    tables = [(str(row["table_schema"]), str(row["table_name"])) for row in table_rows]
    if not tables:
        return unknown_result(
            "No migration history table found, or the database role cannot read it. Supported tables: "
            f"{', '.join(MIGRATION_NAME_FORMATS)}."
        )

    history_rows = run_query(_build_rows_query(tables))
    migration_name = str(params["migration"]).strip()
    expected_head = str(params.get("expected_head") or "").strip()
    is_applied = is_migration_applied(history_rows, migration_name, expected_head)

    table_names = ", ".join(f"{schema}.{table}" for schema, table in tables)
    migration = sanitise_text(migration_name)
    row = _find_row(_parse_rows(history_rows), migration_name)
    if row and row.is_failed:  # it may be partly applied, so it is not reverted either
        message = f"{migration} has failed or not finished according to {table_names}. {row.tool.resolution}"
        return CheckResult.from_message(False, message, as_of=datetime.now(UTC))
    if is_applied is None:
        return unknown_result(
            f"Could not determine whether {migration} was reverted: {table_names} stores only the head "
            "revision. Set “expected_head” to the expected head revision."
        )
    status = "applied" if is_applied else "not applied"
    message = f"{migration} is {status} according to {table_names}."
    expects_applied = check_name == MIGRATION_APPLIED_CHECK.name
    passed = is_applied == expects_applied
    return CheckResult.from_message(passed, message, as_of=datetime.now(UTC))


def is_migration_applied(rows: Sequence[QueryRow], migration: str, head_revision: str = "") -> bool | None:
    """Return whether the history rows show the migration as applied, or None if they are inconclusive.

    `head_revision`, for Alembic only, is the latest revision that the caller expects once the migration is reverted.
    """
    history = _parse_rows(rows)
    if row := _find_row(history, migration):
        return not row.is_failed and not row.tool.is_reverted(row.values)
    # golang-migrate stores only the latest version, so every lower one is applied.
    number, _, _ = migration.partition("_")
    latest_versions = [str(row.values["version"]) for row in history if "dirty" in row.tool.columns]
    if number.isdecimal() and any(version.isdecimal() and int(version) > int(number) for version in latest_versions):
        return True
    alembic_heads = {str(row.values["version_num"]) for row in history if row.tool.table == "alembic_version"}
    # Alembic stores only its latest revision, so a migration that is not listed may still be applied.
    if alembic_heads and head_revision not in alembic_heads:
        return None
    return False


def _parse_rows(rows: Sequence[QueryRow]) -> list[HistoryRow]:
    tools = (find_tool(str(row["found_in"]), row["held"].__contains__) for row in rows)
    return [HistoryRow(tool, row["held"]) for tool, row in zip(tools, rows, strict=True) if tool]


def _find_row(history: Sequence[HistoryRow], migration: str) -> HistoryRow | None:
    """Return the latest row about the migration. Some tools add a row for each attempt and each reversal."""
    matches = [row for row in history if row.has_name(migration)]
    # The padding makes numbers sort as text. Rows from different tools' tables are in no particular order.
    return max(matches, key=lambda row: str(row.values.get(row.tool.order_column)).zfill(20), default=None)


def is_same_migration(name: str, requested: str) -> bool:
    """Compare two migration names. Either may be just the numeric prefix, or have a file extension."""
    name, requested = _EXTENSION_RE.sub("", name), _EXTENSION_RE.sub("", requested)
    if name.isdigit() or requested.isdigit():
        return name.partition("_")[0].lstrip("0") == requested.partition("_")[0].lstrip("0")
    return name == requested


def _build_rows_query(tables: Sequence[tuple[str, str]]) -> str:
    selects = [
        MIGRATION_ROWS_QUERY.format(sql.Literal(table), sql.Identifier(schema, table)) for schema, table in tables
    ]
    return sql.SQL(" UNION ALL ").join(selects).as_string(None)
