"""A team can record that a migration was reversed or wrongly reported. A pipeline cannot change its report."""

import pytest
from django.db import IntegrityError
from django.test import Client
from django.urls import reverse

from apps.core.exceptions import ApplicationError
from apps.databases.models import SchemaExemption
from apps.deployments.models import Deployment
from apps.rollbacks.planning.schema_compatibility import describe_live_migration_risk
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory, TokenFactory
from tests.databases.conftest import DROP_NOTE, approve_pending_change, list_breaking_names
from tests.support.clients import make_api_client, sign_in

DESTRUCTIVE = {"id": "0042", "kind": "destructive", "reversible": True}
ADDITIVE = DESTRUCTIVE | {"kind": "additive"}
KINDS = ["migration_reversed", "migration_misreported"]


@pytest.fixture
def environment(unconnected_shop):
    return unconnected_shop.environment


@pytest.fixture
def target(unconnected_shop):
    """v1, after v2 has reported a destructive migration."""
    deployment = unconnected_shop.release("v1", hours_ago=3)
    unconnected_shop.release("v2", hours_ago=2, migrations=[DESTRUCTIVE, ADDITIVE | {"id": "0043"}])
    return deployment


@pytest.fixture
def commander(environment):
    return PersonFactory(organisation=environment.organisation, roles=["incident-commander"])


@pytest.fixture
def pipeline(environment):
    return Client(headers=TokenFactory(person=None, organisation=environment.organisation, scopes=["write"]).header)


def get_schema_path(environment):
    return f"/api/v1/services/{environment.service.slug}/environments/production/schema"


def record(client, environment, kind="migration_reversed", **fields):
    body = {"kind": kind, "migration": "0042", "reason": "Checked the database", **fields}
    return client.post(f"{get_schema_path(environment)}/exemptions", body, content_type="application/json")


def register(client, environment, version, migrations, **fields):
    body = {"service": environment.service.slug, "environment": "production", "version": version, **fields}
    return client.post("/api/v1/deployments", body | {"migrations": migrations}, content_type="application/json")


@pytest.mark.parametrize("kind", KINDS)
def test_record_applies_after_a_second_approval_until_it_is_revoked(
    unconnected_shop, environment, target, commander, kind
):
    founder = PersonFactory(organisation=environment.organisation, roles=["founder"])
    client = make_api_client(commander)
    assert record(client, environment, kind).status_code == 202
    assert unconnected_shop.assess(target).loss
    approve_pending_change(founder)

    verdict, exemption = unconnected_shop.assess(target), SchemaExemption.objects.get()
    assert (verdict.compatibility, verdict.loss) == ("safe", "")
    assert exemption.statement in verdict.because
    assert describe_live_migration_risk(Deployment.objects.get(version="v2"), []) == ""
    assert exemption.statement in Event.objects.get(kind="schema_exemption.recorded", actor_id=commander.pk).text

    assert client.delete(f"/api/v1/schema-exemptions/{exemption.pk}").status_code == 204
    assert unconnected_shop.assess(target).loss


@pytest.mark.parametrize("kind", KINDS)
def test_later_release_with_the_migration_ends_the_record(unconnected_shop, environment, target, commander, kind):
    client = make_api_client(commander)
    assert [record(client, environment, kind).status_code for _ in range(2)] == [201, 201]  # a team of one
    unconnected_shop.release("v3", hours_ago=1, migrations=[])
    assert unconnected_shop.assess(target).is_satisfied
    unconnected_shop.release("v4", migrations=[DESTRUCTIVE])
    assert unconnected_shop.assess(target).incompatible_names == ["0042"]

    assert record(client, environment, kind).status_code == 201
    assert unconnected_shop.assess(target).is_satisfied
    assert [row["has_lapsed"] for row in client.get(get_schema_path(environment)).json()["exemptions"]] == [True, False]


@pytest.mark.parametrize(("kind", "holds"), [("migration_reversed", False), ("migration_misreported", True)])
def test_redeployment_ends_only_a_reversal(unconnected_shop, environment, target, commander, pipeline, kind, holds):
    unconnected_shop.release("v3", hours_ago=1, migrations=[])
    record(make_api_client(commander), environment, kind)
    assert register(pipeline, environment, "v2", []).status_code == 201
    assert unconnected_shop.assess(target).is_satisfied is holds


