"""Fake Slack Web API: auth, posting, updating and history. Errors are 200 with ok: false, as documented.

Playbook steps post plain text. The portal's own notifications use blocks and do not count as effects.
"""

from __future__ import annotations

import json
import socket
import time
from typing import Any

from tests.acceptance.foreign.server import FakeProvider, FakeResponse, JournalEntry

CHANNEL = {"id": "C0FOREIGN", "name": "incidents", "is_archived": False, "is_private": False, "is_member": True}


class FakeSlack(FakeProvider):
    """One workspace with one channel. `variant` is full, or blind (no permission to read the history)."""

    def __init__(self, bound_socket: socket.socket, *, token: str, prefix: str = "", variant: str = "full") -> None:
        self.token, self.variant, self.messages = token, variant, list[dict[str, Any]]()
        self.notifications: list[str] = []  # the portal's own messages, as JSON
        super().__init__(bound_socket, prefix)

    @property
    def texts(self) -> list[str]:
        """The text of every message in the channel."""
        with self.lock:
            return [str(message["text"]) for message in self.messages]

    def is_write(self, entry: JournalEntry) -> bool:
        """Only plain-text posts count as writes; the portal's own notifications use blocks."""
        return entry.path == "/api/chat.postMessage" and "blocks" not in (entry.body or {})

    def respond(self, entry: JournalEntry) -> FakeResponse:
        method = entry.path.removeprefix("/api/")
        if entry.headers.get("authorization") != f"Bearer {self.token}":
            return _error_response("invalid_auth")
        params = entry.body if isinstance(entry.body, dict) else {}
        params |= {name: values[0] for name, values in entry.query.items()}
        handler = {
            "auth.test": self._auth_test,
            "chat.postMessage": self._post_message,
            "chat.update": self._update_message,
            "conversations.history": self._get_history,
            "conversations.list": self._list_channels,
            "conversations.info": self._get_channel,
        }.get(method)
        return handler(entry, params) if handler else _error_response("unknown_method")

    def _auth_test(self, entry: JournalEntry, _: dict[str, Any]) -> FakeResponse:
        return _ok_response(
            url="https://foreign.slack.com/", team="Foreign", user="rollbacks", team_id="T1", user_id="U1"
        )

    def _get_channel(self, entry: JournalEntry, params: dict[str, Any]) -> FakeResponse:
        return _ok_response(channel=CHANNEL) if _is_known_channel(params) else _error_response("channel_not_found")

    def _list_channels(self, entry: JournalEntry, _: dict[str, Any]) -> FakeResponse:
        return _ok_response(channels=[CHANNEL], response_metadata={"next_cursor": ""})

    def _get_history(self, entry: JournalEntry, params: dict[str, Any]) -> FakeResponse:
        if self.variant == "blind":
            return _error_response("missing_scope", needed="channels:history", provided="chat:write")
        if params.get("channel") != CHANNEL["id"]:
            return _error_response("channel_not_found")
        oldest = float(params.get("oldest") or 0)
        messages = [message for message in reversed(self.messages) if float(message["ts"]) > oldest]
        if str(params.get("include_all_metadata")).lower() not in {"true", "1"}:
            messages = [{key: value for key, value in message.items() if key != "metadata"} for message in messages]
        return _ok_response(messages=messages, has_more=False)

    def _post_message(self, entry: JournalEntry, params: dict[str, Any]) -> FakeResponse:
        if not _is_known_channel(params):
            return _error_response("channel_not_found")
        if not (params.get("text") or params.get("blocks")):
            return _error_response("no_text")
        timestamp = f"{time.time():.6f}"
        message = {"type": "message", "user": "U1", "bot_id": "B1", "ts": timestamp, "text": params.get("text", "")}
        if metadata := params.get("metadata"):
            message["metadata"] = json.loads(metadata) if isinstance(metadata, str) else metadata
        self.messages.append(message)
        if self.is_write(entry):
            entry.effect = f"posted {params.get('text', '')}"
        else:
            self.notifications.append(json.dumps(params, ensure_ascii=False))
        return _ok_response(channel=CHANNEL["id"], ts=timestamp, message=message)

    def _update_message(self, entry: JournalEntry, params: dict[str, Any]) -> FakeResponse:
        for message in self.messages:
            if message["ts"] == params.get("ts") and _is_known_channel(params):
                message["text"] = params.get("text", "")
                return _ok_response(channel=CHANNEL["id"], ts=message["ts"], text=message["text"], message=message)
        return _error_response("message_not_found")


def _is_known_channel(params: dict[str, Any]) -> bool:
    return str(params.get("channel", "")).lstrip("#") in {CHANNEL["id"], CHANNEL["name"]}


def _ok_response(**fields: Any) -> FakeResponse:
    return FakeResponse(200, {"ok": True, **fields})


def _error_response(error: str, **fields: Any) -> FakeResponse:
    return FakeResponse(200, {"ok": False, "error": error, **fields})
