"""An incident has one thread in a chat, whose head says how it stands; who is called there depends on how bad it is."""

from __future__ import annotations

import json

import pytest
from django.db.models import Q
from django.urls import reverse

from apps.approvals.models import Rung
from apps.approvals.requests import expiry
from apps.approvals.requests import lifecycle as questions
from apps.approvals.requests.reminders import remind, ways_to
from apps.communications.chat import live_messages
from apps.communications.chat.role_mentions import name_groups
from apps.communications.models import LivingNotice, Notice
from apps.communications.notifications import dispatcher
from apps.communications.notifications.routes import make_route
from apps.communications.outbox.outbox import change_loudness
from apps.communications.updates.lifecycle import post_update
from apps.deployments.models import EnvironmentConnection
from apps.incidents import lifecycle
from apps.timeline.exceptions import Forbidden, Unacceptable
from tests.accounts.factories import PersonFactory
from tests.communications.workspace import buttons, deliver, look_again
from tests.incidents.factories import IncidentFactory, place
from tests.providers.factories import ConnectionFactory

CANARY = "canary <!channel>"


@pytest.mark.django_db(transaction=True)
def test_the_head_of_the_thread_always_says_how_it_stands(slack, incident, ian, environment):
    questions.ask(
        organisation=incident.organisation, kind="test", title="Roll back", url="/r/", subject=incident, requester=ian,
        content={}, rule={"all_of": ["founder"]}, incident=incident, environment=environment,
    )  # fmt: skip
    deliver()
    head, call = slack.said()
    assert "P1: Investigating" in json.dumps(head["blocks"])
    assert (call["thread_ts"], call["broadcast"]) == (head["ts"], True)
    assert buttons(call) == []
    lifecycle.take_command(incident, by=ian)
    lifecycle.identify(incident, by=ian)
    deliver()
    said = json.dumps(slack.said()[0]["blocks"])
    assert "P1: Identified" in said
    assert "Ian Commander" in said
    assert len(slack.said()) == 2
    edits = len(slack.simulators.journal("slack"))
    look_again()
    assert len(slack.simulators.journal("slack")) == edits, "what is true is not said again"


@pytest.mark.django_db(transaction=True)
def test_after_minutes_without_slack_it_says_the_newest_once_and_in_order(slack, incident, ian, environment):
    slack.simulators.fault("status", slug="slack", status=503, reads=None, times=1000)
    question = questions.ask(
        organisation=incident.organisation, kind="test", title="Roll back", url="/r/", subject=incident, requester=ian,
        content={}, rule={"all_of": ["founder"]}, incident=incident, environment=environment,
    )  # fmt: skip
    deliver()
    questions.void(question, by=ian, reason="not needed")
    post_update(incident, by=ian, audience="internal", text="We know more")
    slack.simulators.control("faults", method="DELETE")
    Notice.objects.filter(state="waiting").update(next_attempt_at="2020-01-01T00:00Z")
    deliver()
    head, *rest = slack.said()
    assert "Investigating" in json.dumps(head)
    assert [one["thread_ts"] for one in rest] == [head["ts"]] * len(rest)
    assert "Withdrawn" in json.dumps(rest[0]["blocks"]), "nobody is asked for what is over"
    assert set(Notice.objects.values_list("state", flat=True)) == {"delivered"}


def test_a_change_that_slack_refuses_for_now_is_made_later_and_one_for_good_is_left(slack, incident, ian):
    dispatcher.sweep()
    deliver()
    lifecycle.identify(incident, by=ian)
    LivingNotice.objects.update(look_at="2020-01-01T00:00Z")
    slack.simulators.fault("status", slug="slack", status=429, retry_after="120")
    assert live_messages.keep_true() == 0
    one = LivingNotice.objects.get()
    assert (one.look_at - one.notice.delivered_at).total_seconds() > 100
    look_again()
    assert "Identified" in json.dumps(slack.said()[0])


def test_partners_read_in_their_thread_only_what_everybody_may(slack, incident, ian, environment, outside):
    amy = PersonFactory(organisation=environment.organisation, roles=["admin"])
    theirs = ConnectionFactory(organisation=environment.organisation, simulators=outside, provider="slack",
                               settings={"channel": "portal-release"})  # fmt: skip
    make_route(environment.organisation, by=amy, name="Partners", audience="public", connection=theirs)
    lifecycle.take_command(incident, by=ian)
    post_update(incident, by=ian, audience="internal", text=CANARY)
    post_update(incident, by=ian, audience="public", text=f"We look into it {CANARY.partition(' ')[2]}")
    dispatcher.sweep()
    deliver()
    head, first = slack.said("portal-release")
    told = json.dumps([head, first])
    assert "We are looking into it" in told
    assert not {word for word in ("canary", "Ian Commander", "P1", "INC-", "<!channel>") if word in told}


