"""Recovery advice: the page, the audit log entry for the chosen option, and the API."""

from __future__ import annotations

import pytest
from django.urls import reverse

from apps.playbooks.definition.vocabulary import Symptom
from apps.playbooks.matrix.matrix import Symptoms
from apps.rollbacks.advice.advisor import assess_incident, get_default_answers
from apps.rollbacks.planning.available_playbooks import list_available
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory
from tests.incidents.factories import IncidentFactory
from tests.playbooks.factories import RevisionFactory
from tests.providers.factories import ConnectionFactory
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.core

ROLLBACK_PLAYBOOK = """version: 1
slug: back
name: Whole release back
approvals: {all_of: [founder], due_minutes: 5}
recovery: {usual_minutes: 3, reach: application, best_for: Widespread trouble}
decisions:
  - {issue: Requests fail, wrong: [errors], above_percent: 10, severity: P0, respond_minutes: 5}
  - {issue: Anything for a few, up_to_percent: 20, severity: P2, choose: hotfix}
steps: [{name: Put it back, use: hosting.rollback, with: {deployment: "{target.reference}"}}]
"""
CACHE_PLAYBOOK = """version: 1
slug: cache
name: Clear the cache
decisions: [{issue: Old pages, wrong: [appearance], severity: P3}]
steps: [{name: Clear it, use: cache.delete_prefix, with: {prefix: "share:"}}]
"""


@pytest.fixture
def incident(db):
    """An incident with a bad release, an earlier good one, and two playbooks, one missing its connection."""
    service = ServiceFactory(slug="portal")
    hosting = ConnectionFactory(organisation=service.organisation, provider="vercel")
    environment = EnvironmentFactory(service=service, connections={"hosting": hosting})
    DeploymentFactory(environment=environment, version="v1", hours_ago=96, good=True)
    DeploymentFactory(environment=environment, version="v2", losses=["38 links stop opening"])
    for text in (ROLLBACK_PLAYBOOK, CACHE_PLAYBOOK):
        RevisionFactory(organisation=service.organisation, content=text, published=True)
    environment.refresh_from_db()
    new_incident = IncidentFactory(environment=environment, affected_users_percent=34, severity="P1")
    return type(new_incident).objects.with_related().get(pk=new_incident.pk)


@pytest.fixture
def rae(incident):
    return PersonFactory(organisation=incident.organisation, name="Rae", roles=["incident-commander"])


def test_answers_determine_severity_and_timed_recovery_options(incident):
    recommendation = assess_incident(incident, Symptoms(Symptom.ERRORS, percent=34))
    rollback_option, *other_options = recommendation.options
    assert (recommendation.judgement.severity, recommendation.judgement.respond_minutes) == ("P0", 5)
    offer = rollback_option.offer
    assert (offer.name, offer.who) == ("Whole release back", "Founder must approve")
    assert offer.minutes == 8  # ROLLBACK_PLAYBOOK allows 5 minutes for approval and 3 for the run
    assert offer.lost == "38 links stop opening"
    assert (rollback_option.in_time, rollback_option.matrix_selected) == (True, True)
    assert {option.offer.strategy for option in other_options} == {"hotfix", "later"}


def test_playbook_of_another_service_is_not_recommended_or_default(incident):
    shop_playbook = ROLLBACK_PLAYBOOK.replace("slug: back", "slug: of-the-shop\nfits: {services: [shop]}").replace(
        "minutes: 3", "minutes: 1"
    )
    RevisionFactory(organisation=incident.organisation, content=shop_playbook, published=True)
    options = assess_incident(incident, Symptoms(Symptom.ERRORS, percent=34)).options
    assert {option.offer.playbook for option in options} == {"back", ""}  # hotfix and deferral have no playbook
    available = list_available(incident.environment, "rollback")
    assert [playbook.slug for playbook, _ in available] == ["back", "of-the-shop"]


def test_matching_playbook_with_missing_connection_is_reported(incident):
    # These symptoms match CACHE_PLAYBOOK, but the environment has no cache connection.
    assert assess_incident(incident, Symptoms(Symptom.APPEARANCE, 30)).unusable_playbooks == (
        ("Clear the cache", "Cache"),
    )


def test_advice_page_is_prefilled_from_incident(incident, rae):
    page = sign_in(rae, force=True).get(f"/rollbacks/advice/{incident.pk}/").content.decode()
    assert 'value="100" id="advice_percent_0" checked' in page  # the incident's 34% exceeds the matrix threshold of 20%
    assert "Propose rollback to v1" in page


def test_only_the_matrix_marks_an_option_and_none_is_primary(incident, rae):
    client, url = sign_in(rae, force=True), reverse("rollbacks:advice_poll", args=[incident.pk])
    pages = [client.get(url, {"wrong": symptom, "percent": "100"}).text for symptom in ("errors", "slow")]
    assert [page.count("data-matrix-selected") for page in pages] == [1, 0]
    assert not any("button-primary" in page for page in pages)


