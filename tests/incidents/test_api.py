"""The incidents API."""

from __future__ import annotations

import json
from itertools import pairwise

import pytest

from apps.incidents import lifecycle
from apps.incidents.models import Incident
from apps.incidents.timeline import notes
from tests.accounts.factories import PersonFactory
from tests.incidents.factories import IncidentFactory, create_live_deployment

MINIMAL_PAYLOAD = {"title": "Share links fail", "severity": "P1", "service": "portal", "environment": "production"}


def test_minimal_payload_declares_incident(api_client_for, ian, environment):
    response = api_client_for(ian).post("/incidents", MINIMAL_PAYLOAD)
    assert response.status_code == 201
    body = response.json()
    assert (body["reference"], body["state"], body["service"], body["environment"]) == (
        "INC-1",
        "investigating",
        "portal",
        "production",
    )
    assert body["commander"]["name"] == "Ian Commander"
    assert body["html_url"].endswith(f"/incidents/{body['id']}/")
    assert body["started_at"].endswith("Z")


@pytest.mark.parametrize(
    ("overrides", "status", "code", "field"),
    [
        ({"title": ""}, 422, "invalid", "title"),
        ({"title": None}, 422, "invalid", "title"),
        ({"severity": "P7"}, 422, "invalid", "severity"),
        ({"service": "nowhere"}, 422, "unknown_reference", "service"),
        ({"environment": "nowhere"}, 422, "unknown_reference", "environment"),
        ({"started_at": "yesterday"}, 422, "invalid", "started_at"),
        ({"started_at": "2026-01-01T00:00:00"}, 422, "invalid", "started_at"),
        ({"affected_users_percent": 200}, 422, "invalid", "affected_users_percent"),
        ({"colour": "red"}, 422, "invalid", "colour"),
        ({"title": "a\u0000b"}, 422, "invalid", "title"),
    ],
)
def test_invalid_field_is_reported_and_nothing_is_created(
    api_client_for, ian, environment, overrides, status, code, field
):
    response = api_client_for(ian).post("/incidents", {**MINIMAL_PAYLOAD, **overrides})
    assert response.status_code == status
    assert (response.json()["code"], response.json()["field"]) == (code, field)
    assert not Incident.objects.exists()


def test_same_idempotency_key_returns_same_incident(api_client_for, ian, environment):
    api_client = api_client_for(ian)
    original = api_client.post("/incidents", MINIMAL_PAYLOAD, **{"Idempotency-Key": "k1"})
    replay = api_client.post("/incidents", MINIMAL_PAYLOAD, **{"Idempotency-Key": "k1"})
    mismatch = api_client.post("/incidents", {**MINIMAL_PAYLOAD, "severity": "P2"}, **{"Idempotency-Key": "k1"})
    assert original.json() == replay.json()
    assert mismatch.status_code == 422
    assert Incident.objects.count() == 1


def test_cross_tenant_and_unknown_incident_return_identical_404(api_client_for, mallory, environment):
    foreign = api_client_for(mallory).get(f"/incidents/{IncidentFactory(environment=environment).pk}")
    unknown = api_client_for(mallory).get("/incidents/0190163d-8694-739b-aea5-966c26f8ad91")
    assert foreign.status_code == unknown.status_code == 404
    assert foreign.json() == unknown.json()


def test_read_only_token_cannot_declare(api_client_for, ian, environment):
    response = api_client_for(ian, scopes=("read",)).post("/incidents", MINIMAL_PAYLOAD)
    assert response.status_code == 403
    assert not Incident.objects.exists()


