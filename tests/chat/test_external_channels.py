"""A channel with a stakeholder or public notification rule receives what that rule sends, and no internal text."""

from __future__ import annotations

import json

import pytest
from django.urls import reverse

from apps.approvals.requests.lifecycle import request_approval
from apps.approvals.requests.reminders import remind_approvers
from apps.chat import incident_channels, live_messages
from apps.chat.threads import enqueue_in_thread, set_mention_policy
from apps.communications.approvals.approval_notifications import describe_reminder_channels
from apps.communications.approvals.reachability import find_unreachable_approvers
from apps.communications.incidents.routes import create_route, retire_route
from apps.communications.sample_message import send_channel_test
from apps.incidents import lifecycle
from apps.notifications.audiences import REMEDY, is_internal_channel
from apps.notifications.channel_health import Channel
from apps.notifications.models import ChannelFailure, Notification
from apps.notifications.outbox import enqueue
from apps.providers.connections import run_connection_check
from apps.providers.models import Connection
from apps.status_pages.models import Route
from apps.status_pages.updates.lifecycle import post_update
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import consume_events
from tests.accounts.factories import PersonFactory
from tests.communications.workspace import MIA, deliver, refresh_live_messages
from tests.incidents.factories import IncidentFactory
from tests.providers.factories import ConnectionFactory

SECRET = "canary"
DISCORD_URL = "https://discord.com/api/webhooks/1/token"
TEAMS_URL = "https://a.environment.api.powerplatform.com/workflows/1?sig=a"
TEAMS_APP = {"app_id": "app", "app_secret": "secret"}


@pytest.fixture(autouse=True)
def no_email(settings):
    settings.EMAIL_BACKEND = "django.core.mail.backends.dummy.EmailBackend"


@pytest.fixture
def admin(environment):
    return PersonFactory(organisation=environment.organisation, roles=["admin"])


def add_rule(chat, audience="public"):
    return Route.objects.create(organisation=chat.organisation, name=audience, audience=audience, connection=chat)


def request_rollback(incident, by):
    approval_request = request_approval(
        organisation=incident.organisation,
        kind="test",
        title=f"Roll back {SECRET}",
        url="/r/",
        subject=incident,
        requester=by,
        content={},
        rule={"all_of": ["founder"]},
        incident=incident,
        environment=incident.environment,
    )
    consume_events()
    return approval_request


def read(slack, channel="incidents"):
    return json.dumps(slack.list_messages(channel))


@pytest.mark.usefixtures("linked_account")
@pytest.mark.parametrize("audience", ["public", "stakeholder"])
def test_channel_gets_only_its_updates_and_approvers_get_direct_messages(slack, chat, incident, ian, admin, audience):
    add_rule(chat, audience)
    add_rule(chat, "internal")
    set_mention_policy(chat.organisation, by=admin, channel_severities=["P0"], here_severities=[])
    approval_request = request_rollback(incident, ian)
    deliver()
    assert slack.find_message(SECRET, MIA)
    assert find_unreachable_approvers(approval_request) is None
    assert describe_reminder_channels(approval_request) == [f"{MIA} via Slack"]

    remind_approvers(approval_request, by=ian)
    lifecycle.change_severity(incident, severity="P0", by=ian)
    post_update(incident, by=ian, audience="internal", text=SECRET, channel="#incidents")
    post_update(incident, by=ian, audience="internal", text="For the team", channel="#portal-release")
    deliver()
    assert slack.list_messages() == []
    assert slack.find_message("Reminder", MIA)
    assert slack.find_message("For the team", "portal-release")

    post_update(incident, by=ian, audience=audience, text="Some pages fail.")
    deliver()
    root, reply = slack.list_messages()
    assert (reply["thread_ts"], "Some pages fail." in reply["text"]) == (root["ts"], True)
    assert [word for word in (SECRET, "INC-", "P0", "<!", "<@") if word in read(slack)] == []


def test_reply_to_one_user_is_still_shown_in_the_channel(slack, chat):
    add_rule(chat)
    enqueue(chat, "Voted", deduplication_key="pressed", scopes=(), channel="incidents", recipients=[slack.user(MIA)])
    deliver()
    assert slack.state["ephemeral"][-1]["text"] == "Voted"


@pytest.mark.usefixtures("mia")
def test_queued_messages_are_dropped_when_the_channel_gains_a_rule(slack, chat, incident, ian):
    approval_request = request_rollback(incident, ian)
    add_rule(chat)
    deliver()
    assert slack.list_messages() == []
    assert REMEDY in approval_request.notifications.get().last_error
    assert find_unreachable_approvers(approval_request).all_unreachable
    assert not ChannelFailure.objects.exists()

    post_update(incident, by=ian, audience="public", text="Some pages fail.")
    deliver()
    assert slack.find_message("Some pages fail.")


@pytest.mark.usefixtures("mia")
def test_cards_are_blanked_while_the_channel_has_a_rule(slack, chat, incident, ian, admin):
    approval_request = request_rollback(incident, ian)
    deliver()
    rule = add_rule(chat)
    refresh_live_messages()
    assert [message["text"] for message in slack.list_messages()] == [live_messages.WITHHELD_CARD.text] * 2
    assert SECRET not in read(slack)
    assert REMEDY in find_unreachable_approvers(approval_request).text

    retire_route(rule, by=admin)
    refresh_live_messages()
    assert slack.find_message(SECRET)
    assert find_unreachable_approvers(approval_request) is None


