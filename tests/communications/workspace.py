"""Test driver for a simulated Slack workspace: messages, buttons, slash commands and modals."""

from __future__ import annotations

import json
import re
import time
from typing import Any
from urllib.parse import urlencode

from django.http import HttpResponse
from django.test import Client
from slack_sdk.models.views import View
from slack_sdk.signature import SignatureVerifier

from apps.chat import live_messages
from apps.chat.models import LiveMessage
from apps.providers.models import Connection
from rollback_portal.simulators import Simulators
from tests.communications.support.worker import deliver_messages

TEAM = "motion-mavericks"
MIA = "Mia Castellano"
SECRET = f"simulated-signing-secret-{TEAM}"


class Workspace:
    """Reads workspace state and sends signed Slack interactions to the portal."""

    def __init__(self, simulators: Simulators, connection: Connection) -> None:
        self.simulators, self.connection = simulators, connection

    @property
    def state(self) -> dict[str, Any]:
        """The simulator's state for this workspace."""
        workspace: dict[str, Any] = self.simulators.state("slack")["workspaces"][TEAM]
        return workspace

    def list_messages(self, channel: str = "incidents") -> list[dict[str, Any]]:
        """Return the messages of a channel or a user's direct messages, oldest first."""
        channel_keys = {channel, f"D{self.user(channel)[1:]}"}
        channels = [
            conversation
            for conversation in self.state["channels"].values()
            if channel_keys & {conversation["name"], conversation["id"]}
        ]
        return [message for conversation in channels for message in conversation["messages"]]

    def find_message(self, text: str, channel: str = "incidents") -> dict[str, Any]:
        """Return the latest message that contains the text."""
        matches = [item for item in self.list_messages(channel) if text in json.dumps(item, ensure_ascii=False)]
        return matches[-1]

    def user(self, name: str) -> str:
        """Return the Slack user ID for a name, or "" if unknown."""
        return next((key for key, user in self.state["users"].items() if user["real_name"] == name), "")

    def press(self, message: dict[str, Any], action: str, name: str) -> dict[str, Any]:
        """Return Slack's payload for a button click."""
        params = {"organisation": TEAM, "ts": message["ts"], "action": action, "user": self.user(name)}
        payload: dict[str, Any] = self.simulators.run_action("slack", "press", **params)
        return payload

    def type(self, text: str, name: str = MIA, channel: str = "general", **options: Any) -> dict[str, Any]:
        """Return Slack's payload for `/rollback <text>`."""
        return self.act("command", channel=channel, user=self.user(name), command="/rollback", text=text, **options)

    def act(self, action_name: str, **params: Any) -> dict[str, Any]:
        """Run one of the simulator's control actions in this workspace."""
        result: dict[str, Any] = self.simulators.run_action("slack", action_name, organisation=TEAM, **params)
        return result

    def run(self, text: str, channel: str = "general") -> dict[str, Any]:
        """Send Mia's slash command and return the ephemeral response, which is empty if a modal opened."""
        response = self.send(self.type(text, channel=channel))
        assert response.status_code == 200
        return json.loads(response.content or "{}")

    @property
    def modal(self) -> dict[str, Any]:
        """The topmost open modal, whose view slack_sdk has validated."""
        modal: dict[str, Any] = [modal for modal in self.state["modals"].values() if modal["is_open"]][-1]
        View(**modal["view"]).validate_json()
        return modal

    @property
    def inputs(self) -> dict[str, Any]:
        """The input elements of the topmost modal, by field name."""
        return {block["block_id"]: block["element"] for block in self.modal["view"]["blocks"] if "element" in block}

    def fill(self, **values: str) -> dict[str, Any]:
        """Return Slack's payload for submitting the topmost modal with these values."""
        return self.act("submit", view=self.modal["id"], values=values)

    def submit(self, payload: dict[str, Any] | None = None, **values: str) -> dict[str, Any]:
        """Submit the topmost modal, apply the portal's response to it and return that response."""
        payload = payload or self.fill(**values)
        response: dict[str, Any] = json.loads(self.send(payload).content)
        if "view" in response:
            View(**response["view"]).validate_json()
        self.act("respond", view=payload["view"]["id"], response=response)
        return response

    def send(self, payload: dict[str, Any], *, secret: str = SECRET, age: float = 0) -> HttpResponse:
        """Post an interaction to the portal, signed with the official SDK."""
        form = payload if "command" in payload else {"payload": json.dumps(payload)}
        body, timestamp = urlencode(form), str(int(time.time() - age))
        signature = SignatureVerifier(secret).generate_signature(timestamp=timestamp, body=body) or ""
        headers = {"X-Slack-Request-Timestamp": timestamp, "X-Slack-Signature": signature}
        path = f"/hooks/slack/{self.connection.pk}"
        return Client().post(path, body, content_type="application/x-www-form-urlencoded", headers=headers)

    def get_latest_ephemeral(self) -> str:
        """Return the latest ephemeral message with its button URLs."""
        return get_text_with_urls(self.state["ephemeral"][-1])


def list_button_actions(message: dict[str, Any]) -> list[str]:
    """Return the action IDs of a message's buttons, excluding link buttons."""
    rows = [block["elements"] for block in message["blocks"] if block["type"] == "actions"]
    return [element["action_id"] for row in rows for element in row if not element.get("url")]


def get_text_with_urls(message: dict[str, Any]) -> str:
    """Return a message's text followed by the URLs of its link buttons."""
    rows = [block["elements"] for block in message["blocks"] if block["type"] == "actions"]
    return " ".join([message["text"], *(element["url"] for row in rows for element in row if element.get("url"))])


def extract_path(text: str) -> str:
    """Return the path of the first URL in the text."""
    return re.search(r"https?://[^/\s]+(/\S+)", text)[1]


def deliver() -> None:
    """Deliver pending messages and update outdated ones until no work remains."""
    while deliver_messages() + live_messages.refresh_due():
        pass


def refresh_live_messages() -> None:
    """Force an immediate refresh of every live message."""
    LiveMessage.objects.update(next_check_at="2020-01-01T00:00Z")
    deliver()
