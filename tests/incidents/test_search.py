"""Search in notes, updates and post-mortems, and similar past incidents."""

import pytest
from django.db import connection, transaction
from django.utils import timezone

from apps.accounts.permission_codes import SEE
from apps.drills.models import Drill
from apps.incidents import lifecycle
from apps.incidents.impact import scope
from apps.incidents.lifecycle import merging
from apps.incidents.models import Incident, SearchDocument
from apps.incidents.timeline import notes
from apps.people.users import erasure
from apps.playbooks.models import Playbook
from apps.postmortems import lifecycle as postmortems
from apps.status_pages.updates.corrections import correct_update
from apps.status_pages.updates.lifecycle import post_update
from apps.timeline.audit_log import SYSTEM
from apps.timeline.isolation.row_security import clear_tenant, set_tenant
from apps.web.search import candidates
from tests.accounts.factories import PersonFactory
from tests.accounts.support.visibility import create_shop_only_person, shop
from tests.db_snapshots import shared_rows
from tests.db_triggers import constraints_disabled
from tests.incidents.factories import IncidentFactory, create_production_environment
from tests.rollbacks.conftest import scenario
from tests.support.clients import make_api_client, sign_in

__all__ = ["scenario", "shop"]

ERROR_TEXT = 'psycopg.OperationalError: connection to "10.0.0.7" failed: FATAL: too many clients already (pid 4411)'


@pytest.fixture
@shared_rows()
def incident(environment, ian):
    """A resolved incident, INC-1, with every kind of text."""
    incident = IncidentFactory(environment=environment, by=ian, title="Orders are stuck", summary="Kafka lag")
    notes.add_note(incident, by=ian, text=f"ORD-48213 from Zürich (数据库连接失败) hit {ERROR_TEXT}")
    post_update(incident, by=ian, audience="internal", text="Invoices: suspecting pgbouncer")
    post_update(incident, by=ian, audience="stakeholder", text="Invoices are delayed")
    post_update(incident, by=ian, audience="public", text="Parcels ship tomorrow")
    incident = lifecycle.resolve(incident, by=ian, note="Drained the <b>queue</b>")
    write_root_cause(incident, ian, "The certificate expired.")
    return incident


def write_root_cause(incident, author, text):
    postmortem = postmortems.start(incident, by=author)
    postmortems.revise(postmortem, by=author, based_on=postmortem.latest_revision.number, changes={"causes": text})


def search(client, text):
    """Map each result's reference to its excerpt, after checking that the incident list has the same results."""
    groups = client.get("/api/v1/search", {"q": text, "kind": "incident"}).json()["groups"]
    excerpts = {item["reference"]: item["excerpt"] for group in groups for item in group["items"]}
    list_items = client.get("/api/v1/incidents", {"q": text}).json()["items"]
    assert {item["reference"] for item in list_items} == set(excerpts)
    return excerpts


def get_similar(person, incident):
    return make_api_client(person).get(f"/api/v1/incidents/{incident.pk}/similar").json()["incidents"]


@pytest.mark.parametrize("max_hits", [0, candidates.MAX_HITS_PER_TERM], ids=["common terms", "rare terms"])
def test_queries_match_every_kind_of_text(incident, ian, monkeypatch, max_hits):
    monkeypatch.setattr(candidates, "MAX_HITS_PER_TERM", max_hits)
    IncidentFactory(environment=incident.environment, title="Orders incident 1")
    client = make_api_client(ian)
    for text in (
        *("kafka", "bouncer", "delayed", "parcels", "drained", "the certificates expiring", "portal kafka invoices"),
        *("ORD48213", "ord-48213", "ord 48213", "#48213", "zurich", "连接失败", "连接", "库", "fk"),
        *("INC-1 orders", "orders (inc 1)", "#1 kafka", "INC-1: Orders are stuck"),
        ERROR_TEXT,
        "2026-03-01T03:12:09Z worker " + ERROR_TEXT.replace("4411", "9172"),
    ):
        assert list(search(client, text)) == ["INC-1"], text
    for text in (
        "INC-2 kafka",
        "ORD48214",
        "kafka zebra",
        "zq",
        "%",
        "\\",
        "'",
        "!:* & |",
        "no space left on device while writing",
    ):
        assert search(client, text) == {}, text


