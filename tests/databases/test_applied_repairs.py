"""Undo SQL is shown exactly while a repair is in effect."""

import pytest
from django.utils import timezone

from apps.databases.evidence import list_databases
from apps.readiness.checks import schema
from apps.readiness.context import CheckContext
from apps.rollbacks.planning import list_pending_undos
from tests.databases.conftest import ADD_COUPON, REQUIRE_CURRENCY
from tests.sdk.catalogue.alembic_project import AlembicProject

V1 = {"a1": None}
V2 = V1 | {"b2": "a1"}
V3 = V2 | {"c3": "b2"}


@pytest.fixture
def undos_after(shop, postgres):
    def run_and_read(sql="SELECT"):
        postgres.migrate(sql)
        shop.read()
        return list_pending_undos(list_databases(shop.environment.pk))

    return run_and_read


@pytest.fixture
def project(postgres, tmp_path):
    return AlembicProject(postgres.connection, tmp_path)


def release_all(shop, project, *releases):
    deployments = []
    for number, release in enumerate(releases, start=1):
        project.start(release)
        deployments.append(shop.release(f"v{number}"))
    return deployments


def test_column_undo_outlasts_the_fix_and_ends_once_applied(shop, postgres, undos_after):
    target = shop.release("v1")
    postgres.migrate(REQUIRE_CURRENCY)
    shop.release("v2")
    (undo,) = undos_after(shop.assess(target).repair.script)
    shop.release("v3")
    assert undos_after(ADD_COUPON) == [undo]
    assert undos_after(undo.undo_sql) == []


def test_migration_that_makes_a_column_optional_is_no_repair(shop, postgres, project, undos_after):
    (target,) = release_all(shop, project, V1)
    postgres.migrate(REQUIRE_CURRENCY)
    shop.release("v2")
    project.start(V2)
    assert undos_after(shop.assess(target).repair.script) == []


def test_down_migration_and_a_corrected_upgrade_are_no_resets(shop, project, undos_after):
    release_all(shop, project, V1, V2)
    project.downgrade(V2)
    assert undos_after() == []
    project.start(V2)
    assert undos_after(ADD_COUPON) == []


def test_one_undo_reverses_two_resets(shop, project, undos_after):
    first, second, _ = release_all(shop, project, V1, V2, V3)
    undos_after(shop.assess(second).repair.history_repair["sql"])
    (undo,) = undos_after(shop.assess(first).repair.history_repair["sql"])
    assert undos_after(undo.history_sql) == []
    project.start(V3)


def test_reset_ends_when_the_migration_is_reversed_by_hand(shop, project, undos_after):
    target, _ = release_all(shop, project, V1, V2)
    assert undos_after(shop.assess(target).repair.history_repair["sql"])
    assert undos_after("REVOKE SELECT ON alembic_version FROM CURRENT_USER")
    assert undos_after("GRANT SELECT ON alembic_version TO CURRENT_USER")
    assert undos_after("DROP TABLE table_b2") == []


def test_removed_rows_are_a_risk_for_the_release_that_has_them(shop, postgres, undos_after):
    postgres.migrate("CREATE TABLE knex_migrations AS SELECT '1.js' AS name")
    target = shop.release("v1")
    postgres.migrate("INSERT INTO knex_migrations VALUES ('2.js')")
    newer = shop.release("v2")
    shop.release("v3")
    (undo,) = undos_after(shop.assess(target).repair.history_repair["sql"])
    assert [row.change.code for row in shop.assess(newer).breaking_changes] == ["migration_history_reset"]
    assert undos_after(undo.history_sql) == []
    assert shop.assess(newer).is_satisfied


def test_readiness_reports_a_migration_table_until_it_is_readable(shop, postgres):
    postgres.migrate(
        "CREATE TABLE _prisma_migrations (migration_name text, finished_at timestamptz, rolled_back_at timestamptz)"
    )
    postgres.migrate("REVOKE SELECT ON _prisma_migrations FROM CURRENT_USER")
    target = shop.release("v1")
    shop.release("v2")

    def check_schema():
        shop.read()
        shop.environment.refresh_from_db()
        (result,) = schema.run(CheckContext(shop.environment, target, None, timezone.now()))
        return result

    problem = check_schema()
    assert "_prisma_migrations" in problem.message
    assert (problem.state, "SELECT" in problem.message) == ("unknown", True)
    postgres.migrate("GRANT SELECT ON _prisma_migrations TO CURRENT_USER")
    assert check_schema().state == "ready"


@pytest.mark.parametrize("cleanup", ["DROP TABLE newer", "SELECT"], ids=["exact", "newer table left"])
@pytest.mark.parametrize("was_repaired", [False, True])
def test_restore_of_the_targets_schema_leaves_nothing_to_undo(shop, postgres, undos_after, cleanup, was_repaired):
    postgres.migrate("CREATE TABLE keys (name text); CREATE TABLE sessions (id text)")
    target = shop.release("v1")
    postgres.migrate("ALTER TABLE keys ALTER name SET NOT NULL; DROP TABLE sessions; CREATE TABLE newer (id text)")
    shop.release("v2")
    shop.assess(target)
    relax = "ALTER TABLE keys ALTER name DROP NOT NULL"
    if was_repaired:
        assert len(undos_after(relax)) == 1
    assert undos_after(f"{relax}; CREATE TABLE sessions (id text); {cleanup}") == []
