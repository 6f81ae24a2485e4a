"""Settings that depend on a connection, service or client are updated or flagged when it is removed."""

from datetime import timedelta

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.deployments.services import archiving
from apps.detection.models import AlertRule
from apps.incidents.lifecycle import terms
from apps.status_pages.models import Component, Maintenance, Route, StatusPage
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.incidents.stage import environment
from tests.providers.factories import ConnectionFactory
from tests.support.clients import make_api_client, sign_in
from tests.timeline.consuming import consuming_events

__all__ = ["environment"]


@pytest.fixture
def admin(environment):
    return PersonFactory(organisation=environment.organisation, roles=["admin"])


@pytest.fixture
def chat(environment, provider_simulators):
    return ConnectionFactory(organisation=environment.organisation, provider="slack", simulators=provider_simulators)


def test_alert_rule_warns_of_a_removed_connection(environment, admin, chat):
    AlertRule.objects.create(organisation=admin.organisation, connection=chat, environment=environment, severity="P1")
    api = make_api_client(admin)
    assert api.delete(f"/api/v1/connections/{chat.pk}").status_code == 204
    assert api.get("/api/v1/alert-rules").json()["items"][0]["is_connection_removed"]
    assert "Its connection was removed" in sign_in(admin, force=True).get("/alert-rules/").text


def test_removal_turns_off_subscriber_emails(admin, chat):
    StatusPage.objects.create(organisation=admin.organisation, email_connection=chat)
    api = make_api_client(admin)
    with consuming_events():
        assert api.delete(f"/api/v1/connections/{chat.pk}").status_code == 204
    assert api.get("/api/v1/status-page").json()["email_connection"] is None
    assert Event.objects.filter(kind="status_page.emails_disabled").count() == 1


def test_removed_connection_cannot_be_used_again(environment, admin, chat):
    api = make_api_client(admin)
    api.delete(f"/api/v1/connections/{chat.pk}")
    environments_path = f"services/{environment.service.slug}/environments"
    bodies_by_path = {
        "notification-rules": {"name": "Team", "audience": "internal", "connection": chat.pk},
        environments_path: {"name": "qa", "kind": "staging", "connections": {"chat": chat.pk}},
    }
    for path, body in bodies_by_path.items():
        response = api.post(f"/api/v1/{path}", body, content_type="application/json")
        assert response.json()["code"] == "unknown_reference"


@pytest.mark.parametrize("subject", ["client", "service", "connection"])
def test_notification_rule_warns_of_a_removed_reference(environment, admin, chat, subject):
    organisation = admin.organisation
    (client,) = terms.set_clients(organisation, by=admin, names=["Acme"])
    Route.objects.create(
        organisation=organisation,
        name="Acme",
        audience="public",
        connection=chat,
        client=client,
        service=environment.service,
    )
    if subject == "client":
        terms.set_clients(organisation, by=admin, names=[])
    elif subject == "service":
        archiving.archive_service(environment.service, by=admin)
    else:
        assert make_api_client(admin).delete(f"/api/v1/connections/{chat.pk}").status_code == 204
    (rule,) = make_api_client(admin).get("/api/v1/notification-rules").json()["items"]
    assert subject in rule["warning"]
    assert rule["warning"] in sign_in(admin, force=True).get(reverse("communications:routes")).text


def test_maintenance_warns_while_a_component_is_archived_or_none_is_left(environment, admin):
    organisation = environment.organisation
    now = timezone.now()
    component = Component.objects.create(organisation=organisation, environment=environment, name="Web", position=1)
    maintenance = Maintenance.objects.create(
        organisation=organisation, title="Upgrade", starts_at=now, ends_at=now + timedelta(days=1)
    )
    maintenance.components.create(organisation=organisation, component=component)
    commander = PersonFactory(organisation=organisation, roles=["incident-commander"])

    def fetch_warning():
        return make_api_client(commander).get(reverse("api:list_maintenance")).json()["items"][0]["warning"]

    archiving.archive_environment(environment, by=admin)
    assert fetch_warning()
    assert fetch_warning() in sign_in(commander, force=True).get(reverse("status_pages:maintenance")).text
    archiving.restore_environment(environment, by=admin)
    assert fetch_warning() == ""
    archiving.archive_service(environment.service, by=admin)
    assert fetch_warning()
    component.delete()
    assert "removed" in fetch_warning()
    Maintenance.objects.update(cancelled_at=now)
    assert fetch_warning() == ""
