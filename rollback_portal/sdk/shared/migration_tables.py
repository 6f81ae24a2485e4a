"""Whether a database holds a migration, by the tables in which the usual tools keep what they have run."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime
from typing import Any

from psycopg import sql

from rollback_portal.sdk.check_support import unreadable
from rollback_portal.sdk.declarations import Check, Parameter
from rollback_portal.sdk.outcomes import quoted
from rollback_portal.sdk.results import CheckResult

Row = Mapping[str, Any]
Ask = Callable[[str], Sequence[Row]]  # runs one reading query and returns its rows

NAMES = {  # under which names a row of each table is known
    "schema_migrations": ("{version}", "{name}", "{version}_{name}"),  # Rails, Supabase, golang-migrate and others
    "_prisma_migrations": ("{migration_name}",),
    "django_migrations": ("{name}", "{app}.{name}"),
    "alembic_version": ("{version_num}",),
    "knex_migrations": ("{name}",),
    "__drizzle_migrations": ("{created_at}", "{hash}"),
}
OF_SUPABASE = ("auth", "realtime", "_realtime", "_analytics", "storage")  # its own services keep theirs there
TABLES = sql.SQL(
    "SELECT table_schema, table_name FROM information_schema.tables"
    " WHERE table_name IN ({}) AND table_schema NOT IN ({}) ORDER BY 1, 2"
).format(*(sql.SQL(", ").join(map(sql.Literal, names)) for names in (NAMES, OF_SUPABASE)))
ROWS = sql.SQL(  # without the columns that hold whole scripts
    "SELECT {} AS found_in, to_jsonb(kept) - ARRAY['statements', 'rollback', 'logs'] AS held FROM {} kept"
)

MIGRATION = Parameter("migration", "Migration", help="As the database names it: 20250118_split_view, shop.0003_carts.")
APPLIED = Check("migration_applied", "The database holds a migration", (MIGRATION,))
TAKEN_BACK = Check(
    "migration_taken_back",
    "The database no longer holds a migration",
    (
        MIGRATION,
        Parameter(
            "newest", "Newest revision afterwards", required=False,
            help="Only for Alembic, whose table names no other one.",
        ),
    ),
)  # fmt: skip
CHECKS = (APPLIED, TAKEN_BACK)


def examine(ask: Ask, name: str, given: Mapping[str, Any]) -> CheckResult:
    """Answer one of `CHECKS`. Raises whatever `ask` raises."""
    tables = [(str(row["table_schema"]), str(row["table_name"])) for row in ask(TABLES.as_string(None))]
    if not tables:
        return unreadable(f"The database has none of these tables, or its role may not read them: {', '.join(NAMES)}.")
    held = is_held(ask(_rows_of(tables)), str(given["migration"]).strip(), str(given.get("newest") or "").strip())
    where = ", ".join(f"{schema}.{table}" for schema, table in tables)
    migration = quoted(str(given["migration"]))
    if held is None:
        return unreadable(
            f"{where} names only the newest revision, so whether {migration} was taken back is not known. Name in "
            "“newest” the revision that is the newest afterwards."
        )
    text = f"{where} {'holds' if held else 'does not hold'} {migration}."
    holds = held is (name == APPLIED.name)
    return CheckResult(holds, text, (("done" if holds else "failed", text),), as_of=datetime.now(UTC))


def is_held(rows: Sequence[Row], migration: str, newest: str = "") -> bool | None:
    """Say whether a migration is in the rows of such tables; None where they cannot tell. Pure."""
    told = [(str(row["found_in"]), row["held"]) for row in rows]
    if any(_is_it(table, held, migration) for table, held in told):
        return True
    revisions = {str(held.get("version_num")) for table, held in told if table == "alembic_version"}
    return None if revisions and newest not in revisions else False


def _is_it(table: str, held: Row, migration: str) -> bool:
    if held.get("rolled_back_at"):  # Prisma keeps the row
        return False
    version = str(held.get("version"))
    if "dirty" in held and version.isdigit() and (asked := migration.partition("_")[0]).isdigit():
        return int(version) >= int(asked)  # golang-migrate keeps one row, the newest
    names = {form.format_map(defaultdict(str, held)) for form in NAMES[table]}
    return any(_same(name.removesuffix(".js").removesuffix(".ts"), migration) for name in names if name)


def _same(name: str, asked: str) -> bool:
    """Say whether both are one migration; either may be written with its number alone."""
    if name.isdigit() or asked.isdigit():
        return name.partition("_")[0] == asked.partition("_")[0]
    return name == asked


def _rows_of(tables: Sequence[tuple[str, str]]) -> str:
    each = [ROWS.format(sql.Literal(table), sql.Identifier(schema, table)) for schema, table in tables]
    return sql.SQL(" UNION ALL ").join(each).as_string(None)