@pytest.mark.django_db(transaction=True)
def test_whole_channels_are_called_only_where_an_administrator_said_so(slack, environment, ian, page):
    organisation = environment.organisation
    amy = PersonFactory(organisation=organisation, roles=["admin"])
    IncidentFactory(environment=environment, severity="P0", title="First")
    deliver()
    with pytest.raises(Forbidden):
        change_loudness(organisation, by=ian, everybody=["P0"], present=[])
    with pytest.raises(Unacceptable, match="The severity is one of P0"):
        change_loudness(organisation, by=amy, everybody=["P9"], present=[])
    path = reverse("communications:create_loudness")
    assert page(amy).post(path, {"everybody": ["P0"], "present": ["P1"]}).status_code == 302
    second = IncidentFactory(environment=environment, severity="P2", title="Second")
    deliver()
    assert not any("<!" in one["text"] for one in slack.said())
    lifecycle.change_severity(second, severity="P1", by=ian)
    lifecycle.change_severity(second, severity="P0", by=ian)
    deliver()
    calls = [one["text"].partition("\n")[0] for one in slack.said() if one.get("thread_ts") and "<!" in one["text"]]
    assert calls == ["<!here>", "<!channel>"]


def test_reminders_and_the_ladder_reach_people_alone_as_well(slack, incident, ian, mia, linked, environment):
    question = questions.ask(
        organisation=incident.organisation, kind="test", title="Roll back", url="/r/", subject=incident, requester=ian,
        content={}, rule={"all_of": ["founder"]}, incident=incident, environment=environment,
        ladder=[{"minutes": 5, "roles": ["founder"]}],
    )  # fmt: skip
    dispatcher.sweep()
    deliver()
    assert f"<@{linked.account}>" in slack.saying("Waiting for approval")["text"]
    remind(question, by=ian)
    dispatcher.sweep()
    deliver()
    assert "Reminder, vote by" in slack.saying("Reminder from", "Mia Castellano")["text"]
    Rung.objects.update(at="2020-01-01T00:00Z")
    expiry.close_overdue()
    event = dispatcher.Event.objects.get(kind="question.rung_reached")
    dispatcher.listen(None, event_id=event.pk, kind=event.kind)
    deliver()
    assert "Call " in slack.saying("No decision", "Mia Castellano")["text"]
    assert f"<@{linked.account}>" in slack.saying("No decision")["text"]


def test_an_update_to_the_team_calls_the_roles_that_it_names(slack, chat, incident, ian, mia, linked):
    amy = PersonFactory(organisation=incident.organisation, roles=["admin"])
    with pytest.raises(Unacceptable, match="not the id of a group"):
        name_groups(chat, by=amy, groups={"incident-commander": "everybody"})
    name_groups(chat, by=amy, groups={"incident-commander": "S0614TZR7"})
    words = "Look, @founder and @incident-commander, but not me@founder.example"
    post_update(incident, by=ian, audience="internal", text=words, channel="#incidents")
    dispatcher.sweep()
    deliver()
    called = slack.saying("Look, ")["text"].partition("\n")[0]
    assert called == f"<!subteam^S0614TZR7> <@{linked.account}>"


def test_what_is_asked_without_an_incident_is_told_where_it_belongs(chat, environment, ian, outside):
    theirs = ConnectionFactory(organisation=environment.organisation, simulators=outside, provider="slack", name="API")
    api = place(environment.organisation, slug="api", connections={"chat": theirs})
    trial = place(environment.organisation, slug="trial")

    def told(**where):
        question = questions.ask(
            organisation=environment.organisation, kind="test", title="Go on", url="/r/", subject=environment,
            requester=ian, content={}, rule={"all_of": ["founder"]}, ladder=[{"minutes": 5, "roles": ["founder"]}],
            **where,
        )  # fmt: skip
        remind(question, by=ian)
        ways.append(ways_to(question))
        Rung.objects.update(at="2020-01-01T00:00Z")
        expiry.close_overdue()
        dispatcher.sweep()
        reached = dispatcher.Event.objects.get(kind="question.rung_reached", subject_id=question.pk)
        dispatcher.listen(None, event_id=reached.pk, kind=reached.kind)
        asked = Notice.objects.filter(Q(question=question) | Q(reason=f"event:{reached.pk}"))
        return [(notice.connection.name, notice.reason.partition(":")[0]) for notice in asked.order_by("created_at")]

    ways: list[list[str]] = []
    said = ["asked", "asked-again", "event"]
    assert told(environment=api) == [("API", one) for one in said]
    assert told() == [(name, one) for one in said for name in ("Slack", "API")], "it is about all of them"
    assert told(environment=trial) == [], "nobody talks about it anywhere"
    assert ways == [["API #incidents"], ["Slack #incidents", "API #incidents"], []]
    EnvironmentConnection.objects.filter(connection=theirs).delete()
    assert told(environment=trial) == [("Slack", one) for one in said], "there is only one place to talk"