def test_list_paginates_and_combines_filters(api_client_for, ian, environment):
    incidents = [IncidentFactory(environment=environment, title=f"Number {n}", severity=f"P{n % 2}") for n in range(5)]
    lifecycle.resolve(incidents[0], by=ian)
    api_client = api_client_for(ian)
    seen_ids, cursor = [], None
    while True:
        page = api_client.get("/incidents", limit=2, **({"after": cursor} if cursor else {})).json()
        seen_ids += [item["id"] for item in page["items"]]
        cursor = page["next"]
        if cursor is None:
            break
    assert seen_ids == [str(incident.pk) for incident in reversed(incidents)]
    # Even numbers are P0, and "Number 0" is resolved.
    assert [i["title"] for i in api_client.get("/incidents", severity="P0", state="active").json()["items"]] == [
        "Number 4",
        "Number 2",
    ]
    assert [i["title"] for i in api_client.get("/incidents", q="number 3").json()["items"]] == ["Number 3"]
    assert api_client.get("/incidents", colour="red").status_code == 422


def test_resolve_needs_no_body_and_conflicts_on_repeat(api_client_for, ian, environment):
    incident = IncidentFactory(environment=environment)
    api_client = api_client_for(ian)
    response = api_client.post(f"/incidents/{incident.pk}/resolution")
    repeat_response = api_client.post(f"/incidents/{incident.pk}/resolution", {"note": "again"})
    assert (response.status_code, response.json()["state"]) == (201, "resolved")
    assert (repeat_response.status_code, repeat_response.json()["state"]) == (409, "resolved")


def test_stakeholder_sees_only_status_page_data(api_client_for, ian, stella, environment):
    incident = IncidentFactory(environment=environment, summary="canary-summary")
    lifecycle.identify(
        incident, by=ian, suspect=create_live_deployment(environment, "canary-version", 10), reason="canary"
    )
    notes.add_note(incident, by=ian, text="canary-note")
    api_client = api_client_for(stella)
    responses = [api_client.get(f"/incidents/{incident.pk}{path}") for path in ("", "/timeline")]
    responses += [api_client.get("/incidents"), api_client.get("/incidents", q="canary")]
    assert {response.status_code for response in responses} == {200}
    assert "canary" not in json.dumps([response.json() for response in responses])
    assert api_client.get(f"/incidents/{incident.pk}/checklists").status_code == 403
    assert api_client.get("/audit").status_code == 403
    assert api_client.post("/incidents", MINIMAL_PAYLOAD).status_code == 403


@pytest.mark.django_db(transaction=True)
def test_incident_can_be_corrected_and_stakeholders_do_not_see_old_title(api_client_for, ian, stella, environment):
    api_client = api_client_for(ian)
    incident = api_client.post("/incidents", {**MINIMAL_PAYLOAD, "title": "Northwind cannot see thier invoices"}).json()
    path, suspect = f"/incidents/{incident['id']}", create_live_deployment(environment, "v2", 20)
    tess_id = str(PersonFactory(organisation=ian.organisation, name="Tess", roles=["technical-lead"]).pk)
    assert api_client.patch(path, {"title": "Some invoices do not show"}).status_code == 200
    api_client.post(f"{path}/resolution")
    # A resolved incident can still be edited and reopened.
    responses = [
        api_client.post(
            f"{path}/severity", {"severity": "P3", "reason": "Two clients only", "assessed_with": [tess_id]}
        ),
        api_client.post(f"{path}/cause", {"suspect": str(suspect.pk)}),
        api_client.patch(path, {"affected_users_percent": 2, "summary": "Known"}),
        api_client.post(f"{path}/reopening", {"reason": "It is back"}),
    ]
    assert [response.status_code for response in responses] == [200] * 4
    updated = responses[-1].json()
    assert (
        updated["title"],
        updated["severity"],
        updated["suspect"]["version"],
        updated["affected_users_percent"],
        updated["state"],
    ) == (
        "Some invoices do not show",
        "P3",
        "v2",
        2,
        "investigating",
    )
    assert api_client.patch(path, {"started_at": "2999-01-01T00:00:00Z"}).json()["field"] == "started_at"
    internal_timeline, stakeholder_timeline = (
        json.dumps(api_client_for(person).get(f"{path}/timeline").json()) for person in (ian, stella)
    )
    assert "Northwind" in internal_timeline
    assert "from P1 to P3, together with Tess: Two clients only" in internal_timeline
    assert "Northwind" not in stakeholder_timeline
    assert "declared P1: Some invoices do not show" in stakeholder_timeline


