"""Organisations whose audit log tests can write to and tamper with."""

from __future__ import annotations

import pytest

from apps.accounts.models import Organisation
from tests.accounts.factories import OrganisationFactory
from tests.timeline import forging


@pytest.fixture
def team(transactional_db: None) -> Organisation:
    """An organisation whose transactions are committed."""
    return OrganisationFactory()


@pytest.fixture
def audited_org(team: Organisation) -> Organisation:
    """An organisation with ten audit events."""
    forging.record_events(team, 10)
    return team
