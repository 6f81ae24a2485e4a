"""Migration tools that refuse a newer history table."""

import pytest

from rollback_portal.runner.catalogue_query import HISTORY_TABLES, MAX_HISTORY_ENTRIES
from rollback_portal.sdk.shared.catalogue.changes import Severity
from rollback_portal.sdk.shared.catalogue.comparison import compare_catalogues
from rollback_portal.sdk.shared.migration_tables import STRICT_TOOLS, is_migration_applied
from tests.providers.catalogue.helpers import compare_after, take_snapshot

FLYWAY = "flyway_schema_history (version varchar(50), script text)"


def test_every_strict_tool_has_its_history_read():
    assert STRICT_TOOLS.keys() <= {table.name for table in HISTORY_TABLES}


@pytest.mark.parametrize(
    ("table", "old_row", "new_row", "tool"),
    [
        ("_sqlx_migrations (version bigint)", "1", "2", "sqlx"),
        ("refinery_schema_history (version integer)", "1", "2", "refinery"),
        ("knex_migrations (name text)", "'1_a.js'", "'2_<b> & é.js'", "Knex"),
        ("kysely_migration (name text)", "'a'", "'b'", "Kysely"),
        ("seaql_migrations (version text)", "'m1'", "'m2'", "SeaORM"),
        ("gorp_migrations (id text)", "'1.sql'", "'2.sql'", "sql-migrate"),
        ("schema_migrations (version bigint, dirty boolean)", "1, false", "2, false", "golang-migrate"),
        ("schema_migrations (version bigint, dirty boolean)", "1, false", "1, true", "golang-migrate"),
        (FLYWAY, "'1.9', 'V1_9__a.sql'", "'1.10', 'V1_10__b.sql'", None),
        (FLYWAY, "'1.9', 'V1_9__a.sql'", "'1.2', 'V1_2__b.sql'", "Flyway"),
        (FLYWAY, "'1.9', 'V1_9__a.sql'", "NULL, 'R__views.sql'", "Flyway"),
        ("schema_migrations (version text)", "'1'", "'2'", None),
        ("django_migrations (app text, name text)", "'shop', '0001'", "'shop', '0002'", None),
        ("_prisma_migrations (migration_name text)", "'1_a'", "'2_b'", None),
    ],
)
def test_new_entry_may_break_only_strict_tools(database, table, old_row, new_row, tool):
    name = table.partition(" ")[0]
    database.execute(f"CREATE TABLE {table}; INSERT INTO {name} VALUES ({old_row})")

    (change,) = compare_after(database, f"INSERT INTO {name} VALUES ({new_row})")

    assert change.key == f"migration_history:public.{name}"
    assert change.severity is (Severity.MAY_BREAK if tool else Severity.COMPATIBLE)
    assert (tool or name) in change.message


@pytest.mark.parametrize(
    "statement",
    [
        "REVOKE SELECT ON app.alembic_version FROM CURRENT_USER",
        "REVOKE USAGE ON SCHEMA app FROM CURRENT_USER",
        "ALTER TABLE app.alembic_version ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY",
        f"INSERT INTO app.alembic_version SELECT generate_series(0, {MAX_HISTORY_ENTRIES})",
    ],
)
def test_unreadable_history_is_unknown_even_if_nothing_changed(database, statement):
    database.execute(f"CREATE SCHEMA app; CREATE TABLE app.alembic_version (version_num text); {statement}")
    snapshot = take_snapshot(database)

    (change,) = compare_catalogues(snapshot, snapshot)

    assert (change.severity, change.name) == (Severity.UNKNOWN, "app.alembic_version")


def test_history_stays_unknown_for_a_target_from_before_the_grant(database):
    database.execute("CREATE TABLE alembic_version (version_num text); REVOKE ALL ON alembic_version FROM CURRENT_USER")
    (change,) = compare_after(database, "GRANT SELECT ON alembic_version TO CURRENT_USER")
    assert change.severity is Severity.UNKNOWN


def test_unreadable_history_of_a_tolerant_tool_is_not_reported(database):
    database.execute("CREATE TABLE django_migrations (app text, name text)")
    database.execute("REVOKE ALL ON django_migrations FROM CURRENT_USER")
    assert compare_after(database, "SELECT") == []


def test_only_real_history_tables_are_read(database):
    database.execute(
        "CREATE TABLE knex_migrations (secret text); CREATE VIEW alembic_version AS SELECT 1 AS version_num"
    )
    assert take_snapshot(database).histories == ()


@pytest.mark.parametrize("success", [True, False])
def test_sqlx_migration_is_applied_only_if_it_succeeded(success):
    rows = [{"found_in": "_sqlx_migrations", "held": {"version": 20260101, "success": success}}]
    assert is_migration_applied(rows, "20260101_add_currency") is success
