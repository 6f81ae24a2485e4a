"""Fixtures for deployment tests: one organisation with a production service, and Mallory from another."""

from typing import Any

import pytest
from django.test import Client

from apps.accounts.models import Organisation, Person
from apps.deployments.models import Environment
from tests.accounts.factories import PASSWORD, OrganisationFactory, PersonFactory, TokenFactory
from tests.db_snapshots import shared_rows
from tests.deployments.factories import EnvironmentFactory, ServiceFactory


@pytest.fixture(autouse=True)
def _allow_loopback(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")


@pytest.fixture(autouse=True)
def _fast_password_hasher(settings: Any) -> None:
    settings.PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]


@pytest.fixture
@shared_rows()
def mavericks(db: None) -> Organisation:
    """Return the organisation under test."""
    return OrganisationFactory(slug="mavericks", name="Motion Mavericks")


@pytest.fixture
@shared_rows()
def production(mavericks: Organisation) -> Environment:
    """Return production of the service portal."""
    return EnvironmentFactory(service=ServiceFactory(organisation=mavericks, slug="portal"))


@pytest.fixture
@shared_rows()
def ada(mavericks: Organisation) -> Person:
    """Return the administrator."""
    return PersonFactory(organisation=mavericks, name="Ada", roles=["admin"])


@pytest.fixture
@shared_rows()
def ivo(mavericks: Organisation) -> Person:
    """Return the incident commander."""
    return PersonFactory(organisation=mavericks, name="Ivo", roles=["incident-commander"])


@pytest.fixture
@shared_rows()
def sam(mavericks: Organisation) -> Person:
    """Return a read-only stakeholder."""
    return PersonFactory(organisation=mavericks, name="Sam", roles=["stakeholder"])


@pytest.fixture
@shared_rows()
def mallory(db: None) -> Person:
    """Return the administrator of another organisation."""
    return PersonFactory(organisation=OrganisationFactory(slug="elsewhere"), name="Mallory", roles=["admin"])


def make_api_client(person: Person, *scopes: str) -> Client:
    """Return an API client authenticated as `person`, with all scopes by default."""
    token = TokenFactory(person=person, scopes=scopes or ("read", "write", "approve", "admin"))
    return Client(headers=token.header)


def make_browser(person: Person) -> Client:
    """Return a client in which `person` has just signed in through the login page."""
    client = Client()
    response = client.post("/accounts/login/", {"login": person.email, "password": PASSWORD})
    assert response.status_code == 302, response.content.decode()
    return client
