"""Fixtures for event webhook tests."""

import pytest

from tests.accounts.conftest import ada, mallory, team
from tests.adapters.conftest import allow_loopback, serve
from tests.adapters.support.raw import respond_with
from tests.db_snapshots import shared_rows
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.rollbacks.conftest import fleet, scenario
from tests.support.clients import make_api_client
from tests.webhooks.support.receiver import ENDPOINTS, URL_TOKEN, Receiver

__all__ = ["ada", "allow_loopback", "fleet", "mallory", "scenario", "serve", "team"]


@pytest.fixture
@shared_rows()
def environment(team):
    return EnvironmentFactory(service=ServiceFactory(organisation=team, slug="shop"))


@pytest.fixture
def admin_api(ada):
    return make_api_client(ada)


@pytest.fixture
def subscribe(serve):
    """Return a function that starts a receiver and adds its endpoint through the API."""

    def create_receiver(owner, events=("incident.declared",)):
        server = serve(respond_with(204))
        body = {"url": f"{server.url}/{URL_TOKEN}?key={URL_TOKEN}", "events": events}
        response = make_api_client(owner).post(ENDPOINTS, body, "application/json")
        assert response.status_code == 201, response.content
        return Receiver(server, response.json()["id"], response.json()["secret"])

    return create_receiver


@pytest.fixture
def receiver(subscribe, ada):
    return subscribe(ada)
