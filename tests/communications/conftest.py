"""The stage of communication tests: an incident whose environment posts to Slack."""

from __future__ import annotations

import pytest

from apps.communications.chat import accounts
from rollback_portal.sdk.capabilities.chat import Deed
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.communications.workspace import MIA, Workspace, path_in
from tests.incidents.factories import IncidentFactory, place
from tests.incidents.stage import ian, mallory, page, program, stella
from tests.providers.factories import ConnectionFactory

__all__ = ["ian", "mallory", "page", "program", "stella"]


@pytest.fixture
def environment(db, outside):
    organisation = OrganisationFactory(slug="motion", name="Motion Mavericks")
    chat = ConnectionFactory(organisation=organisation, simulators=outside, provider="slack", name="Slack")
    return place(organisation, connections={"chat": chat})


@pytest.fixture
def incident(environment):
    return IncidentFactory(environment=environment)


@pytest.fixture
def chat(environment):
    return environment.connections.get(role="chat").connection


@pytest.fixture
def slack(chat, outside):
    return Workspace(outside, chat)


@pytest.fixture
def mia(environment):
    return PersonFactory(organisation=environment.organisation, roles=["founder"], name=MIA)


@pytest.fixture
def linked(slack, chat, mia):
    """Mia's account in Slack answers for her."""
    deed = Deed(slack.state["team"]["id"], slack.user(MIA), "mia", "C1")
    word = path_in(accounts.address_for(chat, deed)).rstrip("/").rpartition("/")[2]
    return accounts.link(accounts.read(word, mia.organisation_id), by=mia)
