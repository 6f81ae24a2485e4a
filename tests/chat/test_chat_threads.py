"""Incident threads in chat: the root message shows the status, and mentions depend on severity."""

from __future__ import annotations

import json

import pytest
from django.db.models import Q
from django.urls import reverse

from apps.approvals.models import EscalationLevel
from apps.approvals.requests import expiry
from apps.approvals.requests import lifecycle as questions
from apps.approvals.requests.reminders import remind_approvers
from apps.chat import live_messages
from apps.chat.models import LiveMessage
from apps.chat.role_mentions import set_groups
from apps.chat.threads import set_mention_policy
from apps.communications.approvals.approval_notifications import describe_reminder_channels
from apps.communications.incidents.routes import create_route
from apps.core.exceptions import ForbiddenError, InvalidInputError
from apps.deployments.models import EnvironmentConnection
from apps.incidents import lifecycle
from apps.notifications.models import Notification
from apps.status_pages.updates.lifecycle import post_update
from apps.timeline.consumers import consume_events
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.communications.workspace import deliver, list_button_actions, refresh_live_messages
from tests.incidents.factories import IncidentFactory, create_production_environment
from tests.providers.factories import ConnectionFactory

CANARY = "canary <!channel>"


@pytest.mark.django_db(transaction=True)
def test_thread_root_tracks_incident_status(slack, incident, ian, environment):
    questions.request_approval(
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
    deliver()
    root_message, request_message = slack.list_messages()
    # "P1" is the factory's default severity.
    assert "P1: Investigating" in json.dumps(root_message["blocks"])
    assert (request_message["thread_ts"], request_message["broadcast"]) == (root_message["ts"], True)
    assert list_button_actions(request_message) == []
    # Status changes edit the root message instead of posting new ones.
    lifecycle.take_command(incident, by=ian)
    lifecycle.identify(incident, by=ian)
    deliver()
    blocks_json = json.dumps(slack.list_messages()[0]["blocks"])
    assert "P1: Identified" in blocks_json
    assert "Ian Commander" in blocks_json
    assert len(slack.list_messages()) == 2
    request_count = len(slack.simulators.journal("slack"))
    refresh_live_messages()
    assert len(slack.simulators.journal("slack")) == request_count, "unchanged messages must not be edited again"


@pytest.mark.django_db(transaction=True)
def test_current_messages_are_delivered_in_order_after_outage(slack, incident, ian, environment):
    slack.simulators.inject_fault("status", slug="slack", status=503, reads=None, times=1000)
    approval_request = questions.request_approval(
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
    deliver()
    questions.void_request(approval_request, by=ian, reason="not needed")
    post_update(incident, by=ian, audience="internal", text="We know more")
    # Slack recovers.
    slack.simulators.control("faults", method="DELETE")
    Notification.objects.filter(state="waiting").update(next_attempt_at="2020-01-01T00:00Z")
    deliver()
    root_message, *replies = slack.list_messages()
    assert "Investigating" in json.dumps(root_message)
    assert [message["thread_ts"] for message in replies] == [root_message["ts"]] * len(replies)
    assert "Cancelled" in json.dumps(replies[0]["blocks"]), "a withdrawn request must not be posted as pending"
    assert set(Notification.objects.values_list("state", flat=True)) == {"delivered"}


def test_rate_limited_edit_is_retried_later(slack, incident, ian):
    consume_events()
    deliver()
    lifecycle.identify(incident, by=ian)
    LiveMessage.objects.update(next_check_at="2020-01-01T00:00Z")
    slack.simulators.inject_fault("status", slug="slack", status=429, retry_after="120")
    assert live_messages.refresh_due() == 0
    live_message = LiveMessage.objects.get()
    # The next attempt honours Retry-After (120 seconds).
    assert (live_message.next_check_at - live_message.notification.delivered_at).total_seconds() > 100
    refresh_live_messages()
    assert "Identified" in json.dumps(slack.list_messages()[0])


def test_partner_thread_contains_only_public_content(slack, incident, ian, environment, provider_simulators):
    amy = PersonFactory(organisation=environment.organisation, roles=["admin"])
    other_connection = ConnectionFactory(
        organisation=environment.organisation,
        simulators=provider_simulators,
        provider="slack",
        settings={"channel": "portal-release"},
    )
    create_route(environment.organisation, by=amy, name="Partners", audience="public", connection=other_connection)
    lifecycle.take_command(incident, by=ian)
    post_update(incident, by=ian, audience="internal", text=CANARY)
    post_update(incident, by=ian, audience="public", text=f"Some pages fail to load {CANARY.partition(' ')[2]}")
    consume_events()
    deliver()
    root_message, reply = slack.list_messages("portal-release")
    thread_json = json.dumps([root_message, reply])
    assert "We are investigating this issue" in thread_json
    assert not {word for word in ("canary", "Ian Commander", "P1", "INC-", "<!channel>") if word in thread_json}


@pytest.mark.django_db(transaction=True)
def test_channel_mentions_follow_admin_settings(slack, environment, ian, browser_for):
    organisation = environment.organisation
    amy = PersonFactory(organisation=organisation, roles=["admin"])
    IncidentFactory(environment=environment, severity="P0", title="First")
    deliver()
    # Only administrators can set the policy, and only with valid severities.
    with pytest.raises(ForbiddenError):
        set_mention_policy(organisation, by=ian, channel_severities=["P0"], here_severities=[])
    with pytest.raises(InvalidInputError, match="Severity must be P0"):
        set_mention_policy(organisation, by=amy, channel_severities=["P9"], here_severities=[])
    # @channel for P0, @here for P1. Neither the earlier P0 nor a new P2 mentions anyone.
    path = reverse("communications:save_mention_policy")
    assert browser_for(amy).post(path, {"channel_severities": ["P0"], "here_severities": ["P1"]}).status_code == 302
    second = IncidentFactory(environment=environment, severity="P2", title="Second")
    deliver()
    assert not any("<!" in message["text"] for message in slack.list_messages())
    # Raising the severity does.
    lifecycle.change_severity(second, severity="P1", by=ian)
    lifecycle.change_severity(second, severity="P0", by=ian)
    deliver()
    mentions = [
        message["text"].partition("\n")[0]
        for message in slack.list_messages()
        if message.get("thread_ts") and "<!" in message["text"]
    ]
    assert mentions == ["<!here>", "<!channel>"]


def test_reminders_and_escalations_are_also_sent_as_direct_messages(
    slack, incident, ian, mia, linked_account, environment
):
    approval_request = questions.request_approval(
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
        escalation_policy=[{"minutes": 5, "roles": ["founder"]}],
    )
    consume_events()
    deliver()
    assert f"<@{linked_account.account}>" in slack.find_message("Pending approval")["text"]
    # A reminder goes to Mia as a direct message.
    remind_approvers(approval_request, by=ian)
    consume_events()
    deliver()
    assert "Reminder: approval needed by" in slack.find_message("Sent by", "Mia Castellano")["text"]
    # An escalation goes to both Mia and the channel.
    EscalationLevel.objects.update(at="2020-01-01T00:00Z")
    expiry.process_deadlines()
    consume_events()
    deliver()
    assert "Escalated to " in slack.find_message("No decision", "Mia Castellano")["text"]
    assert f"<@{linked_account.account}>" in slack.find_message("No decision")["text"]


def test_internal_update_mentions_named_roles(slack, chat, incident, ian, mia, linked_account):
    amy = PersonFactory(organisation=incident.organisation, roles=["admin"])
    with pytest.raises(InvalidInputError, match="Invalid group ID"):
        set_groups(chat, by=amy, groups={"incident-commander": "everybody"})
    set_groups(chat, by=amy, groups={"incident-commander": "S0614TZR7"})
    text = "Heads up, @founder and @incident-commander, but not me@founder.example"
    post_update(incident, by=ian, audience="internal", text=text, channel="#incidents")
    consume_events()
    deliver()
    mentions = slack.find_message("Heads up, ")["text"].partition("\n")[0]
    # The commander role is mapped to a Slack group. The founder role is not, so Mia's own account is mentioned.
    assert mentions == f"<!subteam^S0614TZR7> <@{linked_account.account}>"


def test_request_without_incident_is_routed_by_environment(chat, environment, ian, provider_simulators):
    other_connection = ConnectionFactory(
        organisation=environment.organisation, simulators=provider_simulators, provider="slack", name="API"
    )
    api = create_production_environment(environment.organisation, slug="api", connections={"chat": other_connection})
    chatless = create_production_environment(environment.organisation, slug="trial")

    def get_deliveries(**scope):
        """Request approval, remind and escalate. Return (connection name, key prefix) for each notification."""
        approval_request = questions.request_approval(
            organisation=environment.organisation,
            kind="test",
            title="Continue",
            url="/r/",
            subject=environment,
            requester=ian,
            content={},
            rule={"all_of": ["founder"]},
            escalation_policy=[{"minutes": 5, "roles": ["founder"]}],
            **scope,
        )
        remind_approvers(approval_request, by=ian)
        destinations.append(describe_reminder_channels(approval_request))
        EscalationLevel.objects.update(at="2020-01-01T00:00Z")
        expiry.process_deadlines()
        consume_events()
        reached = Event.objects.get(kind="question.rung_reached", subject_id=approval_request.pk)
        notifications = Notification.objects.filter(
            Q(approval_request=approval_request) | Q(deduplication_key=f"event:{reached.pk}")
        )
        return [
            (notification.connection.name, notification.deduplication_key.partition(":")[0])
            for notification in notifications.order_by("created_at")
        ]

    destinations: list[list[str]] = []
    prefixes = ["asked", "asked-again", "event"]
    assert get_deliveries(environment=api) == [("API", prefix) for prefix in prefixes]
    assert get_deliveries() == [(name, prefix) for prefix in prefixes for name in ("Slack", "API")], (
        "a request without an environment goes to every chat"
    )
    assert get_deliveries(environment=chatless) == [], "with several chats, an environment without one uses none"
    assert destinations == [["API #incidents"], ["Slack #incidents", "API #incidents"], []]
    EnvironmentConnection.objects.filter(connection=other_connection).delete()
    assert get_deliveries(environment=chatless) == [("Slack", prefix) for prefix in prefixes], (
        "the organisation's only chat is the fallback"
    )