def test_request_cannot_be_approved_after_the_migration_ran_again(unconnected_shop, environment, target, commander):
    founder = PersonFactory(organisation=environment.organisation, roles=["founder"])
    record(make_api_client(commander), environment)
    unconnected_shop.release("v3", migrations=[DESTRUCTIVE])
    with pytest.raises(ApplicationError) as raised:
        approve_pending_change(founder)
    assert raised.value.code == "migration_reported_again"
    assert not SchemaExemption.objects.exists()


def test_record_does_not_overrule_the_catalogue(shop, postgres, environment, commander):
    target = shop.release("v1")
    postgres.migrate(DROP_NOTE)
    shop.release("v2", migrations=[DESTRUCTIVE])
    assert record(make_api_client(commander), environment).status_code == 201
    assert list_breaking_names(shop.assess(target)) == shop.assess(target).incompatible_names == ["orders.note"]


def test_invalid_record_is_rejected(environment, target, commander):
    client = make_api_client(commander)
    for fields in [
        {"migration": ""},
        {"migration": "0043"},
        {"migration": "0099"},
        {"target": "v1"},
        {"kind": "no_startup_migrations"},
    ]:
        assert record(client, environment, **fields).status_code == 422, fields
    with pytest.raises(IntegrityError, match="only_migration_exemptions_name_a_migration"):
        environment.schema_exemptions.create(organisation=commander.organisation, kind=KINDS[0], created_by=commander)


def test_page_records_a_reversal_and_shows_when_it_lapses(unconnected_shop, environment, target, commander):
    browser, args = sign_in(commander), [environment.service.slug, environment.name]
    assert 'value="migration_reversed:0042"' in browser.get(reverse("schema:detail", args=args)).text
    data = {"statement": "migration_reversed:0042", "reason": "Migrated down"}
    page = browser.post(reverse("schema:create_exemption", args=args), data, follow=True)
    assert "A user recorded that migration 0042 was reversed." in page.text
    unconnected_shop.release("v3", migrations=[DESTRUCTIVE])
    assert "This has lapsed" in browser.get(reverse("schema:detail", args=args)).text


@pytest.mark.parametrize(("role", "may_open"), [("security-specialist", True), ("stakeholder", False)])
def test_service_page_links_to_the_schema_for_those_who_may_open_it(environment, role, may_open):
    browser = sign_in(PersonFactory(organisation=environment.organisation, roles=[role]))
    url = reverse("schema:detail", args=[environment.service.slug, environment.name])
    assert (browser.get(url).status_code == 200) is may_open
    assert (url in browser.get(f"/services/{environment.service.slug}/").text) is may_open


def test_pipeline_cannot_clear_the_risk(unconnected_shop, environment, target, pipeline):
    assert record(pipeline, environment).status_code == 403
    for version, migrations in [("v2", [ADDITIVE]), ("v1", [DESTRUCTIVE]), ("v1", [ADDITIVE])]:
        response = register(pipeline, environment, version, migrations, deployed_at=target.deployed_at.isoformat())
        assert (response.status_code, response.json()["code"]) == (409, "migration_conflict")
        assert "Database schema page" in response.json()["detail"]
    unconnected_shop.release("v1.5", hours_ago=2.5, migrations=[ADDITIVE])
    assert unconnected_shop.assess(target).incompatible_names == ["0042"]


@pytest.mark.parametrize("migration_id", ["0043", "0044"])
def test_late_destructive_report_is_refused_and_can_be_declared_as_a_loss(environment, target, pipeline, migration_id):
    response = register(pipeline, environment, "v2", [DESTRUCTIVE | {"id": migration_id}])
    assert (response.status_code, response.json()["code"]) == (409, "migration_conflict")
    assert "losses" in response.json()["detail"]
    assert register(pipeline, environment, "v2", [DESTRUCTIVE], losses=["Notes are gone."]).status_code == 201
    assert Deployment.objects.get(version="v2").losses == ["Notes are gone."]
