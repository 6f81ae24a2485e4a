"""Talk with people in Slack: messages with buttons and mentions, changed in place, and whispers to one person."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

from apps.providers.adapters.slack import conversation_blocks, outcomes, webhooks
from apps.providers.adapters.slack.client import API, ask
from apps.providers.adapters.slack.search import channel_id, search
from rollback_portal.sdk.capabilities.chat import Deed, Message, Profile
from rollback_portal.sdk.contract import Access, Observation, Outcome, Sending
from rollback_portal.sdk.outcomes import dig, ended, quoted, seen


class Talking:
    """The part of the adapter that keeps the promise of `Conversing`."""

    def say(self, access: Access, message: Message, sending: Sending) -> Outcome:
        """Post a message with the marker of `sending`."""
        channel = _channel(access, message)
        content = conversation_blocks.posted(channel, message, sending.marker)
        return self._change(access, sending, "chat.postMessage", content, channel, "post")

    def find(self, access: Access, message: Message, sending: Sending) -> Observation:
        """Say whether the message with this marker is there."""

        def look() -> Observation:
            text = str(conversation_blocks.body("", message, "")["text"])
            return search(access, _channel(access, message), sending.marker, text, message.thread).seen()

        return seen(self, "a message", look)

    def change(self, access: Access, name: str, message: Message, sending: Sending) -> Outcome:
        """Make a message say this instead; it keeps its marker."""

        def act() -> Outcome:
            where = channel_id(access, _channel(access, message))  # changing takes no name of a channel, only its id
            content = {**conversation_blocks.body(where, message, sending.marker), "ts": name}
            return self._change(access, sending, "chat.update", content, where, "update")

        return ended(self, "an update", act)

    def whisper(self, access: Access, user: str, message: Message, sending: Sending) -> Outcome:
        """Show a message to one person only."""
        channel = _channel(access, message)
        content = {**conversation_blocks.body(channel, message, sending.marker), "user": user}
        del content["metadata"]
        return self._change(access, sending, "chat.postEphemeral", content, channel, "show")

    def profile(self, access: Access, user: str) -> Profile:
        """Return whose account this is; needs the scope users:read, and users:read.email for the address."""
        found = dig(ask(access, "users.info", {"user": user}), "user")
        return Profile(quoted(dig(found, "real_name")), quoted(dig(found, "profile", "email")))

    def deed_of(self, told: Mapping[str, Any]) -> Deed | None:
        """Return which button somebody pressed, or which command they typed."""
        return webhooks.deed_of(told)

    def answer_to(self, message: Message) -> str:
        """Return the body that answers a slash command, for who typed it."""
        written = conversation_blocks.body("", message, "")
        return json.dumps({"response_type": "ephemeral", "text": written["text"], "blocks": written["blocks"]})

    def signs_by(self, access: Access) -> str:
        """Return the signing secret, or the app-level token where all comes over a line."""
        return str(access.credentials.get("signing_secret") or access.credentials.get("app_token") or "")

    def _change(
        self, access: Access, sending: Sending, method: str, content: Mapping[str, Any], channel: str, verb: str
    ) -> Outcome:
        def act() -> Outcome:
            answer = API.change(access, sending, "POST", f"/api/{method}", body=content)
            return outcomes.outcome(answer, API.said(access, answer), channel, verb)

        return ended(self, method, act)


def _channel(access: Access, message: Message) -> str:
    return message.channel or str(access.settings.get("channel") or "")
