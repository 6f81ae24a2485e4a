"""The incident list loads what it shows in a fixed number of queries."""

from django.db import connection
from django.test import Client
from django.test.utils import CaptureQueriesContext

from apps.incidents import lifecycle
from apps.incidents.models import Incident
from tests.accounts.factories import PersonFactory, TokenFactory
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory

URL = "/api/v1/incidents"


def test_suspects_add_no_queries(db, django_assert_num_queries):
    environment = EnvironmentFactory()
    commander = PersonFactory(organisation=environment.organisation, roles=["incident-commander"])
    client = Client(headers=TokenFactory(person=commander).header)
    scope = {"service": environment.service, "environment": environment}
    for number in range(3):
        lifecycle.declare(environment.organisation, by=commander, title=f"Errors {number}", severity="P2", **scope)
    client.get(URL)  # warms the caches
    with CaptureQueriesContext(connection) as queries:
        client.get(URL)
    count_without_suspects = len(queries)
    Incident.objects.update(suspect=DeploymentFactory(environment=environment, version="v7.1.0"))

    with django_assert_num_queries(count_without_suspects):
        response = client.get(URL)

    assert response.text.count('"v7.1.0"') == 3
