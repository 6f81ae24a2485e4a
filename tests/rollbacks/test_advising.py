"""What should we do? The page, the choice that stays in the record, and the same for programs."""

from __future__ import annotations

import pytest

from apps.playbooks.definition.vocabulary import Wrong
from apps.playbooks.matrix.matrix import Answers
from apps.rollbacks.advice.advisor import advise, known_answers
from apps.rollbacks.views.fitting_playbooks import fitting
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory
from tests.incidents.factories import IncidentFactory
from tests.playbooks.conftest import browser, program
from tests.playbooks.factories import RevisionFactory
from tests.providers.factories import ConnectionFactory

BACK = """version: 1
slug: back
name: Whole release back
approvals: {all_of: [founder], due_minutes: 5}
recovery: {usual_minutes: 3, reach: application, best_for: Widespread trouble}
decisions:
  - {issue: Requests fail, wrong: [errors], above_percent: 10, severity: P0, respond_minutes: 5}
  - {issue: Anything for a few, up_to_percent: 20, severity: P2, choose: hotfix}
steps: [{name: Put it back, use: hosting.rollback, with: {deployment: "{target.reference}"}}]
"""
CACHE = """version: 1
slug: cache
name: Clear the cache
decisions: [{issue: Old pages, wrong: [appearance], severity: P3}]
steps: [{name: Clear it, use: cache.delete_prefix, with: {prefix: "share:"}}]
"""


@pytest.fixture
def incident(db):
    """A release that went wrong, one before it that was good, and two playbooks of which one lacks its connection."""
    service = ServiceFactory(slug="portal")
    hosting = ConnectionFactory(organisation=service.organisation, provider="vercel")
    environment = EnvironmentFactory(service=service, connections={"hosting": hosting})
    DeploymentFactory(environment=environment, version="v1", hours_ago=96, good=True)
    DeploymentFactory(environment=environment, version="v2", losses=["38 links stop opening"])
    for text in (BACK, CACHE):
        RevisionFactory(organisation=service.organisation, content=text, published=True)
    environment.refresh_from_db()
    made = IncidentFactory(environment=environment, affected_users_percent=34, severity="P1")
    return type(made).objects.told().get(pk=made.pk)


@pytest.fixture
def rae(incident):
    return PersonFactory(organisation=incident.organisation, name="Rae", roles=["incident-commander"])


def test_the_answers_lead_to_a_severity_and_to_ways_out_against_the_clock(incident):
    advised = advise(incident, Answers(Wrong.ERRORS, 34))
    back, *rest = advised.advice.options
    assert (advised.judged.severity, advised.judged.respond_minutes) == ("P0", 5)
    assert (back.offer.name, back.offer.minutes, back.offer.who) == ("Whole release back", 8, "Founder must approve")
    assert (back.offer.lost, back.in_time, back.named) == ("38 links stop opening", True, True)
    assert {one.offer.way for one in rest} == {"hotfix", "later"}


def test_a_playbook_of_another_service_is_neither_advised_nor_the_usual_one(incident):
    theirs = BACK.replace("slug: back", "slug: of-the-shop\nfits: {services: [shop]}").replace(
        "minutes: 3", "minutes: 1"
    )
    RevisionFactory(organisation=incident.organisation, content=theirs, published=True)
    assert {one.offer.playbook for one in advise(incident, Answers(Wrong.ERRORS, 34)).advice.options} == {"back", ""}
    assert [playbook.slug for playbook, _ in fitting(incident, "rollback")] == ["back", "of-the-shop"]


def test_what_the_matrix_chooses_and_cannot_be_done_here_is_said(incident):
    assert advise(incident, Answers(Wrong.APPEARANCE, 30)).unfit == (("Clear the cache", "Cache"),)


def test_the_page_is_filled_in_with_what_the_incident_knows(incident, rae):
    page = browser(rae).get(f"/rollbacks/advice/{incident.pk}/").content.decode()
    assert 'value="100" id="advice_percent_0" checked' in page  # 34 % is more than 20 %, where the matrix turns
    assert "Propose rollback to v1" in page


