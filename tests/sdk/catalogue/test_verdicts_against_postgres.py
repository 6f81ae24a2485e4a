"""An independent judge: apply a migration to Postgres, run the old statements, and compare with the verdict."""

import os
from contextlib import nullcontext

import psycopg
import pytest

from rollback_portal.sdk.shared.catalogue.changes import Severity
from tests.adapters.support.databases import scratch_database
from tests.sdk.catalogue import shop
from tests.sdk.catalogue.helpers import compare_after, list_breaking

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def shop_database():
    with scratch_database(f"catalogue_judge_{os.getpid()}") as connection:
        connection.execute(shop.SCHEMA)
        yield connection


@pytest.fixture
def connection(shop_database):
    with shop_database.transaction(force_rollback=True):
        yield shop_database


def run_old_statements(connection):
    """Return each statement's rows or its error, and undo its effect."""
    results = {}
    for statement in shop.OLD_STATEMENTS:
        try:
            with connection.transaction(force_rollback=True):
                cursor = connection.execute(statement, prepare=False)
                results[statement] = cursor.fetchall() if cursor.description else []
        except psycopg.Error as error:
            results[statement] = error
    return results


@pytest.fixture(scope="module")
def expected_results(shop_database):
    """The results of the old statements before any migration."""
    results = run_old_statements(shop_database)
    assert not any(isinstance(result, psycopg.Error) for result in results.values())
    return results


@pytest.mark.parametrize("migration", shop.MIGRATIONS)
def test_change_may_break_exactly_if_old_statements_fail_or_differ(connection, expected_results, migration):
    changes = compare_after(connection, migration)

    results = run_old_statements(connection)
    failures = {statement: result for statement, result in results.items() if result != expected_results[statement]}
    assert bool(list_breaking(changes)) == bool(failures), (changes, failures)


@pytest.mark.parametrize(
    ("migration", "code"),
    [
        ("ALTER TABLE orders ALTER coupon_id TYPE bigint", "type_changed"),
        ("ALTER TYPE order_state ADD VALUE 'refunded'", "enum_value_added"),
        ("ALTER TABLE orders ALTER total DROP NOT NULL", "not_null_removed"),
        ("CREATE TABLE refunds (order_id integer REFERENCES orders)", "reference_added"),
        (shop.REPLACE_TIER_CHECK.format("'free', 'pro', 'team'"), "constraint_removed"),
    ],
)
def test_changes_that_allow_new_data_are_data_dependent(connection, migration, code):
    worst = compare_after(connection, migration)[0]
    assert (worst.severity, worst.code) == (Severity.DATA_DEPENDENT, code)


def test_required_column_is_named_and_affects_its_table(connection):
    (change,) = compare_after(connection, "DELETE FROM orders; ALTER TABLE orders ADD currency text NOT NULL")
    assert change.message == "`orders.currency` is new, required and has no default."
    assert change.key == "column:public.orders.currency"
    assert change.affected_keys == ("table:public.orders",)


@pytest.mark.parametrize(
    ("migration", "key"),
    [
        ("ALTER TABLE customers DROP handle", "column:public.customers.handle"),
        ("ALTER TABLE coupons DROP active", "column:public.coupons.active"),
        ("ALTER TABLE orders DROP customer_id", "column:public.orders.customer_id"),
        ("DROP TABLE coupons", "table:public.coupons"),
        ('DROP TABLE "Audit Log"', 'table:public."Audit Log"'),
    ],
)
def test_dropped_object_is_reported_without_the_objects_that_depended_on_it(connection, migration, key):
    (change,) = compare_after(connection, migration)
    assert change.key == change.affected_keys[0] == key


def test_sequence_of_a_dropped_table_is_not_reported(connection):
    changes = compare_after(connection, "DROP TABLE orders")
    assert [change.name for change in changes] == ["orders"]


