"""Settings that depend on a connection, service or client either prevent its removal or show a warning."""

from datetime import timedelta

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.communications.models import Component, Maintenance, Route, StatusPage
from apps.core.exceptions import ApplicationError
from apps.deployments import archiving
from apps.detection.models import AlertRule
from apps.incidents import terms
from apps.providers.models import Connection
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.incidents.stage import environment
from tests.playbooks.conftest import api_client_for, browser_for
from tests.providers.factories import ConnectionFactory

__all__ = ["environment"]


@pytest.fixture
def admin(environment):
    return PersonFactory(organisation=environment.organisation, roles=["admin"])


@pytest.fixture
def chat(environment, provider_simulators):
    return ConnectionFactory(organisation=environment.organisation, provider="slack", simulators=provider_simulators)


@pytest.mark.parametrize("model", [Route, AlertRule, StatusPage])
def test_connection_in_use_cannot_be_removed(environment, admin, chat, model):
    fields_by_model = {
        Route: {"connection": chat, "name": "Team", "audience": "internal"},
        AlertRule: {"connection": chat, "environment": environment, "severity": "P1"},
        StatusPage: {"mail": chat},
    }
    model.objects.create(organisation=admin.organisation, **fields_by_model[model])
    api = api_client_for(admin)
    assert api.delete(f"/api/v1/connections/{chat.pk}").json()["code"] == "in_use"
    changes = {"mail": None} if model is StatusPage else {"retired_at": timezone.now()}
    model.objects.update(**changes)
    assert api.delete(f"/api/v1/connections/{chat.pk}").status_code == 204


def test_removed_connection_cannot_be_used_again(environment, admin, chat):
    api = api_client_for(admin)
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
        Connection.objects.filter(pk=chat.pk).update(removed_at=timezone.now())  # as earlier versions allowed
    (rule,) = api_client_for(admin).get("/api/v1/notification-rules").json()["items"]
    assert subject in rule["warning"]
    assert rule["warning"] in browser_for(admin).get(reverse("communications:routes")).text


def test_announced_maintenance_prevents_archiving(environment):
    organisation = environment.organisation
    now = timezone.now()
    component = Component.objects.create(organisation=organisation, environment=environment, name="Web", position=1)
    maintenance = Maintenance.objects.create(
        organisation=organisation, title="Upgrade", starts_at=now, ends_at=now + timedelta(days=1)
    )
    maintenance.components.create(organisation=organisation, component=component)
    with pytest.raises(ApplicationError) as raised:
        archiving.archive_environment(environment, by=SYSTEM)
    assert raised.value.code == "in_use"
    Maintenance.objects.update(cancelled_at=now)
    archiving.archive_environment(environment, by=SYSTEM)