def test_declare_form_shows_advice_without_javascript_and_keeps_input(incident, rae):
    client, environment_id = sign_in(rae, force=True), str(incident.environment_id)
    form_page = client.get("/incidents/new/").content.decode()
    assert 'id="advice_wrong_0"' in form_page  # the questions are rendered inline, not loaded later
    form_data = {
        "title": "Links fail",
        "severity": "P2",
        "environment": environment_id,
        "summary": "Since lunch",
        "percent": "100",
    }
    # The "Suggest severity" button shows advice without validating or submitting the form.
    response = client.post("/incidents/new/", {**form_data, "title": "", "wrong": "errors", "suggest_severity": "on"})
    page = response.content.decode()
    assert (response.status_code, "Declare P0 incident" in page, "Since lunch" in page) == (200, True, True)
    assert "This field is required" not in page
    assert type(incident).objects.count() == 1
    # A validation error keeps the advice, and a valid submission passes the answers on.
    invalid_response = client.post("/incidents/new/", {**form_data, "title": "", "wrong": "errors"})
    assert (invalid_response.status_code, "Declare P0 incident" in invalid_response.content.decode()) == (422, True)
    declare_response = client.post("/incidents/new/", {**form_data, "wrong": "errors"})
    assert declare_response.url.endswith("/?wrong=errors&percent=100")


def test_choice_is_logged_with_answers_options_and_reason(incident, rae):
    client, form_data = sign_in(rae, force=True), {"wrong": "errors", "percent": "100", "fix": "", "workaround": ""}
    response = client.post(
        f"/rollbacks/advice/{incident.pk}/choices/", {**form_data, "strategy": "rollback", "playbook": "back"}
    )
    assert response.url == f"/rollbacks/new/?incident={incident.pk}&kind=rollback&playbook=back"
    event = Event.objects.for_incident(incident.pk).get(kind="way.chosen")
    assert (event.details["name"], event.details["as_advised"]) == ("Whole release back", True)
    assert event.details["answers"] == {"wrong": "errors", "percent": 100, "fix": None, "workaround": False}
    assert {option["way"] for option in event.details["options"]} == {"rollback", "hotfix", "later"}
    assert get_default_answers(incident) == Symptoms(Symptom.ERRORS, 100)


def test_any_option_can_be_chosen_with_or_without_a_reason(incident, rae):
    client, url = sign_in(rae, force=True), f"/rollbacks/advice/{incident.pk}/choices/"
    form_data = {"wrong": "errors", "percent": "100", "strategy": "hotfix"}
    assert client.post(url, form_data).url == incident.get_absolute_url()
    assert client.post(url, {**form_data, "reason": "One line, tested"}).url == incident.get_absolute_url()
    event = Event.objects.filter(kind="way.chosen").latest("seq")
    assert event.text == "Rae chose “Fix and roll forward”: One line, tested"
    assert event.details["as_advised"] is False


def test_api_returns_advice_and_records_decision(incident, rae):
    client = make_api_client(rae)
    out_of_range_response = client.get(
        f"/api/v1/incidents/{incident.pk}/advice", {"symptom": "errors", "fix_minutes": 10**12}
    )
    assert out_of_range_response.status_code == 422
    # The severity comes from the first rule of ROLLBACK_PLAYBOOK, on line 7.
    advice = client.get(f"/api/v1/incidents/{incident.pk}/advice", {"symptom": "errors", "fix_minutes": 60}).json()
    assert advice["severity"]["recommended"] == "P0"
    assert advice["severity"]["rule"] == {"issue": "Requests fail", "severity": "P0", "playbook": "back", "line": 7}
    assert advice["options"][0]["playbook"] == "back"
    assert advice["reason"] == "Your decision matrix selects “Whole release back”."
    assert advice["answers"]["affected_users_percent"] == 34
    decision_response = client.post(
        f"/api/v1/incidents/{incident.pk}/decisions",
        {"symptom": "errors", "strategy": "later", "reason": "Nobody is awake"},
        content_type="application/json",
    )
    assert (decision_response.status_code, decision_response.json()["kind"]) == (201, "way.chosen")
    # One matrix row per rule in the two playbooks.
    rows = client.get("/api/v1/matrix").json()["items"]
    assert [(row["severity"], row["approvers"]) for row in rows] == [
        ("P0", "Founder must approve"),
        ("P2", ""),
        ("P3", "Incident Commander or Technical Lead must approve"),
    ]
    assert [row["issue"] for row in client.get("/api/v1/matrix", {"symptom": "errors"}).json()["items"]] == []


def test_stakeholder_cannot_view_advice(incident):
    stella = PersonFactory(organisation=incident.organisation, roles=["stakeholder"])
    assert sign_in(stella, force=True).get(f"/rollbacks/advice/{incident.pk}/").status_code == 403
    assert make_api_client(stella).get(f"/api/v1/incidents/{incident.pk}/advice").status_code == 403


def test_matrix_page_lists_all_rules_and_flags_conflicts(incident, rae):
    # A second playbook that assigns a different severity to the same symptoms.
    text = (
        ROLLBACK_PLAYBOOK.replace("slug: back", "slug: more")
        .replace("severity: P0", "severity: P1")
        .replace("name: Whole", "name: Other")
    )
    RevisionFactory(organisation=incident.organisation, content=text, published=True)
    page = sign_in(rae, force=True).get("/matrix/").content.decode()
    assert "Some rows conflict." in page
    assert "Request errors, affecting more than 10% of users" in page
    author = PersonFactory(organisation=incident.organisation, roles=["reliability-partner"])
    assert "/playbooks/back/draft/sections/use/" in sign_in(author, force=True).get("/matrix/").content.decode()
