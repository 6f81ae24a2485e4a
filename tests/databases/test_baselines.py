"""A snapshot counts as a release's schema only if it cannot belong to another release or database."""

import pytest
from django.db import transaction

from apps.databases import baselines, reading
from apps.databases.evidence import Gap
from apps.databases.models import SchemaBaseline
from apps.incidents import lifecycle as incidents
from apps.providers.connections import lifecycle as connections
from apps.releases.tracking.live_release import record_went_live
from apps.releases.tracking.merging import merge_deployments
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.databases.conftest import ADD_COUPON, DROP_NOTE, REQUIRE_CURRENCY, list_breaking_names
from tests.deployments.factories import DeploymentFactory

ADDITIVE = [{"id": "0002", "kind": "additive", "reversible": True}]
DESTRUCTIVE = [{"id": "0002", "kind": "destructive", "reversible": False}]


def roll_back(shop, target):
    record_went_live(shop.environment, target, by=SYSTEM, pinned=False)
    reading.read_due()


@pytest.mark.parametrize(
    ("sql", "migrations", "fit", "names"),
    [
        (ADD_COUPON, None, "safe", []),
        (REQUIRE_CURRENCY, ADDITIVE, "needs_database_step", ["orders.currency"]),
        (DROP_NOTE, [], "needs_database_step", ["orders.note"]),
        (ADD_COUPON, DESTRUCTIVE, "blocked", []),
    ],
)
def test_catalogue_and_declarations_cannot_overrule_each_other(shop, postgres, sql, migrations, fit, names):
    target = shop.release("v1")
    postgres.migrate(sql)
    shop.release("v2", migrations=migrations)
    verdict = shop.assess(target)
    assert verdict.compatibility == fit
    assert list_breaking_names(verdict) == names
    assert bool(verdict.loss) == (fit != "safe")


def test_target_without_a_snapshot_is_unknown_in_spite_of_reports(unconnected_shop, postgres):
    target = unconnected_shop.release("v1")
    unconnected_shop.release("v2", migrations=ADDITIVE)
    assert unconnected_shop.assess(target).compatibility == "safe"
    postgres.connect(unconnected_shop.environment)
    assert unconnected_shop.assess(target).evidence.gap == Gap.NOT_READ
    reading.read_due()
    assert unconnected_shop.assess(target).evidence.gap == Gap.NO_BASELINE
    assert unconnected_shop.assess(target).compatibility == "unknown"


def test_migration_that_a_later_one_undid_does_not_count(shop, postgres):
    target = shop.release("v1")
    postgres.migrate(REQUIRE_CURRENCY)
    shop.release("v2")
    postgres.migrate("ALTER TABLE orders DROP COLUMN currency")
    shop.release("v3")
    assert shop.assess(target).compatibility == "safe"


@pytest.mark.parametrize("minutes", [1, 60])
def test_next_releases_migration_is_not_attributed_to_the_live_release(shop, postgres, advance, minutes):
    target = shop.release("v1")
    advance(minutes)
    postgres.migrate(REQUIRE_CURRENCY)
    shop.read()
    advance(10)
    shop.read()
    shop.release("v2")
    advance(60)
    shop.read()
    assert list_breaking_names(shop.assess(target)) == ["orders.currency"]
    postgres.migrate("ALTER TABLE orders DROP COLUMN currency")
    shop.read()
    assert shop.assess(target).compatibility == "safe"


def test_migration_just_after_go_live_becomes_the_releases_own(shop, postgres, advance):
    first = shop.release("v1")
    advance(60)
    second = shop.release("v2")
    postgres.migrate(f"{DROP_NOTE}; {ADD_COUPON}")
    advance(2)
    shop.read()
    assert list_breaking_names(shop.assess(first)) == ["orders.note"]
    advance(16)
    shop.read()
    postgres.migrate("ALTER TABLE orders DROP COLUMN coupon")
    shop.release("v3")
    assert list_breaking_names(shop.assess(second)) == ["orders.coupon"]


def test_migration_followed_by_an_incident_is_not_adopted(shop, postgres, advance):
    target = shop.release("v1")
    postgres.migrate(DROP_NOTE)
    shop.read()
    shop.declare_incident()
    advance(30)
    shop.read()
    shop.release("v2")
    assert list_breaking_names(shop.assess(target)) == ["orders.note"]


def test_late_snapshot_that_may_include_the_next_migration_proves_nothing(shop, postgres, advance):
    target = DeploymentFactory(environment=shop.environment, version="v1")
    advance(60)  # no worker is running
    postgres.migrate(DROP_NOTE)
    reading.read_due()
    shop.release("v2", migrations=[])
    postgres.migrate(ADD_COUPON)
    shop.release("v3", migrations=[])
    assert shop.assess(target).evidence.gap == Gap.LATE_BASELINE


@pytest.mark.parametrize(("sql", "fit"), [(DROP_NOTE, "needs_database_step"), (ADD_COUPON, "safe")])
def test_connection_added_later_covers_the_next_migration(unconnected_shop, postgres, sql, fit):
    target = unconnected_shop.release("v1", hours_ago=48)
    postgres.connect(unconnected_shop.environment)
    reading.read_due()
    postgres.migrate(sql)
    unconnected_shop.release("v2")
    assert unconnected_shop.assess(target).compatibility == fit