def test_title_matches_precede_newer_notes(incident, ian):
    newer = IncidentFactory(environment=incident.environment)
    notes.add_note(newer, by=ian, text="Since noon the <b>nightly</b> job is stuck")
    results = search(make_api_client(ian), "stuck")
    assert list(results.items()) == [("INC-1", None), ("INC-2", "Note: …<b>nightly</b> job is stuck")]
    assert "&lt;b&gt;nightly" in sign_in(ian).get("/search/", {"q": "stuck"}).text


def test_stakeholder_matches_only_external_text(incident, stella, mallory):
    client = make_api_client(stella)
    for text in ("kafka", "fk", "ORD48213", "invoices pgbouncer", "drained", "certificate", "INC-1 kafka", ERROR_TEXT):
        assert search(client, text) == {}, text
    assert search(client, "invoices") == {"INC-1": "Update: Invoices are delayed"}
    assert search(make_api_client(mallory), "parcels") == {}
    assert client.get(f"/api/v1/incidents/{incident.pk}/similar").status_code == 403


def test_replaced_text_stops_matching(incident, ian, api_client_for):
    notes.correct(incident.notes.get(), by=ian, text="Alpha")
    correct_update(incident.updates.get(audience="internal"), by=ian, text="Bravo")
    write_root_cause(incident, ian, "Charlie")
    api_client_for(ian).patch(f"/incidents/{incident.pk}", {"title": "Delta", "summary": ""})
    client = make_api_client(ian)
    assert list(search(client, "alpha bravo charlie delta")) == ["INC-1"]
    for text in ("ORD48213", "pgbouncer", "certificate", "kafka"):
        assert search(client, text) == {}, text


@pytest.mark.django_db(transaction=True)
def test_erased_name_stops_matching(environment, ian):
    admin = PersonFactory(organisation=ian.organisation, roles=["admin"])
    person = PersonFactory(organisation=ian.organisation, name="Zelda")
    incident = IncidentFactory(environment=environment, summary="Zelda saw it")
    notes.add_note(incident, by=ian, text="Ask Zelda")
    post_update(incident, by=ian, audience="internal", text="Zelda is on it")
    incident = lifecycle.resolve(incident, by=ian, note="Zelda fixed it")
    write_root_cause(incident, ian, "Zelda knows")
    client = make_api_client(ian)
    assert search(client, "zelda")
    erasure.erase(person, by=admin)
    assert search(client, "zelda") == {}


def test_text_of_duplicate_leads_to_last_survivor(environment, ian):
    first, second, third = (IncidentFactory(environment=environment, title=title) for title in ("Red", "Green", "Blue"))
    notes.add_note(first, by=ian, text="Quartz")
    merging.merge(first, second, by=ian)
    merging.merge(second, third, by=ian)
    client = make_api_client(ian)
    for text in ("quartz", "INC-1 quartz", "blue quartz"):
        assert search(client, text) == {"INC-3": "Note of INC-1: Quartz"}
    assert search(client, "green") == {"INC-3": "Title of INC-2: Green"}


