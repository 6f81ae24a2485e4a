"""Paging fixtures."""

import pytest

from tests.communications.fixtures import (
    api_client_for,
    browser_for,
    chat,
    environment,
    ian,
    incident,
    linked_account,
    lost_signal,
    mallory,
    mia,
    slack,
    stella,
)
from tests.communications.support.paging import Team
from tests.db_snapshots import shared_rows
from tests.providers.factories import ConnectionFactory

__all__ = [
    "api_client_for",
    "browser_for",
    "chat",
    "environment",
    "ian",
    "incident",
    "linked_account",
    "lost_signal",
    "mallory",
    "mia",
    "slack",
    "stella",
]


@pytest.fixture
@shared_rows()
def team(transactional_db, environment, chat):
    """A team whose only channel is the portal's email."""
    environment.connections.all().delete()
    return Team.create(environment)


@pytest.fixture
def pagerduty(environment, provider_simulators):
    provider_simulators.update_settings("pagerduty", event_delay_seconds=0)
    return ConnectionFactory(
        organisation=environment.organisation, simulators=provider_simulators, provider="pagerduty"
    )
