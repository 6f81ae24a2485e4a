"""What the MySQL reader sees, what it withholds, and when it refuses."""

from dataclasses import replace

import pytest

from rollback_portal.runner.mysql.reader import read_records
from rollback_portal.runner.targets.base import JobRejectedError
from rollback_portal.sdk.shared.catalogue.changes import Severity
from rollback_portal.sdk.shared.catalogue.comparison import compare_catalogues
from tests.mysql import shop
from tests.mysql.helpers import compare_after, get_verdicts, take_snapshot
from tests.support.mariadb import StatementError


def create_user(database, privileges):
    database.run(rf"DROP USER IF EXISTS app; CREATE USER app; GRANT {privileges} ON `my\_shop`.* TO app")
    return replace(database, user="app")


@pytest.mark.parametrize("privileges", ["ALL", "SELECT, SHOW VIEW, TRIGGER, EXECUTE"])
def test_application_user_sees_everything_except_the_bodies_of_other_users_routines(database, privileges):
    database.run(shop.SCHEMA + "CREATE TRIGGER fill BEFORE INSERT ON orders FOR EACH ROW SET NEW.balance = 0")
    changes = compare_catalogues(take_snapshot(database), take_snapshot(create_user(database, privileges)))
    assert {(change.name, change.severity) for change in changes} == {
        ("add_tax", Severity.UNKNOWN),
        ("echo_amount", Severity.UNKNOWN),
    }


def test_user_who_would_see_only_part_of_the_schema_is_refused(database):
    with pytest.raises(JobRejectedError, match="EXECUTE, SHOW VIEW, TRIGGER"):
        take_snapshot(create_user(database, "SELECT"))


def test_rows_defaults_and_bodies_stay_on_the_server(database):
    database.run("""
        CREATE TABLE items (token varchar(20) DEFAULT 'hunter2()' COMMENT 'hunter2');
        INSERT INTO items VALUES ('hunter2');
        CREATE VIEW tokens AS SELECT 'hunter2' AS token;
        CREATE TRIGGER fill BEFORE INSERT ON items FOR EACH ROW SET NEW.token = 'hunter2';
        CREATE PROCEDURE reveal() SELECT 'hunter2';
    """)
    snapshot = take_snapshot(database)
    assert {"items.token", "tokens", "items.fill", "reveal"} <= {item.name for item in snapshot.objects.values()}
    assert "hunter2" not in snapshot.to_json()


def test_snapshot_does_not_depend_on_rows_or_other_databases(database):
    database.run(shop.SCHEMA)
    before = take_snapshot(database)
    database.run(shop.OLD_STATEMENTS + "CREATE DATABASE other; CREATE TABLE other.orders (a int UNIQUE CHECK (a > 0))")
    assert take_snapshot(database).fingerprint == before.fingerprint


def test_every_session_is_read_only(database):
    def run_sql(script):
        with pytest.raises(StatementError, match="ERROR 1792"):
            database.run(script + "DELETE FROM alembic_version")
        return database.run(script)

    database.run("CREATE TABLE alembic_version (version_num varchar(32))")
    assert read_records(run_sql)


def test_schema_that_changes_during_the_read_is_refused(database):
    def run_sql(script):
        return database.run(script + "SET SESSION TRANSACTION READ WRITE; ALTER TABLE items ADD KEY (id)")

    database.run("CREATE TABLE items (id int)")
    with pytest.raises(JobRejectedError):
        read_records(run_sql)


def test_view_over_a_dropped_table_does_not_stop_the_read(database):
    database.run("CREATE TABLE items (id int); CREATE VIEW ids AS SELECT id FROM items")
    assert get_verdicts(compare_after(database, "DROP TABLE items"))["table_removed"] is Severity.MAY_BREAK


@pytest.mark.parametrize("table", ["alembic_version", "`it's; a ``Vérsion``\t\"\\q`"])
def test_newer_history_and_required_column_get_no_repair_sql(database, table):
    database.run(
        f"CREATE TABLE items (id int); CREATE TABLE {table} (version_num varchar(32)); INSERT INTO {table} VALUES ('a')"
    )
    changes = compare_after(database, f"ALTER TABLE items ADD code int NOT NULL; UPDATE {table} SET version_num = 'b'")
    assert get_verdicts(changes) == dict.fromkeys(
        ["required_column_added", "migration_history_ahead"], Severity.MAY_BREAK
    )
    assert not any(change.repair or change.history_repair for change in changes)


@pytest.mark.parametrize(
    ("table", "applied_row", "failed_row", "entry"),
    [
        ("schema_migrations (version bigint, dirty bool)", "1, 0", "2, 1", "2 (dirty)"),
        ("flyway_schema_history (version text, script text, success bool)", "1, 'a', 1", "NULL, 'R__b', 0", "R__b"),
        ("_sqlx_migrations (version bigint, success bool)", "1, 1", "2, 0", "2"),
        (
            "_prisma_migrations (migration_name text, finished_at datetime(3), rolled_back_at datetime(3))",
            "'a', NOW(), NULL",
            "'b', NULL, NULL",
            "b",
        ),
        ("knex_migrations_lock (is_locked int)", "0", "1", "lock"),
        ("DATABASECHANGELOGLOCK (ID int, LOCKED bit(1))", "1, 0", "2, 1", "lock"),
    ],
)
def test_failed_migration_is_reported(database, table, applied_row, failed_row, entry):
    name = table.partition(" ")[0]
    database.run(f"CREATE TABLE {table}; INSERT INTO {name} VALUES ({applied_row})")
    target = take_snapshot(database)
    database.run(f"INSERT INTO {name} VALUES ({failed_row})")
    present = take_snapshot(database)
    assert (target.histories[0].failed, present.histories[0].failed) == ((), (entry,))
    assert [change.code for change in compare_catalogues(target, present)] == ["migration_failed"]


def test_half_applied_migration_shows_although_its_tool_recorded_nothing(database):
    record = "INSERT INTO django_migrations VALUES ('shop', '{}');"
    database.run(
        "CREATE TABLE items (id int); CREATE TABLE django_migrations (app text, name text);" + record.format(1)
    )
    target = take_snapshot(database)
    with pytest.raises(StatementError):
        database.run(
            "BEGIN; ALTER TABLE items ADD code int NOT NULL; ALTER TABLE items DROP absent;" + record.format(2)
        )
    assert get_verdicts(compare_catalogues(target, take_snapshot(database))) == {
        "required_column_added": Severity.MAY_BREAK,
        "migration_unrecorded": Severity.REMARK,
    }

    database.run(record.format(2))
    present = take_snapshot(database)
    assert present.histories[0].entries == ("shop.1", "shop.2")
    assert get_verdicts(compare_catalogues(target, present)).keys() == {"required_column_added", "migrations_applied"}
