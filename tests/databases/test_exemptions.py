"""An exemption covers only what it states, needs a second approver, is audited and can be revoked."""

import re

import pytest
from django.urls import reverse

from apps.core.exceptions import ApplicationError
from apps.databases.models import SchemaExemption
from apps.deployments.services import archiving
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.databases.conftest import DROP_NOTE, REQUIRE_CURRENCY, approve_pending_change, list_breaking_names
from tests.errors import raises_code
from tests.support.clients import make_api_client, sign_in

NOTE = {"kind": "unused_object", "object": "column:public.orders.note"}


@pytest.fixture
def commander(unconnected_shop):
    return PersonFactory(organisation=unconnected_shop.environment.organisation, roles=["incident-commander"])


@pytest.fixture
def founder(unconnected_shop):
    return PersonFactory(organisation=unconnected_shop.environment.organisation, roles=["founder"])


@pytest.fixture
def target(shop, postgres):
    """v1, after v2 has dropped a column."""
    deployment = shop.release("v1")
    postgres.migrate(DROP_NOTE)
    shop.release("v2")
    return deployment


def record(shop, person, **body):
    path = f"/api/v1/services/{shop.environment.service.slug}/environments/production/schema/exemptions"
    return make_api_client(person).post(path, {"reason": "Checked the code", **body}, content_type="application/json")


def get_page_url(shop, name="schema:detail"):
    return reverse(name, args=[shop.environment.service.slug, shop.environment.name])


def test_exemption_applies_after_a_second_approval_until_it_is_revoked(shop, target, commander, founder):
    assert record(shop, commander, **NOTE).status_code == 202
    with pytest.raises(ApplicationError):
        approve_pending_change(commander)
    assert shop.assess(target).loss
    approve_pending_change(founder)
    verdict = shop.assess(target)
    assert verdict.compatibility == "safe"
    assert verdict.as_json()["changes"][0]["exemption"] == "the code does not use orders.note"

    path = f"/api/v1/schema-exemptions/{SchemaExemption.objects.get().pk}"
    assert make_api_client(founder).delete(path).status_code == 403
    assert make_api_client(commander).delete(path).status_code == 204
    assert shop.assess(target).loss
    events = Event.objects.filter(kind__startswith="schema_exemption.")
    assert {event.kind for event in events} == {"schema_exemption.recorded", "schema_exemption.revoked"}
    assert {event.actor_id for event in events} == {commander.pk}


def test_exemption_for_one_release_does_not_cover_an_earlier_one(shop, postgres, commander):
    earlier = shop.release("v1")
    contracted = shop.release("v2")
    postgres.migrate(DROP_NOTE)
    shop.release("v3")
    assert record(shop, commander, **NOTE, target="v2").status_code == 201  # no one else could approve
    assert record(shop, commander, **NOTE, target="v2").status_code == 201
    assert SchemaExemption.objects.count() == 1
    assert shop.assess(contracted).compatibility == "safe"
    assert list_breaking_names(shop.assess(earlier)) == ["orders.note"]


def test_new_required_column_cannot_be_recorded_as_unused(shop, postgres, commander):
    target = shop.release("v1")
    postgres.migrate(REQUIRE_CURRENCY)
    shop.release("v2")
    response = record(shop, commander, kind="unused_object", object="column:public.orders.currency")
    assert response.status_code == 422
    assert record(shop, commander, kind="unused_object", object="table:public.orders").status_code == 201
    assert shop.assess(target).compatibility == "safe"


def test_startup_exemption_covers_only_the_migration_history(shop, postgres, commander):
    postgres.migrate("CREATE TABLE alembic_version (version_num text); INSERT INTO alembic_version VALUES ('a1')")
    target = shop.release("v1")
    postgres.migrate(f"{DROP_NOTE}; UPDATE alembic_version SET version_num = 'b2'")
    shop.release("v2")
    assert sorted(list_breaking_names(shop.assess(target))) == ["alembic_version", "orders.note"]
    assert record(shop, commander, kind="no_startup_migrations").status_code == 201
    assert list_breaking_names(shop.assess(target)) == ["orders.note"]


def test_invalid_exemption_is_rejected(shop, target, commander):
    for body, status in [
        ({"kind": "unused_object"}, 422),
        ({"kind": "unused_object", "object": "table:public.missing"}, 422),
        ({"kind": "no_startup_migrations", "object": NOTE["object"]}, 422),
        ({**NOTE, "target": "v9"}, 422),
        ({**NOTE, "reason": " "}, 422),
        ({"kind": "no_database"}, 409),
    ]:
        assert record(shop, commander, **body).status_code == status, body
    assert not SchemaExemption.objects.exists()


def test_no_database_is_not_recorded_if_one_is_connected_before_the_approval(
    unconnected_shop, postgres, commander, founder
):
    assert record(unconnected_shop, commander, kind="no_database").status_code == 202
    postgres.connect(unconnected_shop.environment)
    with raises_code("has_database"):
        approve_pending_change(founder)
    assert not SchemaExemption.objects.exists()


def test_archived_environment_accepts_no_exemption(shop, target, commander):
    archiving.archive_environment(shop.environment, by=SYSTEM)
    assert record(shop, commander, **NOTE).status_code == 409


@pytest.mark.core
def test_page_records_and_revokes_an_exemption(shop, target, commander):
    browser = sign_in(commander)
    page = browser.get(get_page_url(shop)).content.decode()
    assert f'value="{NOTE["object"]}"' in page
    assert page.count("<code>orders.note</code>") == 1
    assert re.search(r'name="statement"[^>]*>\s*<option value=""', page), "no exemption is preselected"
    url = f"{get_page_url(shop, 'schema:create_exemption')}?target={target.pk}"
    assert browser.post(url, {"statement": NOTE["object"], "reason": ""}).status_code == 422
    assert browser.post(url, {"statement": NOTE["object"], "reason": "Unused since v1"}).status_code == 302
    exemption = SchemaExemption.objects.get()
    assert exemption.deployment == target
    revocation_url = reverse("schema:revoke_exemption", args=[exemption.pk])
    assert revocation_url in browser.get(get_page_url(shop)).content.decode()
    assert browser.post(revocation_url).status_code == 302
    assert not SchemaExemption.objects.exists()


def test_page_reads_the_schema_on_request(shop, target, commander, postgres):
    postgres.migrate("ALTER TABLE orders ADD COLUMN note text")
    assert sign_in(commander).post(get_page_url(shop, "schema:create_read")).status_code == 302
    assert shop.assess(target).compatibility == "safe"
