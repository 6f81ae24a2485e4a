"""Catalogues are read when something may have changed them, and stored once."""

from datetime import timedelta

import pytest
from django.db.models import F
from django.utils import timezone

from apps.databases import reading, schedule
from apps.databases.evidence import Gap
from apps.databases.models import SchemaBaseline, SchemaComparison, SchemaSnapshot, SchemaSource
from apps.deployments.services import archiving, lifecycle
from apps.timeline.audit_log import SYSTEM
from tests.databases.conftest import ADD_COUPON, DROP_NOTE, Shop, list_breaking_names
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory


def has_work():
    return schedule.get_changed_bindings().exists() or schedule.get_due_sources().exists()


def get_next_read_delay():
    return SchemaSource.objects.get().next_read_at - timezone.now()


def test_release_is_read_at_go_live_and_then_rarely(shop, advance):
    assert not has_work()
    DeploymentFactory(environment=shop.environment)
    assert has_work()
    assert reading.read_due() == 1
    assert not has_work()
    assert timedelta() < get_next_read_delay() <= timedelta(seconds=30)
    advance(7)
    shop.read()
    assert get_next_read_delay() > timedelta(hours=5)


def test_unchanged_schema_is_stored_once_per_organisation(shop, postgres):
    other_shop = Shop(EnvironmentFactory())
    postgres.connect(other_shop.environment)
    for version in ("v1", "v2", "v3"):
        shop.release(version)
    other_shop.release("v1")
    organisation_ids = SchemaSnapshot.objects.values_list("organisation", flat=True)
    assert sorted(organisation_ids) == sorted(
        {shop.environment.organisation_id, other_shop.environment.organisation_id}
    )
    assert SchemaBaseline.objects.filter(environment=shop.environment).count() == 3


def test_environments_that_share_a_connection_share_a_read(shop):
    connection = shop.environment.connections.get().connection
    staging = EnvironmentFactory(
        service=shop.environment.service, name="staging", kind="staging", connections={"data": connection}
    )
    DeploymentFactory(environment=shop.environment)
    DeploymentFactory(environment=staging)
    assert reading.read_due() == 1
    assert SchemaBaseline.objects.count() == 2


def test_change_is_read_through_every_connection_to_the_database(shop, postgres):
    worker = Shop(EnvironmentFactory(service__organisation=shop.environment.organisation))
    postgres.connect(worker.environment)
    shop.release("v1")
    target = worker.release("v1")
    worker.release("v2")
    postgres.migrate(DROP_NOTE)
    shop.release("v2")
    assert list_breaking_names(worker.assess(target)) == ["orders.note"]


def test_incident_refreshes_the_present_schema(shop, postgres):
    target = shop.release("v1")
    shop.release("v2")
    postgres.migrate(DROP_NOTE)
    assert reading.read_due() == 0
    shop.declare_incident()
    assert reading.read_due() == 1
    assert list_breaking_names(shop.assess(target)) == ["orders.note"]


def test_failed_read_after_a_release_is_unknown_until_the_retry(shop, postgres):
    target = shop.release("v1")
    postgres.disconnect()
    shop.release("v2", migrations=[])
    verdict = shop.assess(target)
    assert verdict.evidence.gap == Gap.UNREACHABLE
    assert verdict.evidence.failing_database
    assert not has_work()
    assert get_next_read_delay() <= timedelta(seconds=15)
    postgres.reconnect()
    SchemaSource.objects.update(next_read_at=F("next_read_at") - timedelta(seconds=15))
    reading.read_due()
    verdict = shop.assess(target)
    assert verdict.compatibility == "safe"
    assert verdict.evidence.failing_database is None


def test_bug_in_an_adapter_is_logged_and_marks_the_read_as_failed(shop, monkeypatch, caplog):
    shop.release("v1")
    monkeypatch.setattr(reading, "_read_catalogue", lambda connection: 1 / 0)
    shop.release("v2")
    assert "ZeroDivisionError" in caplog.text
    assert SchemaSource.objects.get().failure_count == 1


def test_request_during_a_read_causes_another(shop):
    shop.release("v1")
    schedule.request_read(shop.environment)
    lease = schedule.claim(SchemaSource.objects.get().pk)
    schedule.request_read(shop.environment)
    assert schedule.claim(lease.row.pk) is None
    assert schedule.release(lease, delay=timedelta(hours=6))
    assert has_work()


def test_worker_whose_lease_expired_stores_nothing(shop):
    shop.release("v1")
    schedule.request_read(shop.environment)
    stalled = schedule.claim(SchemaSource.objects.get().pk)
    expired_at = timezone.now() - timedelta(seconds=1)
    SchemaSource.objects.update(claimed_until=expired_at, next_read_at=expired_at)
    assert reading.read_due() == 1
    assert not schedule.release(stalled, delay=timedelta(), error="Timed out.")
    assert SchemaSource.objects.get().error == ""


@pytest.mark.parametrize("is_archived", [False, True])
def test_database_that_is_no_longer_used_is_not_read(shop, postgres, is_archived):
    shop.release("v1")
    if is_archived:
        archiving.archive_environment(shop.environment, by=SYSTEM)
    else:
        lifecycle.change_environment(shop.environment, by=SYSTEM, connections={"data": None})
    SchemaSource.objects.update(next_read_at=timezone.now() - timedelta(seconds=1))
    connection_count = postgres.relay.connections
    reading.read_due()
    assert postgres.relay.connections == connection_count
    assert not has_work()


def test_snapshots_and_comparisons_that_nothing_needs_are_deleted(shop, postgres, advance):
    target = shop.release("v1")
    advance(10)
    postgres.migrate(ADD_COUPON)
    shop.read()
    postgres.migrate(DROP_NOTE)
    shop.release("v2")
    assert SchemaSnapshot.objects.count() == 3
    SchemaSnapshot.objects.update(last_seen_at=F("last_seen_at") - timedelta(hours=2))
    shop.read()
    assert SchemaSnapshot.objects.count() == 2
    assert SchemaComparison.objects.count() == 2
    assert list_breaking_names(shop.assess(target)) == ["orders.note"]