def test_public_card_stays_public_after_its_connection_moves(slack, chat, incident, ian):
    add_rule(chat)
    post_update(incident, by=ian, audience="public", text="Some pages fail.")
    deliver()
    Connection.objects.filter(pk=chat.pk).update(settings={"channel": "portal-release"})
    refresh_live_messages()
    assert incident.reference not in read(slack)


@pytest.mark.usefixtures("mia")
def test_administrator_sees_why_and_deleting_the_rule_sends_the_request(slack, chat, incident, ian, admin, browser_for):
    rule = create_route(chat.organisation, by=admin, name="Customers", audience="public", connection=chat)
    approval_request = request_rollback(incident, ian)
    warning = find_unreachable_approvers(approval_request)
    assert (warning.all_unreachable, REMEDY in warning.text) == (True, True)
    assert REMEDY in browser_for(admin).get(reverse("communications:routes")).text

    retire_route(rule, by=admin)
    deliver()
    assert slack.find_message(SECRET)
    assert REMEDY not in browser_for(admin).get(reverse("communications:routes")).text


def test_incident_channel_gets_internal_text_without_falling_back(slack, chat, environment):
    Connection.objects.filter(pk=chat.pk).update(settings={**chat.settings, "incident_channels": "public"})
    add_rule(chat)
    incident = IncidentFactory(environment=environment)
    consume_events()
    incident.chat_channels.update(next_attempt_at="2020-01-01T00:00Z")
    incident_channels.create_due_channels()
    own_channel = incident.chat_channels.exclude(reference="").get()
    enqueue_in_thread(chat, SECRET, deduplication_key="first", scopes=(), incident=incident)
    deliver()
    assert slack.find_message(SECRET, own_channel.reference)
    assert slack.find_message(incident.reference, own_channel.reference)

    incident.chat_channels.update(reference="CDELETED")
    enqueue_in_thread(chat, SECRET, deduplication_key="second", scopes=(), incident=incident)
    deliver()
    assert Notification.objects.get(deduplication_key="second").state == "given_up"
    assert slack.list_messages() == []


def test_channel_test_clears_a_failure_without_naming_its_sender(slack, chat, incident, admin):
    add_rule(chat)
    failure = ChannelFailure.objects.create(
        organisation=chat.organisation,
        key=Channel(chat).server_key,
        connection=chat,
        affects_server=True,
        may_depend_on_domain=False,
        failed_at=incident.started_at,
    )
    send_channel_test(failure, by=admin)
    deliver()
    assert not ChannelFailure.objects.exists()
    assert admin.name not in read(slack)


@pytest.mark.parametrize(
    ("provider", "external", "other", "is_internal"),
    [
        ("slack", ({"channel": "help"}, {"bot_token": "a"}), ({"channel": "#Help"}, {"bot_token": "a"}), False),
        ("slack", ({"channel": "C123"}, {"bot_token": "a"}), ({"channel": "C123"}, {"bot_token": "b"}), False),
        ("slack", ({"channel": "help"}, {"bot_token": "a"}), ({"channel": "team"}, {"bot_token": "a"}), True),
        ("slack", ({"channel": "help"}, {"bot_token": "a"}), ({"channel": "help"}, {"bot_token": "b"}), True),
        ("teams", ({}, {"webhook_url": TEAMS_URL}), ({"channel": "label"}, {"webhook_url": TEAMS_URL}), False),
        ("teams", ({}, {"webhook_url": TEAMS_URL}), ({}, {"webhook_url": TEAMS_URL.replace("/1", "/2")}), True),
        ("teams", ({"channel": "19:a"}, TEAMS_APP), ({"channel": "19:a"}, {"webhook_url": TEAMS_URL}), False),
        ("teams", ({"channel": "19:a"}, TEAMS_APP), ({"channel": "19:b"}, TEAMS_APP), True),
        ("discord", ({}, {"webhook_url": DISCORD_URL}), ({}, {"webhook_url": f"{DISCORD_URL}?thread_id=2"}), False),
        ("discord", ({}, {"webhook_url": DISCORD_URL}), ({}, {"webhook_url": DISCORD_URL.replace("/1", "/2")}), True),
        ("telegram", ({"chat_id": "-1"}, {"bot_token": "1:a"}), ({"chat_id": "-1"}, {"bot_token": "2:b"}), False),
        ("telegram", ({"chat_id": "-1"}, {"bot_token": "1:a"}), ({"chat_id": "-2"}, {"bot_token": "1:a"}), True),
    ],
)
def test_rule_applies_to_every_connection_to_its_channel(environment, provider, external, other, is_internal):
    external_chat, other_chat = (
        ConnectionFactory(
            organisation=environment.organisation, provider=provider, settings=settings, credentials=credentials
        )
        for settings, credentials in (external, other)
    )
    add_rule(external_chat)
    assert enqueue(other_chat, SECRET, deduplication_key="key", scopes=()) == is_internal
    assert enqueue(external_chat, SECRET, deduplication_key="key", scopes=()) == 0


def test_connection_check_matches_a_channel_name_with_its_id(slack, chat, provider_simulators):
    channel_ids = provider_simulators.account("slack")["objects"]["channels"]
    by_id = ConnectionFactory(
        organisation=chat.organisation,
        simulators=provider_simulators,
        provider="slack",
        settings={"channel": channel_ids["incidents"]},
    )
    add_rule(run_connection_check(by_id, by=SYSTEM))
    assert not is_internal_channel(chat)
    assert is_internal_channel(chat, "#portal-release")


def test_rule_of_another_organisation_has_no_effect(chat, provider_simulators):
    add_rule(ConnectionFactory(simulators=provider_simulators, provider="slack"))
    assert is_internal_channel(chat)