@pytest.mark.parametrize("global_permissions", [set(), {SEE}])
def test_scoped_user_cannot_match_text_about_other_services(scenario, shop, global_permissions):
    person = create_shop_only_person(scenario, shop, global_permissions)
    client = make_api_client(person)
    duplicate = IncidentFactory(environment=scenario.environment, summary="Quartz")
    current = merging.merge(duplicate, shop.incidents.get(), by=scenario.rae)
    assert search(client, "quartz") == {}

    hidden = IncidentFactory(environment=scenario.environment, title=current.title)
    shared = IncidentFactory(environment=shop, title=current.title)
    scope.add_environments(shared, [scenario.environment], by=SYSTEM)
    own = IncidentFactory(environment=shop, title=current.title)
    for incident in (hidden, shared, own):
        resolved = lifecycle.resolve(incident, by=scenario.rae, anyway=True)
        write_root_cause(resolved, scenario.rae, "Basalt")
    assert list(search(client, "basalt")) == [own.reference]
    has_root_cause = {match["reference"]: bool(match["root_cause"]) for match in get_similar(person, current)}
    assert has_root_cause == {own.reference: True, shared.reference: False}


def test_backfill_builds_the_same_documents_as_the_triggers(incident):
    documents = SearchDocument.objects.values_list("source_id", "survivor", "kind", "text")
    expected = set(documents.all())
    assert len(expected) == 8
    SearchDocument.objects.all().delete()
    with connection.cursor() as cursor:
        cursor.execute("SELECT backfill_search_documents()")
    assert set(documents.all()) == expected


def test_lookups_isolate_tenants_without_row_level_security(scenario, mallory):
    scenario.propose()
    owner_id, other_id = scenario.organisation.pk, mallory.organisation_id

    def count_hits(lookup, *, tenant_id, organisation_id):
        set_tenant(tenant_id)
        cursor.execute(lookup.value, [organisation_id, "portal", 10])
        return cursor.rowcount

    with transaction.atomic(), connection.cursor() as cursor:
        # Only the test database applies the policies to the owner, as whom the lookups run.
        cursor.execute("SELECT tablename::text FROM pg_policies WHERE schemaname = 'public'")
        for (table,) in cursor.fetchall():
            cursor.execute(f'ALTER TABLE "{table}" NO FORCE ROW LEVEL SECURITY')
        for lookup in candidates.IndexLookup:
            assert count_hits(lookup, tenant_id=owner_id, organisation_id=owner_id) > 0
            assert count_hits(lookup, tenant_id=other_id, organisation_id=owner_id) == 0
            assert count_hits(lookup, tenant_id=other_id, organisation_id=other_id) == 0
        clear_tenant()
        transaction.set_rollback(True)


@pytest.mark.django_db(transaction=True)
def test_similar_incidents_show_only_the_recorded_resolution(incident, ian):
    unrelated = IncidentFactory(environment=incident.environment, title="Portal login fails in production")
    lifecycle.resolve(unrelated, by=ian)
    current = IncidentFactory(environment=incident.environment, title="Portal order page fails in production")
    (match,) = get_similar(ian, current)
    assert (match["reference"], match["rollbacks"]) == ("INC-1", [])
    assert (match["root_cause"]["text"], match["root_cause"]["is_published"]) == ("The certificate expired.", False)
    card_url = f"/incidents/{current.pk}/similar/"
    browser = sign_in(ian)
    assert f'hx-get="{card_url}"' in browser.get(current.get_absolute_url()).text
    assert "Drained the &lt;b&gt;queue" in browser.get(card_url).text

    lifecycle.reopen(incident, by=ian, reason="It came back")
    assert get_similar(ian, current) == []
    lifecycle.resolve(incident, by=ian)
    assert get_similar(ian, current)[0]["resolution_note"] is None


def test_error_text_finds_similar_incident_in_another_service(incident, ian):
    billing = create_production_environment(ian.organisation, slug="billing")
    current = IncidentFactory(environment=billing, title="💥", summary=ERROR_TEXT.replace("4411", "17"))
    assert [match["reference"] for match in get_similar(ian, current)] == ["INC-1"]


