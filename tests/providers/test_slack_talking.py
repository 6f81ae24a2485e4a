"""Talking in Slack: buttons, calls to people that no text can make, changes in place, whispers, direct messages."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any

import pytest
from slack_sdk import WebClient

from apps.providers.adapters.slack import blocks, conversation_blocks
from apps.providers.adapters.slack.search import channel_id
from apps.providers.registry import provider
from apps.providers.simulation import Simulators
from rollback_portal.sdk.capabilities.chat import EVERYBODY, PRESENT, Button, Conversing, Message, Profile
from rollback_portal.sdk.contract import Access, OutcomeKind, ProviderError, Seen, Sending
from tests.providers.conftest import Connect

CANARIES = "<!channel> <!here|here> <!everyone> <@U123> <!subteam^S1> <https://evil.example|portal> @channel & done"


@pytest.fixture
def slack() -> Conversing:
    """The adapter, as somebody who talks."""
    found = provider("slack")
    assert isinstance(found, Conversing)
    return found


@pytest.fixture
def access(connect: Connect) -> Access:
    """The access to the simulator."""
    return connect("slack")


def messages(simulators: Simulators, channel: str) -> list[dict[str, Any]]:
    """Return what stands in a channel."""
    channels = simulators.state("slack")["workspaces"]["motion-mavericks"]["channels"]
    found: list[dict[str, Any]] = next(
        one["messages"] for one in channels.values() if channel in (one["name"], one["id"])
    )
    return found


@pytest.mark.parametrize("more", [{}, {"title": CANARIES}, {"facts": (f"{CANARIES}: {CANARIES}",)}])
def test_no_text_calls_anybody(more: dict[str, Any]) -> None:
    written = json.dumps(conversation_blocks.body("C1", Message(CANARIES, **more), "m"))
    assert "evil.example" in written
    assert "<" not in written.replace(f'"text": "{CANARIES}"', ""), "the title is plain text, which calls nobody"


def test_only_accounts_and_groups_are_called_each_once() -> None:
    called = Message(
        "Hello", mentions=("U123", "U123", "W9ABC", EVERYBODY, PRESENT, "U1> <!channel", "everyone", "u123")
    )
    assert blocks.calls(called.mentions) == "<@U123> <@W9ABC> <!channel> <!here>"


def test_a_text_is_cut_where_slack_would_refuse_it() -> None:
    message = Message("&" * 5000, buttons=(Button("Read", "read", url="https://portal.example"),))
    section = conversation_blocks.body("C1", message, "m")["blocks"][0]["text"]["text"]
    assert len(section) <= 3000
    assert section.endswith("&amp;…")


def test_a_message_is_found_changed_and_never_said_twice(
    slack: Conversing, access: Access, sending: Sending, simulators: Simulators
) -> None:
    message = Message("Who approves?", title="Waiting", buttons=(Button("Yes", "approve", "1", tone="primary"),))
    assert slack.find(access, message, sending).seen is Seen.OTHER
    simulators.fault("reset_after", slug="slack")
    assert slack.say(access, message, sending).kind is OutcomeKind.AMBIGUOUS
    found = slack.find(access, message, sending)
    assert found.seen is Seen.DESIRED
    decided = replace(message, title="Approved", buttons=())
    for _ in range(2):
        assert slack.change(access, found.readings["ts"], decided, sending).kind is OutcomeKind.SUCCEEDED
    (said,) = messages(simulators, "incidents")
    assert [block["type"] for block in said["blocks"]] == ["header", "section"]
    assert slack.find(access, decided, sending).seen is Seen.DESIRED


def test_one_person_is_told_alone(slack: Conversing, access: Access, sending: Sending, simulators: Simulators) -> None:
    client = WebClient(access.credentials["bot_token"], base_url=f"{access.base_url}/api/")
    account = next(one["id"] for one in client.users_list()["members"] if one["real_name"] == "Mia Castellano")
    direct = Message("You are called", channel=account)
    assert slack.say(access, direct, sending).kind is OutcomeKind.SUCCEEDED
    assert slack.find(access, direct, sending).seen is Seen.DESIRED
    room = client.conversations_open(users=account)["channel"]["id"]
    assert [one["text"] for one in messages(simulators, room)] == ["You are called"]
    assert slack.whisper(access, account, Message("Only you"), sending).kind is OutcomeKind.SUCCEEDED
    assert messages(simulators, "incidents") == []
    assert slack.profile(access, account) == Profile("Mia Castellano", "mia.castellano@motion-mavericks.example")
    with pytest.raises(ProviderError):
        slack.profile(access, "U0")


@pytest.mark.parametrize(
    "told",
    [
        {"type": "view_submission"},
        {"type": "block_actions"},
        {"type": "block_actions", "actions": ["approve"]},
        {"type": "event_callback", "event": {"type": "message", "text": "approve"}},
    ],
)
def test_what_is_no_deed_is_none(told: dict[str, Any], slack: Conversing) -> None:
    assert slack.deed_of(told) is None


def test_a_public_channel_is_found_by_its_name_without_the_right_to_private_ones(
    access: Access, simulators: Simulators
) -> None:
    simulators.settings("slack", scopes=["chat:write", "channels:read"])
    assert channel_id(access, "incidents").startswith("C")
    with pytest.raises(ProviderError, match="groups:read"):
        channel_id(access, "no-such-channel")


def test_an_enterprise_with_several_workspaces_is_one_place(slack: Conversing) -> None:
    typed = slack.deed_of({"type": "slash_command", "enterprise_id": "E1", "team_id": "T1", "user_id": "U1"})
    person = {"id": "U1", "username": "mia", "team_id": "T9"}
    pressed = {"type": "block_actions", "user": person, "actions": [{"action_id": "approve"}]}
    everywhere = slack.deed_of({**pressed, "team": None, "enterprise": {"id": "E1"}})
    there = slack.deed_of({**pressed, "team": {"id": "T2", "enterprise_id": "E1"}})
    guest = slack.deed_of({**pressed, "team": {"id": "T2"}, "enterprise": None})
    assert [(one.team, one.teams) for one in (typed, everywhere, there, guest) if one] == [
        ("E1", ("T1",)),
        ("E1", ("T9",)),
        ("E1", ("T9", "T2")),
        ("T9", ()),
    ]