def test_while_it_is_declared_the_matrix_answers_a_plain_form_and_nothing_typed_is_lost(incident, rae):
    here, place = browser(rae), str(incident.environment_id)
    asked = here.get("/incidents/new/").content.decode()
    assert 'id="advice_wrong_0"' in asked  # the questions are on the page itself: nobody can click on what comes later
    typed = {"title": "Links fail", "severity": "P2", "environment": place, "summary": "Since lunch", "percent": "100"}
    answer = here.post("/incidents/new/", {**typed, "title": "", "wrong": "errors", "deed": "weigh"})
    page = answer.content.decode()
    assert (answer.status_code, "Declare it as P0" in page, "Since lunch" in page) == (200, True, True)
    assert "This field is required" not in page
    assert type(incident).objects.count() == 1
    again = here.post("/incidents/new/", {**typed, "title": "", "wrong": "errors"})
    assert (again.status_code, "Declare it as P0" in again.content.decode()) == (422, True)
    declared = here.post("/incidents/new/", {**typed, "wrong": "errors"})
    assert declared.url.endswith("/?wrong=errors&percent=100")


def test_a_choice_stays_in_the_record_with_the_answers_the_options_and_the_reason(incident, rae):
    here, given = browser(rae), {"wrong": "errors", "percent": "100", "fix": "", "workaround": ""}
    answer = here.post(f"/rollbacks/advice/{incident.pk}/choices/", {**given, "way": "rollback", "playbook": "back"})
    assert answer.url == f"/rollbacks/new/?incident={incident.pk}&kind=rollback&playbook=back"
    event = Event.objects.of_incident(incident.pk).get(kind="way.chosen")
    assert event.text.startswith("Rae chose “Whole release back”: No fix is in sight")
    assert event.details["answers"] == {"wrong": "errors", "percent": 100, "fix": None, "workaround": False}
    assert {option["way"] for option in event.details["options"]} == {"rollback", "hotfix", "later"}
    assert known_answers(incident) == Answers(Wrong.ERRORS, 100)


def test_against_the_advice_it_takes_a_reason(incident, rae):
    here, address = browser(rae), f"/rollbacks/advice/{incident.pk}/choices/"
    given = {"wrong": "errors", "percent": "100", "way": "hotfix"}
    assert here.post(address, given).status_code == 422
    assert not Event.objects.filter(kind="way.chosen").exists()
    assert here.post(address, {**given, "reason": "One line, tested"}).url == incident.get_absolute_url()
    event = Event.objects.get(kind="way.chosen")
    assert event.text == "Rae chose “Fix it and roll forward”, where “Whole release back” was advised: One line, tested"
    assert event.details["as_advised"] is False


def test_programs_ask_and_decide_by_the_same_rules(incident, rae):
    here = program(rae)
    beyond_time = here.get(f"/api/v1/incidents/{incident.pk}/advice", {"wrong": "errors", "fix_minutes": 10**12})
    assert beyond_time.status_code == 422
    advice = here.get(f"/api/v1/incidents/{incident.pk}/advice", {"wrong": "errors", "fix_minutes": 60}).json()
    assert advice["severity"]["by_the_matrix"] == "P0"
    assert advice["severity"]["rule"] == {"issue": "Requests fail", "severity": "P0", "playbook": "back", "line": 7}
    assert advice["options"][0]["playbook"] == "back"
    assert advice["answers"]["percent"] == 34
    decided = here.post(
        f"/api/v1/incidents/{incident.pk}/decisions",
        {"wrong": "errors", "way": "later", "reason": "Nobody is awake"},
        content_type="application/json",
    )
    assert (decided.status_code, decided.json()["kind"]) == (201, "way.chosen")
    rows = here.get("/api/v1/matrix").json()["items"]
    assert [(row["severity"], row["who_agrees"]) for row in rows] == [
        ("P0", "Founder must approve"), ("P2", ""), ("P3", "Incident Commander or Technical Lead must approve")
    ]  # fmt: skip
    assert [row["issue"] for row in here.get("/api/v1/matrix", {"wrong": "errors"}).json()["items"]] == []


def test_somebody_who_sees_only_the_status_page_gets_no_advice(incident):
    stella = PersonFactory(organisation=incident.organisation, roles=["stakeholder"])
    assert browser(stella).get(f"/rollbacks/advice/{incident.pk}/").status_code == 403
    assert program(stella).get(f"/api/v1/incidents/{incident.pk}/advice").status_code == 403


def test_the_matrix_is_one_table_with_its_contradictions(incident, rae):
    text = (
        BACK.replace("slug: back", "slug: more")
        .replace("severity: P0", "severity: P1")
        .replace("name: Whole", "name: Other")
    )
    RevisionFactory(organisation=incident.organisation, content=text, published=True)
    page = browser(rae).get("/matrix/").content.decode()
    assert "Some rows contradict each other." in page
    assert "Requests fail, for more than 10 % of the users" in page
    writer = PersonFactory(organisation=incident.organisation, roles=["reliability-partner"])
    assert "/playbooks/back/draft/parts/use/" in browser(writer).get("/matrix/").content.decode()