def test_foreign_keys_follow_a_table_that_is_renamed_behind_a_view(connection):
    connection.execute("CREATE TABLE redemptions (coupon_id integer REFERENCES coupons ON DELETE CASCADE)")
    (change,) = compare_after(connection, "ALTER TABLE coupons RENAME TO offers; CREATE VIEW coupons AS TABLE offers")
    assert (change.code, change.severity) == ("table_renamed", Severity.COMPATIBLE)


@pytest.mark.parametrize(
    ("definition", "is_filled"),
    [
        ("integer DEFAULT 0", True),
        ("serial", True),
        ("integer GENERATED ALWAYS AS IDENTITY", True),
        ("unit_count", True),
        ("integer GENERATED ALWAYS AS (id * 2 + 1) STORED", True),
        ("text GENERATED ALWAYS AS (lower(name) || '-' || coalesce(note, '')) STORED", True),
        ("tsvector GENERATED ALWAYS AS (setweight(to_tsvector('english', name), 'A')) STORED", True),
        ("text GENERATED ALWAYS AS (name || note) STORED", False),
        ("text GENERATED ALWAYS AS (name || NULL) STORED", False),
        ("text GENERATED ALWAYS AS (nullif(name, 'a')) STORED", False),
        ("text GENERATED ALWAYS AS (details ->> 'name') STORED", False),
        ("text GENERATED ALWAYS AS (labels[2]) STORED", False),
        ("integer GENERATED ALWAYS AS (lower(period)) STORED", False),
    ],
)
def test_required_column_breaks_inserts_unless_the_database_fills_it(connection, definition, is_filled):
    connection.execute(
        "CREATE DOMAIN unit_count AS integer DEFAULT 1; CREATE TABLE items (id int NOT NULL, name text NOT NULL, "
        "details jsonb NOT NULL, labels text[] NOT NULL, period int4range NOT NULL, note text)"
    )
    changes = compare_after(connection, f"ALTER TABLE items ADD extra {definition} NOT NULL")
    assert (not list_breaking(changes)) is is_filled
    with nullcontext() if is_filled else pytest.raises(psycopg.errors.NotNullViolation):
        connection.execute("INSERT INTO items VALUES (1, 'a', '{}', '{}', 'empty')")


@pytest.mark.parametrize(
    ("timing", "statement", "code"),
    [
        ("BEFORE INSERT", "IF NEW.code IS NULL THEN new.CODE = 1; END IF", "assigned_column_added"),
        ("BEFORE INSERT OR UPDATE", 'NEW."code" := 1', "assigned_column_added"),
        ("BEFORE INSERT", "IF NEW.code = 1 THEN NULL; END IF", "required_column_added"),
        ("BEFORE UPDATE", "NEW.code := 1", "required_column_added"),
        ("AFTER INSERT", "NEW.code := 1", "required_column_added"),
    ],
)
def test_column_that_a_trigger_assigns_leaves_the_risk_with_the_trigger(connection, timing, statement, code):
    connection.execute("CREATE TABLE items (id int)")
    changes = compare_after(
        connection,
        "ALTER TABLE items ADD code int NOT NULL;"
        f"CREATE FUNCTION fill() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN {statement}; RETURN NEW; END';"
        f"CREATE TRIGGER fill {timing} ON items FOR EACH ROW EXECUTE FUNCTION fill()",
    )
    assert {change.code for change in changes} == {code, "trigger_added", "function_added"}


@pytest.mark.parametrize(
    ("setup", "maintenance"),
    [
        ("CREATE SCHEMA neon_auth; CREATE TABLE neon_auth.users (name text)", "ALTER TABLE neon_auth.users DROP name"),
        ("CREATE EXTENSION citext VERSION '1.4'", "ALTER EXTENSION citext UPDATE"),
    ],
)
def test_platform_maintenance_is_a_remark(connection, setup, maintenance):
    connection.execute(setup)
    assert [change.severity for change in compare_after(connection, maintenance)] == [Severity.REMARK]
