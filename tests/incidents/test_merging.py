"""Merging duplicate incidents: the result, old links, access, bad input and the database rules."""

from __future__ import annotations

import re
from datetime import timedelta
from io import BytesIO
from zipfile import ZipFile

import pytest
from django.db import DatabaseError, transaction
from django.urls import reverse
from django.utils import timezone

from apps.checklists import lifecycle as checklists
from apps.checklists.models import ChecklistKind
from apps.core.exceptions import ApplicationError
from apps.incidents import events, lifecycle
from apps.incidents.impact import scope, scope_changes
from apps.incidents.lifecycle import merging
from apps.incidents.models import Incident, Note
from apps.incidents.timeline import notes
from apps.postmortems import evidence
from apps.postmortems import lifecycle as postmortems
from apps.status_pages.updates import lifecycle as updates
from apps.timeline.audit_log import record_event
from tests.errors import raises_code
from tests.incidents.factories import IncidentFactory, create_production_environment, create_responder_for
from tests.racing import race_pool
from tests.rollbacks.conftest import ONLY_HOSTING, scenario

__all__ = ["scenario"]


@pytest.fixture
def survivor(environment):
    return IncidentFactory(environment=environment, title="Checkout is down", severity="P2")


@pytest.fixture
def duplicate(environment, survivor):
    return IncidentFactory(
        environment=create_production_environment(environment.organisation, slug="api"),
        title="Cannot pay",
        severity="P1",
        started_at=timezone.now() - timedelta(hours=1),
        privacy_at_risk=True,
        affected_users_percent=40,
    )


def test_survivor_takes_the_more_serious_details(duplicate, survivor, ian, api_client_for):
    api, path = api_client_for(ian), f"/incidents/{duplicate.pk}/merge"
    assert len(api.get(path, into="inc-1").json()["survivor_effects"]) == 5
    assert Incident.objects.active().count() == 2
    merged = api.post(path, {"into": str(survivor.pk)}).json()
    assert (merged["id"], merged["title"], merged["merged_from"]) == (str(survivor.pk), survivor.title, ["INC-2"])
    assert (merged["severity"], merged["privacy_at_risk"], merged["affected_users_percent"]) == ("P1", True, 40)
    survivor = Incident.objects.get(pk=survivor.pk)
    assert survivor.started_at == duplicate.started_at
    assert scope.get_environments(survivor) == [survivor.environment, duplicate.environment]
    assert not duplicate.events.filter(kind="incident.resolved").exists()
    for query in ({}, {"q": "INC-2"}):
        assert [item["reference"] for item in api.get("/incidents", **query).json()["items"]] == ["INC-1"]


def test_page_previews_and_merges(duplicate, survivor, ian, browser_for):
    browser, path = browser_for(ian), reverse("incidents:merge", args=[duplicate.pk])
    assert survivor.title in browser.get(path).content.decode()
    assert browser.get(path, {"into": "INC-1"}).context["preview"].survivor == survivor
    assert browser.post(path, {"into": duplicate.pk}).status_code == 422
    assert browser.post(path, {"into": survivor.pk, "reason": "Same outage"}).url == survivor.get_absolute_url()
    for name in ("incidents:incidents", "incidents:home", "postmortems:list"):
        assert duplicate.get_absolute_url() not in browser.get(reverse(name)).content.decode()


def test_reads_redirect_and_writes_are_rejected(duplicate, survivor, ian, browser_for, api_client_for):
    merging.merge(duplicate, survivor, by=ian)
    browser, api = browser_for(ian), api_client_for(ian)
    for name in ("incidents:incident", "incidents:timeline", "status_pages:status"):
        assert browser.get(reverse(name, args=[duplicate.pk])).url == reverse(name, args=[survivor.pk])
    assert "data-merged" in browser.get(reverse("incidents:poll", args=[duplicate.pk])).content.decode()
    assert browser.post(reverse("incidents:resolve", args=[duplicate.pk])).status_code == 409
    moved = api.get(f"/incidents/{duplicate.pk}/timeline", limit=5)
    assert (moved.status_code, moved["Location"]) == (301, f"/api/v1/incidents/{survivor.pk}/timeline?limit=5")
    for action, body in {"resolution": {}, "reopening": {"reason": "x"}, "notes": {"text": "x"}}.items():
        problem = api.post(f"/incidents/{duplicate.pk}/{action}", body).json()
        assert (problem["status"], problem["code"], problem["merged_into"]) == (
            409,
            "incident_merged",
            str(survivor.pk),
        )
    assert Incident.objects.active().get() == survivor


