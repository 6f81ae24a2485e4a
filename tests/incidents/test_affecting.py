"""What an incident touches, what a severity means here, and what somebody would have to remember beside it."""

from __future__ import annotations

import pytest

from apps.deployments.service_description import Needed, change_service, parts_of
from apps.incidents import terms
from apps.incidents.affected import mark_affected, touched
from apps.incidents.models import Incident
from apps.timeline.audit_log import SYSTEM
from apps.timeline.exceptions import Unacceptable
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.incidents.factories import IncidentFactory, place


@pytest.fixture
def amy(environment):
    return PersonFactory(organisation=environment.organisation, roles=["admin"], name="Amy Admin")


@pytest.fixture
def parts(environment):
    change_service(environment.service, by=SYSTEM, parts=["Share links", "Notifications"])
    return parts_of(environment.service)


def test_parts_are_told_outside_and_clients_are_not(environment, parts, ian, stella, program) -> None:
    incident = IncidentFactory(environment=environment, parts=parts[:1])
    clients = terms.name_clients(environment.organisation, by=SYSTEM, names=["Kestrel Post", "Northbank"])
    mark_affected(incident, by=ian, clients=clients[:1])
    assert touched(incident) == (["Share links"], ["Kestrel Post"])
    inside = program(ian).get(f"/incidents/{incident.pk}").json()
    outside = program(stella, ["read"]).get(f"/incidents/{incident.pk}").json()
    assert (inside["parts"], inside["clients"]) == (["Share links"], ["Kestrel Post"])
    assert (outside["parts"], "clients" in outside) == (["Share links"], False)
    told = dict(Event.objects.filter(incident=incident).values_list("text", "visibility"))
    assert told["What is affected: Share links"] == "stakeholder"
    assert told["Ian Commander marked which clients feel it: Kestrel Post"] == "internal"


def test_a_part_of_another_service_is_refused(environment, parts, ian) -> None:
    other = place(environment.organisation, slug="other")
    with pytest.raises(Unacceptable, match="another service"):
        mark_affected(IncidentFactory(environment=other), by=ian, parts=parts)


def test_it_is_marked_by_forms_while_it_is_declared_and_later(environment, parts, ian, page) -> None:
    browser = page(ian)
    assert "Share links" in browser.get("/incidents/new/").content.decode()
    sent = {"title": "Links fail", "severity": "P1", "environment": environment.pk, "parts": [parts[0].pk]}
    address = browser.post("/incidents/new/", sent)["Location"]
    incident = Incident.objects.get()
    assert touched(incident).parts == ["Share links"]
    assert browser.post(f"{address}affected/", {"parts": [parts[1].pk]}).status_code == 302
    assert touched(incident).parts == ["Notifications"]
    assert "Notifications" in browser.get(f"/status/{incident.pk}/").content.decode()


def test_a_severity_reads_as_the_organisation_says_it(environment, amy, ian, page) -> None:
    browser = page(amy)
    sent = {"P1_name": "High", "P1_meaning": "A main function is broken.", "P1_respond_minutes": "15"}
    assert browser.post("/incidents/terms/severities/", sent).status_code == 302
    assert (
        "P1 – High, answer within 15 min: A main function is broken."
        in page(ian).get("/incidents/new/").content.decode()
    )
    assert "A main function is broken." in browser.get("/incidents/terms/").content.decode()


def test_an_incident_says_what_else_is_down(environment, ian, page) -> None:
    upstream = place(environment.organisation, slug="accounts")
    change_service(environment.service, by=SYSTEM, dependencies=[Needed("Sign-in", own=upstream.service)])
    trouble = IncidentFactory(environment=upstream, title="Nobody can sign in")
    shown = page(ian).get(IncidentFactory(environment=environment).get_absolute_url()).content.decode()
    assert "depends on accounts, which has an incident too" in shown
    assert trouble.title in shown
