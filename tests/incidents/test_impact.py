"""Affected components and clients, custom severity definitions, and incidents in dependencies."""

from __future__ import annotations

import pytest

from apps.core.exceptions import InvalidInputError
from apps.deployments.services.description import DependencySpec, change_service, list_components
from apps.incidents.impact.affected import get_affected_names, mark_affected
from apps.incidents.lifecycle import terms
from apps.incidents.models import Incident
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.incidents.factories import IncidentFactory, create_production_environment

pytestmark = pytest.mark.core


@pytest.fixture
def amy(environment):
    return PersonFactory(organisation=environment.organisation, roles=["admin"], name="Amy Admin")


@pytest.fixture
def components(environment):
    change_service(environment.service, by=SYSTEM, components=["Share links", "Notifications"])
    return list_components(environment.service)


def test_stakeholders_see_affected_components_but_not_clients(
    environment, components, ian, stella, api_client_for
) -> None:
    incident = IncidentFactory(environment=environment, components=components[:1])
    clients = terms.set_clients(environment.organisation, by=SYSTEM, names=["Kestrel Post", "Northbank"])
    mark_affected(incident, by=ian, clients=clients[:1])
    assert get_affected_names(incident) == (["Share links"], ["Kestrel Post"])
    internal_view = api_client_for(ian).get(f"/incidents/{incident.pk}").json()
    stakeholder_view = api_client_for(stella, ["read"]).get(f"/incidents/{incident.pk}").json()
    assert (internal_view["component_names"], internal_view["clients"]) == (["Share links"], ["Kestrel Post"])
    assert (stakeholder_view["component_names"], "clients" in stakeholder_view) == (["Share links"], False)
    visibility_by_text = dict(Event.objects.filter(incident=incident).values_list("text", "visibility"))
    assert visibility_by_text["Affected components: Share links"] == "stakeholder"
    assert visibility_by_text["Ian Commander updated the affected clients: Kestrel Post"] == "internal"


def test_component_of_another_service_is_rejected(environment, components, ian) -> None:
    other_environment = create_production_environment(environment.organisation, slug="other")
    with pytest.raises(InvalidInputError, match="not affected"):
        mark_affected(IncidentFactory(environment=other_environment), by=ian, components=components)


def test_components_can_be_set_on_declaration_and_later(environment, components, ian, browser_for) -> None:
    browser = browser_for(ian)
    assert "Share links" in browser.get("/incidents/new/").content.decode()
    form_data = {"title": "Links fail", "severity": "P1", "environment": environment.pk, "parts": [components[0].pk]}
    url = browser.post("/incidents/new/", form_data)["Location"]
    incident = Incident.objects.get()
    assert get_affected_names(incident).components == ["Share links"]
    assert browser.post(f"{url}affected/", {"parts": [components[1].pk]}).status_code == 302
    assert get_affected_names(incident).components == ["Notifications"]
    assert "Notifications" in browser.get(f"/status/{incident.pk}/").content.decode()


def test_custom_severity_definition_is_displayed(environment, amy, ian, browser_for) -> None:
    browser = browser_for(amy)
    form_data = {"P1_name": "High", "P1_meaning": "A main function is broken.", "P1_respond_minutes": "15"}
    assert browser.post("/incidents/settings/severities/", form_data).status_code == 302
    assert (
        "P1 – High, respond within 15m: A main function is broken."
        in browser_for(ian).get("/incidents/new/").content.decode()
    )
    assert "A main function is broken." in browser.get("/incidents/settings/").content.decode()


def test_incident_page_shows_incidents_in_dependencies(environment, ian, browser_for) -> None:
    upstream = create_production_environment(environment.organisation, slug="accounts")
    change_service(environment.service, by=SYSTEM, dependencies=[DependencySpec("Sign-in", service=upstream.service)])
    upstream_incident = IncidentFactory(environment=upstream, title="Nobody can sign in")
    html = browser_for(ian).get(IncidentFactory(environment=environment).get_absolute_url()).content.decode()
    assert "depends on accounts, which also has an open incident" in html
    assert upstream_incident.title in html
