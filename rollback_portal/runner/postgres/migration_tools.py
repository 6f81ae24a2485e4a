"""What the portal and runners know about each migration tool."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Any


class UnknownVersions(Enum):
    """What a tool does, with its default settings, if its history has a migration that the code lacks."""

    ACCEPTS = auto()
    REFUSES = auto()
    REFUSES_LOWER = auto()  # accepts those above the latest one that it knows
    REFUSES_IN_PIPELINE = auto()  # the tool is not run by the application


@dataclass(frozen=True)
class MigrationTool:
    """A migration tool's history table or lock table. `columns` identify the table, and the role must read them.

    - `entry` is the SQL for one row in a snapshot, as arguments of concat(). Without it, snapshots omit the table.
      Stored snapshots are compared with new ones, so its result must not change.
    - `format_entry` builds the same text for other engines, unless it is just the first column.
    - `name_formats` build the names by which a check finds a row. A lock table has none.
    - A row with the values in `failed` stops every later run of the tool, until someone follows `resolution`.
    - Any other row is applied, unless it `is_reverted`. Of several rows, the last by `order_column` counts.
    - A tool that `stores_heads` keeps only the latest version of each branch, in its first column.
    - A tool that `locks_only_to_migrate` ignores its lock if no migration is pending.
    """

    name: str
    table: str
    columns: tuple[str, ...]
    entry: str
    name_formats: tuple[str, ...]
    unknown_versions: UnknownVersions = UnknownVersions.ACCEPTS
    failed: Mapping[str, bool | int | None] = field(default_factory=dict)
    resolution: str = ""
    is_reverted: Callable[[Mapping[str, Any]], bool] = lambda row: False
    order_column: str = ""
    stores_heads: bool = False
    locks_only_to_migrate: bool = False
    format_entry: Callable[[Mapping[str, Any]], str] | None = None


REFUSES = UnknownVersions.REFUSES
VERSION_FORMATS = ("{version}", "{name}", "{version}_{name}")
# Under any other name, its table is recognised by having only this column, of type varchar.
ALEMBIC = MigrationTool(
    "Alembic", "alembic_version", ("version_num",), "version_num", ("{version_num}",), REFUSES, stores_heads=True
)
MIGRATION_TOOLS = (  # the first match wins
    ALEMBIC,
    MigrationTool(
        "Django", "django_migrations", ("app", "name"), "app, '.', name", ("{name}", "{app}.{name}"),
        format_entry="{app}.{name}".format_map,
    ),
    MigrationTool("Drizzle", "__drizzle_migrations", ("hash",), "", ("{created_at}", "{hash}")),
    MigrationTool(
        "Flyway", "flyway_schema_history", ("version", "script", "success"),
        # No cast, which could call a function that the table's owner defined.
        "CASE WHEN version IS NULL THEN concat(script) ELSE concat(version) END",
        ("{version}", "{script}"), UnknownVersions.REFUSES_LOWER,
        failed={"success": False}, resolution="Undo its changes, then run `flyway repair`.",
        is_reverted=lambda row: str(row.get("type")).startswith(("UNDO_", "DELETE")), order_column="installed_rank",
        format_entry=lambda row: str(row["version"] or row["script"]),
    ),
    MigrationTool(
        "golang-migrate", "schema_migrations", ("version", "dirty"),
        "version, CASE concat(dirty) WHEN 't' THEN ' (dirty)' END", VERSION_FORMATS, REFUSES, stores_heads=True,
        failed={"dirty": True}, resolution="Undo its changes, then run `migrate force` with the previous version.",
        format_entry=lambda row: f"{row['version']} (dirty)" if row["dirty"] else str(row["version"]),
    ),
    MigrationTool(
        "Supabase", "schema_migrations", ("version", "statements"), "version", VERSION_FORMATS,
        UnknownVersions.REFUSES_IN_PIPELINE,
    ),
    MigrationTool("Rails", "schema_migrations", ("version",), "version", VERSION_FORMATS),  # also Ecto and dbmate
    MigrationTool("Knex", "knex_migrations", ("name",), "name", ("{name}",), REFUSES),
    MigrationTool(
        "Knex", "knex_migrations_lock", ("is_locked",), "'lock'", (),
        failed={"is_locked": 1}, resolution="If no migration is running, run `knex migrate:unlock`.",
        format_entry=lambda row: "lock",
    ),
    MigrationTool("Kysely", "kysely_migration", ("name",), "name", ("{name}",), REFUSES),
    MigrationTool(
        "Liquibase", "databasechangeloglock", ("locked",), "'lock'", (), locks_only_to_migrate=True,
        failed={"locked": True}, resolution="If no migration is running, run `liquibase release-locks`.",
        format_entry=lambda row: "lock",
    ),
    MigrationTool(
        "Prisma", "_prisma_migrations", ("migration_name", "finished_at", "rolled_back_at"), "migration_name",
        ("{migration_name}",),
        failed={"finished_at": None, "rolled_back_at": None},
        resolution="Undo or complete its changes, then run `prisma migrate resolve`.",
        is_reverted=lambda row: bool(row.get("rolled_back_at")), order_column="started_at",
    ),
    MigrationTool(
        "refinery", "refinery_schema_history", ("version",), "version", ("{version}", "V{version}__{name}"), REFUSES
    ),
    MigrationTool("SeaORM", "seaql_migrations", ("version",), "version", ("{version}",), REFUSES),
    MigrationTool("sql-migrate", "gorp_migrations", ("id",), "id", ("{id}",), REFUSES),
    MigrationTool(
        "sqlx", "_sqlx_migrations", ("version", "success"), "version", ("{version}",), REFUSES,
        failed={"success": False}, resolution="Undo its changes, then delete its row.",
    ),
)  # fmt: skip


def find_tool(table: str, has_column: Callable[[str], bool]) -> MigrationTool | None:
    """Return the tool that owns a table with this name and these columns, if any."""
    return next((tool for tool in MIGRATION_TOOLS if tool.table == table and all(map(has_column, tool.columns))), None)
