"""Playbook test fixtures: editors, read-only users and an admin of another organisation."""

from __future__ import annotations

from typing import Any

import pytest
from django.test import Client

from apps.accounts.models import Organisation, Person
from tests.accounts.factories import OrganisationFactory, PersonFactory, TokenFactory
from tests.db_snapshots import shared_rows


@pytest.fixture
@shared_rows()
def mavericks(db: None) -> Organisation:
    """Return the organisation under test."""
    return OrganisationFactory(slug="motion-mavericks", name="Motion Mavericks")


@pytest.fixture
@shared_rows()
def rae(mavericks: Organisation) -> Person:
    """Return the reliability partner, who edits and publishes."""
    return PersonFactory(organisation=mavericks, name="Rae", roles=["reliability-partner"])


@pytest.fixture
@shared_rows()
def ivo(mavericks: Organisation) -> Person:
    """Return the incident commander, who reads playbooks."""
    return PersonFactory(organisation=mavericks, name="Ivo", roles=["incident-commander"])


@pytest.fixture
def ada(mavericks: Organisation) -> Person:
    """Return the administrator."""
    return PersonFactory(organisation=mavericks, name="Ada", roles=["admin"])


@pytest.fixture
def sam(mavericks: Organisation) -> Person:
    """Return a stakeholder, who sees no playbooks."""
    return PersonFactory(organisation=mavericks, name="Sam", roles=["stakeholder"])


@pytest.fixture
@shared_rows()
def mallory(db: None) -> Person:
    """Return the administrator of another organisation."""
    return PersonFactory(organisation=OrganisationFactory(slug="elsewhere"), name="Mallory", roles=["admin"])


def browser_for(person: Person, **kwargs: Any) -> Client:
    """Return a test client signed in as the person."""
    client = Client(**kwargs)
    client.force_login(person.user, backend="django.contrib.auth.backends.ModelBackend")
    return client


def api_client_for(person: Person, *scopes: str) -> Client:
    """Return a client with an API token for the person; all scopes by default."""
    token = TokenFactory(person=person, scopes=scopes or ("read", "write", "approve", "admin"))
    return Client(headers=token.header)
