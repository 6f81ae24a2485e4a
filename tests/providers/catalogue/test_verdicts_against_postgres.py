"""An independent judge: apply a migration to Postgres, run the old statements, and compare with the verdict."""

import os

import psycopg
import pytest

from rollback_portal.sdk.shared.catalogue.changes import Severity
from tests.providers.catalogue import shop
from tests.providers.catalogue.helpers import compare_after, list_breaking
from tests.providers.databases import scratch_database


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


@pytest.mark.parametrize("migration", shop.MIGRATIONS)
def test_change_may_break_exactly_if_old_statements_fail_or_differ(connection, migration):
    expected_results = run_old_statements(connection)
    assert not any(isinstance(result, psycopg.Error) for result in expected_results.values())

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