@pytest.mark.django_db(transaction=True)
def test_timeline_paginates_by_sequence_number(api_client_for, ian, environment):
    incident = IncidentFactory(environment=environment)
    for number in range(5):
        notes.add_note(incident, by=ian, text=f"note {number}")
    api_client = api_client_for(ian)
    # There are six events: the declaration and five notes.
    first_page = api_client.get(f"/incidents/{incident.pk}/timeline", limit=4).json()
    second_page = api_client.get(f"/incidents/{incident.pk}/timeline", after=first_page["next"]).json()
    assert [item["text"] for item in second_page["items"]] == [
        "Ian Commander added a note: note 3",
        "Ian Commander added a note: note 4",
    ]
    assert second_page["next"] is None
    assert set(first_page["items"][0]) >= {
        "seq",
        "kind",
        "occurred_at",
        "recorded_at",
        "actor",
        "subject",
        "text",
        "details",
    }
    assert api_client.get(f"/incidents/{incident.pk}/timeline", after="x").status_code == 422


@pytest.mark.django_db(transaction=True)
def test_audit_log_exposes_hash_chain(api_client_for, ian, environment):
    IncidentFactory(environment=environment)
    items = api_client_for(ian).get("/audit", limit=200).json()["items"]
    assert len(items) > 1
    assert [item["seq"] for item in items] == list(range(1, len(items) + 1))
    assert all(later["previous_hash"] == earlier["hash"] for earlier, later in pairwise(items))


def test_each_audience_receives_only_its_fields(api_client_for, ian, stella, environment):
    declared = api_client_for(ian).post("/incidents", MINIMAL_PAYLOAD).json()
    path = f"/incidents/{declared['id']}"
    public = api_client_for(stella).get(path).json()
    (public_summary,) = api_client_for(stella).get("/incidents").json()["items"]
    (internal_summary,) = api_client_for(ian).get("/incidents").json()["items"]
    internal = api_client_for(ian).get(path).json()

    assert public_summary == public
    assert internal_summary.keys() - public.keys() == {
        *("summary", "clients", "affected_users_percent", "privacy_at_risk"),
        *("declared_by", "commander", "suspect"),
    }
    assert internal.keys() - internal_summary.keys() == {
        "suspects",
        "error_percent",
        "recovered_at",
        "merged_from",
        "merge_suggestions",
        "impact_periods",
    }
    assert internal == declared


def test_commander_privacy_and_closure_return_the_updated_incident(api_client_for, ian, environment):
    api_client = api_client_for(ian)
    path = f"/incidents/{IncidentFactory(environment=environment).pk}"

    assert api_client.post(f"{path}/commander", {}).json()["commander"] == {"id": str(ian.pk), "name": ian.name}
    assert api_client.post(f"{path}/privacy", {"at_risk": True, "reason": "Leak"}).json()["privacy_at_risk"] is True
    api_client.post(f"{path}/resolution", {})
    assert api_client.post(f"{path}/closure", {"reason": "Done"}).json()["closed_at"] is not None


def test_severities_and_imported_clients_are_listed(api_client_for, client, environment):
    admin = PersonFactory(organisation=environment.organisation, roles=["admin"])
    api_client = api_client_for(admin, scopes=("read", "admin"))

    imported = client.post("/api/v1/clients/import", "name\nGlobex\n", "text/csv", headers=api_client.headers)

    assert len(imported.json()["new"]) == 1
    assert [item["name"] for item in api_client.get("/clients").json()["items"]] == ["Globex"]
    assert [item["severity"] for item in api_client.get("/severities").json()["items"]] == ["P0", "P1", "P2", "P3"]
