"""Microsoft Teams gets the same notifications as Slack, through a workflow or an app with one thread."""

from __future__ import annotations

import json

import pytest

from apps.approvals.requests import lifecycle as questions
from apps.chat.role_mentions import set_groups
from apps.core.exceptions import InvalidInputError
from apps.incidents import lifecycle
from apps.notifications.models import Notification
from apps.status_pages.updates.lifecycle import post_update
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.communications.workspace import deliver
from tests.incidents.factories import IncidentFactory, create_production_environment
from tests.incidents.stage import ian
from tests.providers.factories import ConnectionFactory

pytestmark = pytest.mark.core

__all__ = ["ian"]


@pytest.fixture
def teams(db, provider_simulators, request):
    """A Teams connection. It uses a workflow unless the test passes app credentials."""
    credentials = {**provider_simulators.account("teams")["credentials"], **getattr(request, "param", {})}
    organisation = OrganisationFactory(slug="motion")
    return ConnectionFactory(
        organisation=organisation, simulators=provider_simulators, provider="teams", credentials=credentials
    )


@pytest.fixture
def environment(teams):
    return create_production_environment(teams.organisation, connections={"chat": teams})


@pytest.fixture
def incident(environment):
    return IncidentFactory(environment=environment)


def list_messages(simulators):
    """Return the messages of the channel, without the greeting."""
    return next(iter(simulators.state("teams")["channels"].values()))["messages"][1:]


def request_approval(incident, environment, ian):
    return questions.request_approval(
        organisation=incident.organisation,
        kind="test",
        title="Roll back",
        url="/r/",
        subject=incident,
        requester=ian,
        content={},
        rule={"all_of": ["founder"]},
        incident=incident,
        environment=environment,
    )


@pytest.mark.django_db(transaction=True)
def test_workflow_posts_approval_request_and_updates_with_mentions(provider_simulators, environment, incident, ian):
    mia = PersonFactory(organisation=incident.organisation, roles=["founder"], name="Mia Castellano")
    request_approval(incident, environment, ian)
    deliver()
    post_update(incident, by=ian, audience="internal", text="Ask @founder, please", channel="#incidents")
    deliver()
    root_card, request_card, update_card = (message["card"] for message in list_messages(provider_simulators))
    assert "Investigating" in json.dumps(root_card)
    assert request_card["msteams"]["entities"][0]["mentioned"] == {"id": mia.email, "name": "Mia Castellano"}
    assert request_card["actions"][0]["url"].endswith("/r/")
    assert update_card["msteams"]["entities"][0]["mentioned"]["id"] == mia.email
    assert set(Notification.objects.filter(person=None).values_list("state", flat=True)) == {"delivered"}


@pytest.mark.parametrize("teams", [{"app_secret": "simulated-app-secret-motion-mavericks"}], indirect=True)
@pytest.mark.django_db(transaction=True)
def test_app_uses_one_thread_and_edits_its_messages(provider_simulators, environment, incident, ian):
    approval_request = request_approval(incident, environment, ian)
    deliver()
    lifecycle.identify(incident, by=ian)
    questions.void_request(approval_request, by=ian, reason="not needed")
    deliver()
    root_message, request_message = list_messages(provider_simulators)
    assert (request_message["thread"], root_message["edited"], request_message["edited"]) == (
        root_message["id"],
        True,
        True,
    )
    assert "Identified" in json.dumps(root_message["card"])
    assert "Cancelled" in json.dumps(request_message["card"])


def test_group_mentions_cannot_be_configured_for_teams(teams):
    ada = PersonFactory(organisation=teams.organisation, roles=["admin"])
    with pytest.raises(InvalidInputError, match="does not support group mentions"):
        set_groups(teams, by=ada, groups={"founder": "S0614TZR7"})
