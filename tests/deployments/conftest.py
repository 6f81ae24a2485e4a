"""Fixtures for deployment tests: one organisation with a production service, and Mallory from another."""

from typing import Any

import pytest

from apps.accounts.models import Organisation, Person
from apps.deployments.models import Environment
from tests.accounts.factories import OrganisationFactory, PersonFactory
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
