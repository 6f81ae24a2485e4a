"""Playbook test fixtures: editors, read-only users and an admin of another organisation."""

from __future__ import annotations

import pytest

from apps.accounts.models import Organisation, Person
from tests.accounts.factories import OrganisationFactory, PersonFactory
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