@pytest.mark.django_db(transaction=True)
def test_timeline_includes_duplicate_only_for_its_readers(duplicate, survivor, ian, browser_for, api_client_for):
    note = notes.add_note(duplicate, by=ian, text="canary", files=[notes.UploadedAttachment("log.txt", b"error")])
    merging.merge(duplicate, survivor, by=ian)
    items = api_client_for(ian).get(f"/incidents/{survivor.pk}/timeline").json()["items"]
    assert [item["merged_from"] for item in items if "canary" in item["text"]] == ["INC-2"]
    browser = browser_for(ian)
    entries = browser.get(survivor.get_absolute_url()).context["feed"].rows
    assert [entry.merged_from for entry in entries if entry.source_note == note] == ["INC-2"]
    assert (
        browser.get(reverse("incidents:attachment", args=[duplicate.pk, note.attachments.get().pk])).content == b"error"
    )
    assert api_client_for(ian).post(f"/notes/{note.pk}/corrections", {"text": "Changed"}).status_code == 409

    portal_only = create_responder_for(survivor.service)
    pages = [
        browser_for(portal_only).get(reverse(f"incidents:{name}", args=[survivor.pk]))
        for name in ("incident", "timeline", "poll")
    ]
    for response in (*pages, api_client_for(portal_only).get(f"/incidents/{survivor.pk}/timeline")):
        assert response.status_code == 200
        assert "canary" not in response.content.decode()
        assert duplicate.title not in response.content.decode()
    api_only = create_responder_for(duplicate.service)
    for response in (
        browser_for(api_only).get(duplicate.get_absolute_url()),
        api_client_for(api_only).get(f"/incidents/{duplicate.pk}"),
    ):
        assert response.status_code == 403
        assert survivor.title not in response.content.decode()


def test_bad_merges_are_rejected(duplicate, survivor, ian, stella, mallory, api_client_for):
    def try_merge(person, source, into):
        return api_client_for(person).post(f"/incidents/{source.pk}/merge", {"into": str(into)}).json().get("code")

    foreign = IncidentFactory(environment=create_production_environment(mallory.organisation))
    assert try_merge(ian, duplicate, duplicate.pk) == "invalid"
    for unknown in (foreign.pk, "INC-99", "nonsense", ""):
        assert try_merge(ian, duplicate, unknown) == "unknown_reference"
    assert try_merge(mallory, duplicate, foreign.pk) == "not_found"
    assert try_merge(stella, duplicate, survivor.pk) == "forbidden"
    assert try_merge(create_responder_for(duplicate.service), duplicate, survivor.pk) == "unknown_reference"
    lifecycle.resolve(survivor, by=ian)
    assert try_merge(ian, duplicate, survivor.pk) == "survivor_resolved"
    ended = lifecycle.resolve(duplicate, by=ian)
    assert try_merge(ian, duplicate, survivor.pk) is None
    assert Incident.objects.get(pk=survivor.pk).resolved_at == ended.resolved_at
    assert try_merge(ian, survivor, duplicate.pk) == "merge_cycle"
    assert try_merge(ian, IncidentFactory(environment=survivor.environment), duplicate.pk) == "incident_merged"


def test_chain_is_flattened(duplicate, survivor, ian):
    last = IncidentFactory(environment=survivor.environment)
    merging.merge(duplicate, survivor, by=ian)
    merging.merge(survivor, last, by=ian)
    assert set(last.duplicates.all()) == {duplicate, survivor}
    assert duplicate.environment in scope.get_environments(Incident.objects.get(pk=last.pk))


def test_unfinished_rollback_blocks_merge_and_finished_one_stays_reachable(scenario, browser_for, api_client_for):
    other, rollback = IncidentFactory(environment=scenario.environment), scenario.propose(ONLY_HOSTING)
    for advance in (scenario.approve, scenario.run):  # awaiting approval, then queued
        with pytest.raises(ApplicationError) as raised:
            merging.merge(scenario.incident, other, by=scenario.rae)
        assert raised.value.code == "merge_blocked"
        advance(rollback)
    merging.merge(scenario.incident, other, by=scenario.rae)
    browser = browser_for(scenario.rae)
    assert browser.get(other.get_absolute_url()).context["situation"].rollbacks == [rollback]
    assert browser.get(reverse("rollbacks:detail", args=[rollback.pk])).status_code == 200
    runs = api_client_for(scenario.rae).get("/rollbacks", incident=str(other.pk)).json()["items"]
    assert [run["id"] for run in runs] == [str(rollback.pk)]


def merge_in_database(source, target, by):
    now = timezone.now()
    Incident.objects.filter(pk=source.pk).update(
        state="resolved", resolved_at=now, closed_at=now, merged_at=now, merged_into=target
    )
    record_event(events.MERGED, source, by=by, incident=source, survivor=target.reference)


