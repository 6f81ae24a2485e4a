"""The schema check, and a replay of a public rollback that failed because the old code did not fit the database."""

import pytest
from django.db import transaction
from django.urls import reverse
from django.utils import timezone

from apps.databases import reading
from apps.deployments.models import Environment
from apps.readiness import checking
from apps.readiness.checks import schema
from apps.readiness.context import CheckContext
from apps.readiness.models import EnvironmentReadiness, Problem
from apps.readiness.notifications.causes import find_unsafe_version
from apps.releases.tracking.host_polling import poll_host_now
from apps.releases.tracking.merging import merge_deployments
from apps.timeline.consumers import consume_events
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.databases.conftest import (
    ADD_COUPON,
    DROP_NOTE,
    allow_loopback,
    approve_pending_change,
    postgres,
    scratch_connection,
    shop,
    unconnected_shop,
)
from tests.deployments.factories import DeploymentFactory
from tests.support.clients import make_api_client, sign_in

__all__ = ["allow_loopback", "postgres", "scratch_connection", "shop", "unconnected_shop"]

SQLX_HISTORY = """
CREATE TABLE _sqlx_migrations (
    version bigint PRIMARY KEY, description text NOT NULL, installed_on timestamptz NOT NULL DEFAULT now(),
    success boolean NOT NULL, checksum bytea NOT NULL, execution_time bigint NOT NULL
)"""
SQLX_ENTRY = "INSERT INTO _sqlx_migrations VALUES ({}, 'migration', now(), true, '', 1)"


def run_check(shop, target, *, is_requested=False):
    environment = Environment.objects.get(pk=shop.environment.pk)
    return list(schema.run(CheckContext(environment, target, None, timezone.now(), is_requested=is_requested)))


def list_states(results):
    return [result.state for result in results]


def test_only_a_requested_check_reads_the_database(shop, postgres):
    target = shop.release("v1")
    shop.release("v2")
    postgres.migrate(DROP_NOTE)
    assert list_states(run_check(shop, target)) == ["ready"]
    (result,) = run_check(shop, target, is_requested=True)
    assert result.state == "at_risk"
    assert "orders.note" in result.message


@pytest.mark.parametrize(("sql", "states"), [(ADD_COUPON, ["unknown"]), (DROP_NOTE, ["at_risk", "unknown"])])
def test_unreachable_database_is_unknown_and_hides_no_known_risk(shop, postgres, sql, states):
    target = shop.release("v1")
    postgres.migrate(sql)
    shop.release("v2")
    postgres.disconnect()
    assert list_states(run_check(shop, target, is_requested=True)) == states


def test_cause_survives_a_merge_of_the_live_release_but_not_a_new_release(shop, postgres):
    survivor = DeploymentFactory(environment=shop.environment, version="dpl_a", hours_ago=2)
    survivor.live_periods.all().delete()  # the provider listed it, but it was never seen live
    target = shop.release("v1")
    postgres.migrate(DROP_NOTE)
    duplicate = shop.release("v2")
    (result,) = run_check(shop, target)
    with transaction.atomic():
        assert merge_deployments(survivor, duplicate)
    assert run_check(shop, target)[0].cause == result.cause
    shop.release("v3")
    assert run_check(shop, target)[0].cause != result.cause


def test_only_the_release_that_migrated_made_its_rollback_unsafe(shop, postgres):
    target = shop.release("v1")
    for sql, version, blamed_version in ((DROP_NOTE, "v2", "v2"), (ADD_COUPON, "v3", "")):
        postgres.migrate(sql)
        shop.release(version)
        environment = Environment.objects.get(pk=shop.environment.pk)
        problem = Problem(environment=environment, cause=run_check(shop, target)[0].cause, first_seen_at=timezone.now())
        assert find_unsafe_version(problem) == blamed_version


