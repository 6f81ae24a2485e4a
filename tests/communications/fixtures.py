"""Communication fixtures: an incident whose environment posts to Slack."""

from __future__ import annotations

import pytest

from apps.chat import accounts
from apps.timeline import audit_log
from rollback_portal.sdk.capabilities.chat import ChatInteraction
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.communications.workspace import MIA, Workspace, extract_path
from tests.db_snapshots import shared_rows
from tests.incidents.factories import IncidentFactory, create_production_environment
from tests.incidents.stage import api_client_for, browser_for, ian, mallory, stella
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
def environment(db, provider_simulators):
    organisation = OrganisationFactory(slug="motion", name="Motion Mavericks")
    chat = ConnectionFactory(organisation=organisation, simulators=provider_simulators, provider="slack", name="Slack")
    return create_production_environment(organisation, connections={"chat": chat})


@pytest.fixture
def incident(environment):
    return IncidentFactory(environment=environment)


@pytest.fixture
@shared_rows()
def chat(environment):
    return environment.connections.get(role="chat").connection


@pytest.fixture
def slack(chat, provider_simulators):
    provider_simulators.update_settings("slack", trigger_seconds=60)  # independent of the test machine's speed
    return Workspace(provider_simulators, chat)


@pytest.fixture
@shared_rows()
def mia(environment):
    return PersonFactory(organisation=environment.organisation, roles=["founder"], name=MIA)


@pytest.fixture
def linked_account(slack, chat, mia):
    """Mia's linked Slack account."""
    interaction = ChatInteraction(slack.state["team"]["id"], slack.user(MIA), "mia", "C1")
    link_token = extract_path(accounts.build_link_url(chat, interaction)).rstrip("/").rpartition("/")[2]
    return accounts.link_account(accounts.parse_link_token(link_token, mia.organisation_id), by=mia)


@pytest.fixture(autouse=True)
def lost_signal(monkeypatch):
    """Drop the post-commit signal, as a crash would. Only the consumer of the audit log queues messages."""
    monkeypatch.setattr(audit_log, "_send_signal_on_commit", lambda event: None)
