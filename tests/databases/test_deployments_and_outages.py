"""Migrations that run ahead of their release, and databases that cannot be read."""

from datetime import timedelta

import pytest
from django.db.models import F
from django.utils import timezone

from apps.databases import reading, schedule
from apps.databases.evidence import Gap, list_databases
from apps.databases.models import SchemaSource
from apps.deployments.models import Environment
from apps.health.models import ReleaseObservation, VerificationSample
from apps.readiness import checking
from apps.readiness.checks import schema
from apps.readiness.context import CheckContext
from apps.releases.dependencies import list_failures
from apps.rollbacks.planning.changes import load_histories
from rollback_portal.sdk import ProviderError
from tests.accounts.factories import PersonFactory
from tests.databases.conftest import ADD_COUPON, DROP_NOTE, REQUIRE_CURRENCY, list_breaking_names
from tests.deployments.factories import DeploymentFactory
from tests.support.clients import make_api_client, sign_in
from tests.support.conditions import reopen_as_at_upgrade


@pytest.fixture
def person(shop):
    return PersonFactory(organisation=shop.environment.organisation, roles=["technical-lead"])


@pytest.fixture
def call_gate(shop, person, monkeypatch):
    monkeypatch.setattr("apps.playbooks.library.list_applicable_slugs", lambda environment: ["rollback"])
    client = make_api_client(person)
    query = {"service": shop.environment.service.slug, "environment": shop.environment.name, "version": "v9"}
    return lambda: client.get("/api/v1/gate", query).json()


def get_next_read_delay():
    return SchemaSource.objects.get().next_read_at - timezone.now()


def run_check(shop, target=None):
    environment = Environment.objects.get(pk=shop.environment.pk)
    return list(schema.run(CheckContext(environment, target, None, timezone.now())))


def test_migration_of_an_aborted_deployment_is_reported_for_the_live_release(
    shop, postgres, call_gate, person, advance
):
    target = shop.release("v1")
    live = shop.release("v2", good=True)
    assert call_gate()["reasons"] == []
    assert shop.assess(target).evidence.gap == Gap.DEPLOYING
    assert reading.read_due() == 1
    assert [result.state for result in run_check(shop, target)] == ["ready"]
    assert get_next_read_delay() <= timedelta(seconds=5)

    postgres.migrate(REQUIRE_CURRENCY)
    shop.read()
    checking.run_check(shop.environment)
    browser = sign_in(person)
    page = browser.get(f"/services/{shop.environment.service.slug}/").content.decode()
    assert "The schema is newer than the live release. v2 may fail" in page
    assert "orders.currency" in " ".join(call_gate()["warnings"])

    advance(60)
    shop.read()
    (result,) = run_check(shop)
    assert (result.state, "orders.currency" in result.message, "last read" in result.message) == ("at_risk", True, True)
    assert 'value="table:public.orders"' in browser.get(result.fix.url).content.decode()
    shop.release("v3")
    assert run_check(shop) == []
    assert list_breaking_names(shop.assess(live)) == ["orders.currency"]


def test_own_migration_after_go_live_is_not_reported_for_the_live_release(shop, postgres):
    shop.release("v1")
    postgres.migrate(DROP_NOTE)
    shop.read()
    assert run_check(shop) == []


def test_first_snapshot_after_the_gate_is_not_the_live_releases(shop, postgres, call_gate, advance):
    shop.release("v0")
    target = DeploymentFactory(environment=shop.environment, version="v1")
    call_gate()
    postgres.migrate(DROP_NOTE)
    for _ in range(3):
        shop.read()
        advance(20)
    shop.release("v2")
    assert shop.assess(target).compatibility == "unknown"


def test_reads_after_the_gate_back_off_and_are_limited(shop, call_gate, advance):
    shop.release("v1", hours_ago=48)
    read_counts = []
    for _ in range(schedule.MAX_GATE_PASSES + 1):
        call_gate()
        call_gate()
        read_counts.append(reading.read_due())
        advance(1)
    assert read_counts == [1] * schedule.MAX_GATE_PASSES + [0]
    advance(8)
    assert schedule.get_gate_read_delay(SchemaSource.objects.get()) >= timedelta(minutes=1)
    advance(20)
    assert schedule.get_gate_read_delay(SchemaSource.objects.get()) is None
    shop.release("v2")
    call_gate()
    assert reading.read_due() == 1