@pytest.mark.parametrize(("has_incident", "fit"), [(False, "safe"), (True, "unknown")])
def test_late_snapshot_is_confirmed_if_the_release_keeps_working(shop, advance, has_incident, fit):
    target = shop.release("v1", hours_ago=48)
    if has_incident:
        shop.declare_incident()
    advance(16)
    shop.read()
    shop.release("v2")
    assert shop.assess(target).compatibility == fit


def test_snapshot_from_an_incident_is_taken_again_after_it(shop, postgres):
    target = DeploymentFactory(environment=shop.environment, version="v1", hours_ago=48)
    incident = shop.declare_incident()
    postgres.migrate(DROP_NOTE)
    shop.read()
    postgres.migrate("ALTER TABLE orders ADD COLUMN note text")
    incidents.resolve(incident, by=incident.declared_by)
    shop.read()
    postgres.migrate(DROP_NOTE)
    shop.release("v2")
    assert list_breaking_names(shop.assess(target)) == ["orders.note"]


def test_rollback_does_not_give_the_old_release_the_newer_schema(shop, postgres, advance):
    target = shop.release("v1")
    postgres.migrate(DROP_NOTE)
    shop.release("v2")
    roll_back(shop, target)
    advance(60)
    shop.read()
    shop.release("v3")
    assert list_breaking_names(shop.assess(target)) == ["orders.note"]


@pytest.mark.parametrize("is_new_deployment", [False, True])
def test_first_snapshot_after_a_rollback_is_not_used(unconnected_shop, postgres, advance, is_new_deployment):
    shop = unconnected_shop
    target = shop.release("v1", commit="a" * 40)
    postgres.migrate(DROP_NOTE)
    shop.release("v2", commit="b" * 40)
    postgres.connect(shop.environment)
    if is_new_deployment:
        target = shop.release("v1", commit="a" * 40)
    else:
        roll_back(shop, target)
    advance(60)
    shop.read()
    shop.release("v3", commit="c" * 40)
    assert shop.assess(target).evidence.gap == Gap.NO_BASELINE


def test_restart_keeps_the_snapshot_of_its_release(shop, postgres, advance):
    shop.release("v1", commit="a" * 40)
    advance(60)
    postgres.migrate(DROP_NOTE)
    restart = shop.release("v1", commit="a" * 40)
    shop.release("v2", commit="b" * 40)
    assert list_breaking_names(shop.assess(restart)) == ["orders.note"]


def test_release_that_goes_live_during_a_read_does_not_get_its_result(shop, postgres, monkeypatch):
    target = shop.release("v1")
    read_catalogue = reading._read_catalogue

    def read_then_release(source):
        catalogue = read_catalogue(source)
        postgres.migrate(DROP_NOTE)
        DeploymentFactory(environment=shop.environment, version="v2")
        return catalogue

    with monkeypatch.context() as patch:
        patch.setattr(reading, "_read_catalogue", read_then_release)
        shop.read()
    assert shop.assess(target).evidence.gap == Gap.OUTDATED
    reading.read_due()
    assert list_breaking_names(shop.assess(target)) == ["orders.note"]


def test_snapshots_belong_to_the_database_and_not_to_the_connection(unconnected_shop, postgres):
    shop = unconnected_shop
    connection = postgres.connect(shop.environment)
    target = shop.release("v1")
    shop.release("v2")
    admin = PersonFactory(organisation=shop.environment.organisation, roles=["admin"])
    fields = postgres.get_connection_fields("postgres")
    connections.update(connection, by=admin, base_url=fields["base_url"], credentials=fields["credentials"])
    assert shop.assess(target).evidence.gap == Gap.NOT_READ
    reading.read_due()
    assert shop.assess(target).evidence.gap == Gap.NO_BASELINE
    postgres.connect(shop.environment)
    reading.read_due()
    assert shop.assess(target).compatibility == "safe"


def test_two_connections_to_one_database_report_a_change_once(shop, postgres):
    postgres.connect(shop.environment, role="database")
    target = shop.release("v1")
    postgres.migrate(DROP_NOTE)
    shop.release("v2")
    verdict = shop.assess(target)
    assert len(verdict.evidence.databases) == 1
    assert list_breaking_names(verdict) == ["orders.note"]


def test_snapshot_follows_a_merged_deployment(shop, postgres):
    survivor = DeploymentFactory(environment=shop.environment, version="dpl_a")
    duplicate = shop.release("v1")
    with transaction.atomic():
        assert merge_deployments(survivor, duplicate)
    postgres.migrate(DROP_NOTE)
    shop.release("v2")
    assert list_breaking_names(shop.assess(survivor)) == ["orders.note"]


def test_retention_keeps_the_snapshot_of_an_old_target(shop, monkeypatch):
    monkeypatch.setattr(baselines, "MAX_RECENT_BASELINES", 2)
    monkeypatch.setattr("apps.releases.targets.candidates.MAX_RECENT_TARGETS", 2)
    target = shop.release("v1", good=True)
    for number in range(2, 7):
        shop.release(f"v{number}", good=False)
    versions = SchemaBaseline.objects.values_list("live_period__deployment__version", flat=True)
    assert sorted(versions) == ["v1", "v5", "v6"]
    assert shop.assess(target).compatibility == "safe"
