"""A channel per incident, with the incident's thread as the fallback."""

from __future__ import annotations

import pytest
from slack_sdk import WebClient

from apps.chat import incident_channels
from apps.chat.models import IncidentChannel
from apps.incidents.lifecycle import change_severity
from apps.notifications.outbox import enqueue
from apps.providers.models import Connection
from apps.timeline.models import Event
from tests.communications.workspace import MIA, TEAM, deliver
from tests.incidents.factories import IncidentFactory
from tests.periodic_tasks import TIMEOUT_SECONDS, woken_workers
from tests.support.waiting import wait_until

NAME = "inc-1-share-links-fail"


@pytest.fixture
def incident(environment, chat):
    Connection.objects.filter(pk=chat.pk).update(settings={**chat.settings, "incident_channels": "public"})
    return IncidentFactory(environment=environment, title="Share links: fail!")


def run_workers():
    """Run the workers, skipping their backoff, until nothing is due."""
    deliver()
    while IncidentChannel.objects.exclude(next_attempt_at=None).update(next_attempt_at="2020-01-01T00:00Z"):
        incident_channels.create_due_channels()
    deliver()


def post(chat, incident, text, **fields):
    enqueue(chat, text, deduplication_key=text, scopes=(), incident=incident, **fields)
    deliver()


def list_incident_channels(slack):
    return [channel for channel in slack.state["channels"].values() if channel["name"].startswith("inc-")]


def test_incident_links_to_its_thread_by_default(slack, environment, ian, browser_for):
    incident = IncidentFactory(environment=environment)
    assert incident_channels.get_chat_link(incident) is None
    slack.simulators.inject_fault("reset_after", slug="slack", path="chat.postMessage")
    deliver()
    incident.notifications.update(next_attempt_at="2020-01-01T00:00Z")
    run_workers()
    (root,) = slack.list_messages()
    assert incident_channels.get_chat_link(incident).url.endswith(root["ts"])
    assert root["ts"] in browser_for(ian).get(incident.get_absolute_url(), {"details": "all"}).content.decode()
    assert list_incident_channels(slack) == []


def test_messages_go_to_the_channel_unless_readers_would_miss_them(slack, chat, incident):
    run_workers()
    (channel,) = list_incident_channels(slack)
    (root,) = slack.list_messages()
    url = incident_channels.get_chat_link(incident).url
    assert (channel["name"], channel["id"] in url) == (NAME, True)
    assert slack.find_message(url) == root

    post(chat, incident, "For Mia", mentions=[slack.user(MIA)])
    post(chat, incident, "For Mia again", mentions=[slack.user(MIA)])
    assert "thread_ts" not in slack.find_message("For Mia again", NAME)
    assert slack.user(MIA) in list_incident_channels(slack)[0]["members"]
    post(chat, incident, "For a group", mentions=["S0123"])
    assert slack.find_message("For a group")["thread_ts"] == root["ts"]
    slack.act("archive", channel=NAME)
    post(chat, incident, "After archiving")
    assert slack.find_message("After archiving")["thread_ts"] == root["ts"]


def test_command_in_the_channel_refers_to_its_incident(slack, incident, environment, linked_account):
    other_incident = IncidentFactory(environment=environment, title="Invoices fail")
    run_workers()
    text = slack.run("status", channel=NAME)["text"]
    assert incident.title in text
    assert other_incident.title not in text


@pytest.mark.parametrize("fault", ["reset_after", "status"])
def test_lost_response_creates_one_channel(fault, slack, incident):
    slack.simulators.inject_fault(fault, slug="slack", path="conversations.create")
    run_workers()
    (channel,) = list_incident_channels(slack)
    assert (channel["name"], channel["id"]) == (NAME, IncidentChannel.objects.get().reference)


@pytest.mark.parametrize("is_response_lost", [False, True])
def test_taken_name_gets_a_suffix(is_response_lost, slack, incident):
    client = WebClient(f"xoxb-simulated-{TEAM}", base_url=f"{slack.simulators.get_url('slack')}/api/")
    channel_id = client.conversations_create(name=NAME)["channel"]["id"]
    if is_response_lost:
        client.conversations_archive(channel=channel_id)
        slack.simulators.inject_fault("reset_before", slug="slack", path="conversations.create")
    run_workers()
    assert [channel["name"] for channel in list_incident_channels(slack)] == [NAME, f"{NAME}-2"]
    assert NAME in Event.objects.get(kind="chat_channel.created").details["note"]
    assert slack.list_messages(NAME) == []


def test_thread_is_used_if_the_workspace_forbids_channels(slack, chat, incident):
    slack.simulators.update_settings("slack", restrict_channel_creation=True)
    run_workers()
    post(chat, incident, "Rolling back")
    root, reply = slack.list_messages()
    assert reply["thread_ts"] == root["ts"]
    assert incident_channels.get_chat_link(incident).url.endswith(root["ts"])
    assert "restricted_action" in Event.objects.get(kind="chat_channel.failed", incident=incident).details["reason"]


def test_thread_channel_and_card_edits_need_no_poll(transactional_db, slack, chat, environment, ian):
    Connection.objects.filter(pk=chat.pk).update(settings={**chat.settings, "incident_channels": "public"})
    with woken_workers():
        incident = IncidentFactory(environment=environment, severity="P2")
        cards = incident.notifications.filter(state="delivered", live_message__isnull=False)
        wait_until(lambda: cards.count() == 2, TIMEOUT_SECONDS)  # in the thread and in the channel
        change_severity(incident, severity="P0", by=ian)
        wait_until(lambda: "P0" in slack.list_messages()[0]["text"], TIMEOUT_SECONDS)
    assert len(list_incident_channels(slack)) == 1