def test_environment_without_a_database_can_become_ready(unconnected_shop, postgres):
    shop = unconnected_shop
    target = shop.release("v1")
    shop.release("v2")
    (result,) = run_check(shop, target)
    assert result.state == "unknown"
    founder = PersonFactory(organisation=shop.environment.organisation, roles=["founder"])
    browser = sign_in(PersonFactory(organisation=shop.environment.organisation, roles=["technical-lead"]))
    assert 'value="no_database"' in browser.get(result.fix.url).content.decode()
    url = reverse("schema:create_exemption", args=[shop.environment.service.slug, shop.environment.name])
    browser.post(url, {"statement": "no_database", "reason": "A static site"})
    assert list_states(run_check(shop, target)) == ["unknown"]
    approve_pending_change(founder)
    assert list_states(run_check(shop, target)) == ["ready"]
    postgres.connect(shop.environment)
    assert list_states(run_check(shop, target)) == ["unknown"]

    shop.read()
    shop.environment.connections.all().delete()
    assert list_states(run_check(shop, target)) == ["unknown"]
    browser.post(url, {"statement": "no_database", "reason": "The database was retired"})
    approve_pending_change(founder)
    assert list_states(run_check(shop, target)) == ["ready"]


def test_additive_sqlx_migration_is_reported_before_the_incident(postgres, provider_simulators):
    """As in paradigmxyz/centaur issue 1481, where the older image crashed on migrations that it did not contain."""
    organisation = OrganisationFactory()
    admin = make_api_client(PersonFactory(organisation=organisation, roles=["admin"]))
    commander = make_api_client(PersonFactory(organisation=organisation, roles=["incident-commander"]))
    for role in ("founder", "client-success-lead", "technical-lead"):
        PersonFactory(organisation=organisation, roles=[role])

    def post(client, path, **body):
        response = client.post(f"/api/v1{path}", body, content_type="application/json")
        assert response.status_code == 201, response.json()
        return response.json()

    def release(version, **fields):
        provider_simulators.run_action("vercel", "push", project="prj_portal", version=version, deployment=version)
        poll_host_now(Environment.objects.get())
        post(
            admin,
            "/deployments",
            service="shop",
            environment="production",
            reference=version,
            version=version,
            **fields,
        )

    def get_schema_check():
        checking.run_check(Environment.objects.get())
        checks = commander.get("/api/v1/services/shop/environments/production/readiness").json()["checks"]
        return next(check for check in checks if check["name"] == "schema")

    account = provider_simulators.account("vercel")
    vercel_fields = {"settings": account["settings"], "credentials": account["credentials"]}
    vercel_url = provider_simulators.get_url("vercel")
    vercel = post(admin, "/connections", name="Vercel", provider="vercel", base_url=vercel_url, **vercel_fields)
    database = post(admin, "/connections", name="Postgres", **postgres.get_connection_fields())
    post(admin, "/services", slug="shop", name="Shop")
    connections = {"hosting": vercel["id"], "data": database["id"]}
    post(admin, "/services/shop/environments", name="production", kind="production", connections=connections)
    postgres.migrate(f"{SQLX_HISTORY}; {SQLX_ENTRY.format(1)}")
    release("v3.0.0", good=True)
    reading.read_due()
    release("v3.0.1", good=True)
    reading.read_due()
    assert get_schema_check()["state"] == "ready"

    postgres.migrate(f"{ADD_COUPON}; {SQLX_ENTRY.format(2)}")
    release("v3.1.0", migrations=[{"id": "2", "kind": "additive", "reversible": True}])
    consume_events()
    EnvironmentReadiness.objects.update(first_requested_at=None, last_requested_at=None)
    reading.read_due()
    consume_events()
    assert EnvironmentReadiness.objects.get().last_requested_at
    check = get_schema_check()
    assert check["state"] == "at_risk"
    assert "_sqlx_migrations" in check["message"]

    incident = post(commander, "/incidents", title="Errors", severity="P1", service="shop", environment="production")
    rollback = post(commander, f"/incidents/{incident['id']}/rollbacks", playbook="instant-rollback")
    assert rollback["target"]["version"] == "v3.0.1"
    assert [change["code"] for change in rollback["schema"]["changes"]] == ["migration_history_ahead"]
    assert any("_sqlx_migrations" in loss for loss in rollback["losses"])