def test_database_rejects_cycles_chains_and_writes(duplicate, survivor, ian):
    third = IncidentFactory(environment=survivor.environment)
    merging.merge(duplicate, survivor, by=ian)
    note_fields = {"organisation": ian.organisation, "author": ian, "text": "Late", "occurred_at": timezone.now()}
    violations = [
        ("23514", lambda: merge_in_database(third, third, ian)),
        ("RG003", lambda: merge_in_database(survivor, duplicate, ian)),
        ("RG003", lambda: merge_in_database(survivor, third, ian)),
        ("RG003", lambda: merge_in_database(third, duplicate, ian)),
        ("RG013", lambda: Incident.objects.filter(pk=duplicate.pk).update(merged_into=None, merged_at=None)),
        ("RG013", lambda: Incident.objects.filter(pk=duplicate.pk).update(title="Changed")),
        ("RG013", lambda: Note.objects.create(incident=duplicate, **note_fields)),
    ]
    for sqlstate, violate in violations:
        with pytest.raises(DatabaseError) as raised, transaction.atomic():
            violate()
        assert raised.value.__cause__.sqlstate == sqlstate


@pytest.mark.django_db(transaction=True)
def test_only_one_of_two_opposite_merges_succeeds(environment, ian):
    with race_pool(2) as pool:
        for round_number in range(3):
            first, second = IncidentFactory.create_batch(2, environment=environment)
            outcomes = pool.run_interleaved(
                round_number,
                lambda a=first, b=second: merging.merge(a, b, by=ian),
                lambda a=second, b=first: merging.merge(a, b, by=ian),
            )
            assert sorted(outcome.error_code for outcome in outcomes) == ["", "merge_cycle"]
        first, second = IncidentFactory.create_batch(2, environment=environment)
        outcomes = pool.run_overlapping(
            lambda: merge_in_database(first, second, ian), lambda: merge_in_database(second, first, ian)
        )
        assert [outcome.error_code for outcome in outcomes] == ["", "RG003"]


def test_every_api_read_of_a_duplicate_redirects(duplicate, survivor, ian, api_client_for):
    merging.merge(duplicate, survivor, by=ian)
    api = api_client_for(ian)
    operations = api.get("/openapi.json").json()["paths"]
    paths = [
        path.removeprefix("/api/v1").replace("{id}", str(duplicate.pk))
        for path, methods in operations.items()
        if re.fullmatch(r"/api/v1/incidents/{id}[\w/.-]*", path) and "get" in methods
    ]
    assert len(paths) > 10
    assert {path: status for path in paths if (status := api.get(path).status_code) != 301} == {}


@pytest.mark.django_db(transaction=True)
def test_postmortem_and_evidence_include_the_rollback_of_a_duplicate(scenario):
    scenario.waits = True  # fast-forwarding can backdate the approval to before the declaration
    rollback = scenario.propose(ONLY_HOSTING)
    scenario.approve(rollback)
    scenario.run(rollback)
    notes.add_note(scenario.incident, by=scenario.rae, text="canary", files=[notes.UploadedAttachment("a.txt", b"a")])
    survivor = merging.merge(scenario.incident, IncidentFactory(environment=scenario.environment), by=scenario.rae)
    survivor = lifecycle.resolve(survivor, by=scenario.rae, anyway=True)

    revision = postmortems.start(survivor, by=scenario.rae).latest_revision
    assert rollback.reference in revision.summary
    archive = ZipFile(BytesIO(evidence.build_response(survivor).content))
    for metric in ("Time to decide", "Rollback duration"):
        assert re.search(rf"\| {metric} \|[^|]*\d", archive.read("postmortem.md").decode())
    assert f"changes/{rollback.reference}/plan.json" in archive.namelist()
    assert any(name.endswith("a.txt") for name in archive.namelist())
    assert b"canary" in archive.read("timeline.json")


@pytest.mark.django_db(transaction=True)
def test_records_of_a_duplicate_are_shown_only_to_its_readers(duplicate, survivor, ian, api_client_for, browser_for):
    checklists.add_item(duplicate, ChecklistKind.TASKS, by=ian, text="canary", due_at=timezone.now())
    updates.post_update(duplicate, by=ian, audience="internal", text="canary")
    merging.merge(duplicate, survivor, by=ian)
    scope_changes.remove_environment(survivor, duplicate.environment, by=ian)
    postmortems.start(lifecycle.resolve(survivor, by=ian), by=ian)

    for person in (ian, create_responder_for(survivor.service)):
        api = api_client_for(person)
        for resource in ("checklists", "updates", "follow-ups", "postmortem"):
            response = api.get(f"/incidents/{survivor.pk}/{resource}")
            assert (b"canary" in response.content) == (person == ian), resource
        page = browser_for(person).get(survivor.get_absolute_url())
        follow_ups = page.context["tabs"].follow_up_page.listing
        assert any(follow_up.title == "canary" for follow_up in follow_ups) == (person == ian)


def test_incident_with_a_postmortem_cannot_become_a_duplicate(duplicate, survivor, ian):
    for incident in (duplicate, survivor):
        postmortems.start(lifecycle.resolve(incident, by=ian), by=ian)
        with raises_code("merge_blocked"):
            merging.merge(duplicate, survivor, by=ian)