def test_outage_is_dated_and_outlasts_a_read_that_could_not_be_made(shop, postgres, monkeypatch):
    def fail(connection):
        raise ProviderError("The runner is offline.")

    target = shop.release("v1")
    shop.release("v2")
    postgres.disconnect()
    shop.read()
    since = SchemaSource.objects.get().unreachable_since
    assert (shop.assess(target).compatibility, shop.assess(target).evidence.gap) == ("unknown", Gap.UNREACHABLE)
    with monkeypatch.context() as patch:
        patch.setattr(reading, "_read_catalogue", fail)
        shop.read()
    assert (shop.assess(target).compatibility, shop.assess(target).evidence.gap) == ("unknown", Gap.READ_FAILED)
    shop.read()
    postgres.reconnect()
    shop.read()
    source = SchemaSource.objects.get()
    assert not source.is_unreachable
    outages = shop.environment.conditions.filter(kind="dependency").order_by("until")
    assert [(outage.since, outage.has_recovered) for outage in outages] == [(since, False), (since, True)]


def test_outage_outlasts_an_upgrade_but_not_the_removal_of_its_database(shop, postgres):
    shop.release("v1")
    postgres.disconnect()
    shop.read()
    reopen_as_at_upgrade()
    now = timezone.now()
    assert [outage.ended_at for outage in list_failures(shop.environment, now, now)] == [None]
    shop.environment.connections.filter(connection=SchemaSource.objects.get().connection_id).delete()
    assert list_failures(shop.environment, now, now) == []


def test_lock_timeout_is_not_an_outage(shop, postgres, monkeypatch):
    postgres.migrate("CREATE TABLE locked (id int CHECK (id > 0))")
    shop.release("v1")
    monkeypatch.setattr("rollback_portal.sdk.shared.catalogue.reader.SETTINGS_STATEMENTS", "SET LOCAL lock_timeout = 9")
    with postgres.connection.transaction():
        postgres.migrate("DROP TABLE locked")
        shop.read()
    assert list_databases(shop.environment.pk)[0].gap == Gap.READ_FAILED


@pytest.mark.parametrize(("has_worked", "gap"), [(True, Gap.UNREACHABLE), (False, Gap.READ_FAILED)])
def test_refused_connection_is_an_outage_only_if_it_has_worked(shop, postgres, has_worked, gap):
    if has_worked:
        shop.release("v1")
    postgres.relay.deliver, postgres.relay.cut_at = False, b"rollback-portal"  # in the start-up packet
    shop.release("v2")
    assert list_databases(shop.environment.pk)[0].gap == gap


def test_errors_during_a_verification_cause_one_read(shop):
    period = shop.release("v1").live_periods.get()
    owner = {"organisation_id": period.organisation_id}
    observation = ReleaseObservation.objects.create(live_period=period, created_at=timezone.now(), **owner)
    SchemaSource.objects.update(read_at=F("read_at") - timedelta(minutes=1))
    for failures in (0, 1):
        VerificationSample.objects.create(
            observation=observation, measured_at=timezone.now(), requests=1, failures=failures, **owner
        )
        assert reading.read_due() == failures
    assert reading.read_due() == 0


def test_observed_changes_are_listed_by_period(shop, postgres):
    start = timezone.now()
    shop.release("v1")
    for sql in (ADD_COUPON, "SELECT", DROP_NOTE):
        postgres.migrate(sql)
        shop.read()
    history = load_histories([shop.environment])[shop.environment.pk]
    first, second = history.list_schema_changes(start, timezone.now())
    assert (first.names, first.may_break) == (["orders.coupon"], False)
    assert (second.names, second.may_break) == (["orders.note"], True)
    assert history.list_schema_changes(start, first.observed_at) == [first]


def test_earlier_configuration_has_the_schema_verdict_of_the_live_release(shop, postgres, advance):
    target = shop.release("v1", commit="abc1234")
    shop.release("v1", commit="abc1234", reference="reconfigured", env_changes=["API_URL"])
    assert shop.assess(target).compatibility == "safe"
    advance(60)
    postgres.migrate(REQUIRE_CURRENCY)
    shop.read()
    assert list_breaking_names(shop.assess(target)) == ["orders.currency"]
    postgres.disconnect()
    shop.read()
    assert shop.assess(target).unknown_reason == "The database is unreachable or refuses connections."
