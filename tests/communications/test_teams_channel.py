"""A team in Microsoft Teams is told there what a team in Slack is: by a workflow, or by an app in one thread."""

from __future__ import annotations

import json

import pytest

from apps.approvals.requests import lifecycle as questions
from apps.communications.chat.role_mentions import name_groups
from apps.communications.models import Notice
from apps.communications.updates.lifecycle import post_update
from apps.incidents import lifecycle
from apps.timeline.exceptions import Unacceptable
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.communications.workspace import deliver
from tests.incidents.factories import IncidentFactory, place
from tests.incidents.stage import ian
from tests.providers.factories import ConnectionFactory

__all__ = ["ian"]


@pytest.fixture
def teams(db, outside, request):
    """The connection of the channel, by a workflow unless a test asks for an app."""
    credentials = {**outside.account("teams")["credentials"], **getattr(request, "param", {})}
    organisation = OrganisationFactory(slug="motion")
    return ConnectionFactory(organisation=organisation, simulators=outside, provider="teams", credentials=credentials)


@pytest.fixture
def environment(teams):
    return place(teams.organisation, connections={"chat": teams})


@pytest.fixture
def incident(environment):
    return IncidentFactory(environment=environment)


def said(simulators):
    """Return the messages of the channel, without the greeting."""
    return next(iter(simulators.state("teams")["channels"].values()))["messages"][1:]


def ask(incident, environment, ian):
    return questions.ask(
        organisation=incident.organisation, kind="test", title="Roll back", url="/r/", subject=incident, requester=ian,
        content={}, rule={"all_of": ["founder"]}, incident=incident, environment=environment,
    )  # fmt: skip


@pytest.mark.django_db(transaction=True)
def test_a_workflow_posts_who_must_vote_and_where_and_what_the_team_is_told(outside, environment, incident, ian):
    mia = PersonFactory(organisation=incident.organisation, roles=["founder"], name="Mia Castellano")
    ask(incident, environment, ian)
    post_update(incident, by=ian, audience="internal", text="Ask @founder, please", channel="#incidents")
    deliver()
    head, call, update = (one["card"] for one in said(outside))
    assert "Investigating" in json.dumps(head)
    assert call["msteams"]["entities"][0]["mentioned"] == {"id": mia.email, "name": "Mia Castellano"}
    assert call["actions"][0]["url"].endswith("/r/")
    assert update["msteams"]["entities"][0]["mentioned"]["id"] == mia.email
    assert set(Notice.objects.filter(person=None).values_list("state", flat=True)) == {"delivered"}


@pytest.mark.parametrize("teams", [{"app_secret": "simulated-app-secret-motion-mavericks"}], indirect=True)
@pytest.mark.django_db(transaction=True)
def test_an_app_keeps_one_thread_whose_messages_stay_true(outside, environment, incident, ian):
    question = ask(incident, environment, ian)
    deliver()
    lifecycle.identify(incident, by=ian)
    questions.void(question, by=ian, reason="not needed")
    deliver()
    head, call = said(outside)
    assert (call["thread"], head["edited"], call["edited"]) == (head["id"], True, True)
    assert "Identified" in json.dumps(head["card"])
    assert "Withdrawn" in json.dumps(call["card"])


def test_no_group_can_be_named_where_only_people_are_called(teams):
    ada = PersonFactory(organisation=teams.organisation, roles=["admin"])
    with pytest.raises(Unacceptable, match="No groups can be called"):
        name_groups(teams, by=ada, groups={"founder": "S0614TZR7"})
