"""Incident test fixtures: a production environment, a commander, a stakeholder and an outsider."""

from __future__ import annotations

import pytest

from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.db_snapshots import shared_rows
from tests.incidents.factories import create_production_environment
from tests.support.clients import make_api_client, sign_in


@pytest.fixture
@shared_rows()
def environment(db):
    return create_production_environment()


@pytest.fixture
@shared_rows()
def ian(environment):
    return PersonFactory(organisation=environment.organisation, roles=["incident-commander"], name="Ian Commander")


@pytest.fixture
@shared_rows()
def stella(environment):
    return PersonFactory(organisation=environment.organisation, roles=["stakeholder"], name="Stella Stake")


@pytest.fixture
@shared_rows()
def mallory(db):
    """An admin of another organisation."""
    return PersonFactory(organisation=OrganisationFactory(), roles=["admin"], name="Mallory")


@pytest.fixture
def browser_for(client):
    """Return a function that signs the test client in as a given person."""

    def switch_to(person):
        client.logout()
        return sign_in(person, client)

    return switch_to


@pytest.fixture
def api_client_for():
    """Return a JSON shorthand for `make_api_client`: `api_client_for(ian).get("/incidents")`."""

    class ApiClient:
        def __init__(self, person, scopes=("read", "write")):
            self.client = make_api_client(person, *scopes)
            self.headers = {"Authorization": self.client.defaults["HTTP_AUTHORIZATION"]}

        def get(self, path, **query):
            return self.client.get(f"/api/v1{path}", query)

        def post(self, path, body=None, **headers):
            request_options = {"data": "" if body is None else body, "content_type": "application/json"}
            return self.client.post(f"/api/v1{path}", headers=headers, **request_options)

        def put(self, path, body):
            return self.client.put(f"/api/v1{path}", body, content_type="application/json")

        def patch(self, path, body):
            return self.client.patch(f"/api/v1{path}", body, content_type="application/json")

    return ApiClient