def test_similar_incident_lists_rollback_of_its_duplicate(scenario):
    rollback = scenario.run(scenario.approve(scenario.propose()))
    survivor = IncidentFactory(environment=scenario.environment, title="Blank pages")
    merging.merge(scenario.incident, survivor, by=scenario.rae)
    lifecycle.resolve(survivor, by=scenario.rae, anyway=True)
    current = IncidentFactory(environment=scenario.environment, title=scenario.incident.title)
    (match,) = get_similar(scenario.rae, current)
    assert match["reference"] == survivor.reference
    assert [run["reference"] for run in match["rollbacks"]] == [rollback.reference]
    for text in (survivor.reference, f"{survivor.reference} portal", f"{rollback.reference} portal"):
        (group,) = make_api_client(scenario.rae).get("/api/v1/search", {"q": text, "kind": "rollback"}).json()["groups"]
        assert [item["reference"] for item in group["items"]] == [rollback.reference]


def search_rollbacks(person, text):
    groups = make_api_client(person).get("/api/v1/search", {"q": text, "kind": "rollback"}).json()["groups"]
    return [item["reference"] for group in groups for item in group["items"]]


@pytest.mark.parametrize("max_hits", [0, candidates.MAX_HITS_PER_TERM], ids=["common terms", "rare terms"])
def test_rollback_terms_match_across_columns(scenario, monkeypatch, max_hits):
    monkeypatch.setattr(candidates, "MAX_HITS_PER_TERM", max_hits)
    rollback = scenario.propose()
    Incident.objects.update(title="S3 uploads")
    for text in ("s3", "ll", "roll uploads", f"s3 {rollback.target.version}"):
        assert search_rollbacks(scenario.rae, text) == [rollback.reference], text
    for text in ("zq", "uploads zq"):
        assert search_rollbacks(scenario.rae, text) == [], text


def test_title_that_contains_a_reference_is_found(scenario):
    rollback = scenario.propose()
    for title in ("Recurrence of INC-77", "Acme Inc 500 errors", "Caused by CR-0042", "Regression from PR #007"):
        Incident.objects.update(title=title)
        assert list(search(make_api_client(scenario.rae), title)) == [scenario.incident.reference], title
        assert search_rollbacks(scenario.rae, title) == [rollback.reference], title


@pytest.mark.django_db
@pytest.mark.parametrize("function", ["find_incident_candidates", "find_rollback_candidates"])
def test_other_database_roles_cannot_call_the_lookups(function):
    with connection.cursor() as cursor:
        cursor.execute("SELECT has_function_privilege('public', %s::regproc, 'EXECUTE')", [function])
        assert cursor.fetchone() == (False,)


def test_drill_is_not_a_similar_incident(scenario):
    past = lifecycle.resolve(scenario.incident, by=scenario.rae, anyway=True)
    current = IncidentFactory(environment=scenario.environment, title=past.title)
    assert get_similar(scenario.rae, current)
    playbook = Playbook.objects.filter(organisation=past.organisation).first()
    with constraints_disabled():
        Drill.objects.create(organisation=past.organisation, playbook=playbook, day=timezone.localdate(), incident=past)
    assert get_similar(scenario.rae, current) == []


@pytest.mark.django_db(transaction=True)
def test_resolution_note_of_duplicate_needs_access_to_it(scenario, shop):
    shop_user = create_shop_only_person(scenario, shop, {SEE})
    duplicate = lifecycle.resolve(scenario.incident, by=scenario.rae, note="Purged the cache", anyway=True)
    survivor = lifecycle.resolve(shop.incidents.get(), by=scenario.rae, anyway=True)
    survivor = merging.merge(duplicate, survivor, by=scenario.rae)
    current = IncidentFactory(environment=shop, title=survivor.title)
    assert get_similar(scenario.rae, current)[0]["resolution_note"] == "Purged the cache"
    assert get_similar(shop_user, current)[0]["resolution_note"] is None

    lifecycle.reopen(survivor, by=scenario.rae, reason="It came back")
    lifecycle.resolve(survivor, by=scenario.rae, anyway=True)
    assert get_similar(scenario.rae, current)[0]["resolution_note"] is None
