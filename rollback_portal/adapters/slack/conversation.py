"""Interactive Slack messages: posts with buttons and mentions, in-place updates and ephemeral messages."""

from __future__ import annotations

import json
from collections.abc import Mapping

from rollback_portal.adapters.slack import conversation_blocks, interactions, outcomes
from rollback_portal.adapters.slack.client import API, call_read_method
from rollback_portal.adapters.slack.search import find_by_marker, identify_channel, resolve_channel_id
from rollback_portal.sdk.capabilities.chat import ChatInteraction, Message, Profile
from rollback_portal.sdk.contract import AttemptContext, ConnectionConfig, Observation, Outcome
from rollback_portal.sdk.outcomes import capture_observation, capture_outcome, dig, sanitise_text


class SlackChatMixin:
    """The adapter's implementation of the interactive chat protocol."""

    def identify_channel(self, access: ConnectionConfig, channel: str) -> str:
        return identify_channel(access, channel or str(access.settings.get("channel") or ""))

    def post_message(self, access: ConnectionConfig, message: Message, attempt: AttemptContext) -> Outcome:
        """Post a message that carries the attempt's marker."""
        channel = _get_channel(access, message)
        content = conversation_blocks.build_post_payload(channel, message, attempt.marker)
        return self._call_write_method(access, attempt, "chat.postMessage", content, channel, "post")

    def find_message(self, access: ConnectionConfig, message: Message, attempt: AttemptContext) -> Observation:
        """Report whether the message was posted, by searching the channel for the unique ID that it was sent with."""

        def observe_message() -> Observation:
            # Render the text as it was posted, to recognise the message even without that ID (the marker).
            payload = conversation_blocks.build_payload(channel="", message=message, marker="")
            channel = _get_channel(access, message)
            result = find_by_marker(access, channel, attempt, str(payload["text"]), message.thread)
            return result.as_observation()

        return capture_observation(self, "a message", observe_message)

    def update_message(self, access: ConnectionConfig, name: str, message: Message, attempt: AttemptContext) -> Outcome:
        """Replace the content of the message whose Slack timestamp ID is `name`."""

        def send_update() -> Outcome:
            # chat.update needs a channel ID, not a name.
            resolved_channel_id = resolve_channel_id(access, _get_channel(access, message))
            content = conversation_blocks.build_update_payload(resolved_channel_id, message, attempt.marker, name)
            return self._call_write_method(access, attempt, "chat.update", content, resolved_channel_id, verb="update")

        return capture_outcome(self, "an update", send_update)

    def post_ephemeral(self, access: ConnectionConfig, user: str, message: Message, attempt: AttemptContext) -> Outcome:
        """Post an ephemeral message that only one user sees."""
        channel = _get_channel(access, message)
        content = {**conversation_blocks.build_payload(channel, message, attempt.marker), "user": user}
        del content["metadata"]
        return self._call_write_method(access, attempt, "chat.postEphemeral", content, channel, "post")

    def get_profile(self, access: ConnectionConfig, user: str) -> Profile:
        """Fetch a user's profile. Requires the users:read scope, and users:read.email for the email."""
        user_payload = dig(call_read_method(access, "users.info", {"user": user}), "user")
        return Profile(
            sanitise_text(dig(user_payload, "real_name")), sanitise_text(dig(user_payload, "profile", "email"))
        )

    def parse_interaction(self, payload: Mapping[str, object]) -> ChatInteraction | None:
        return interactions.parse_interaction(payload)

    def render_command_response(self, message: Message) -> str:
        """Return the JSON body of an ephemeral response to a slash command."""
        content = conversation_blocks.build_payload(channel="", message=message, marker="")
        return json.dumps({"response_type": "ephemeral", "text": content["text"], "blocks": content["blocks"]})

    def get_signing_secret(self, access: ConnectionConfig) -> str:
        """Return the signing secret or, in Socket Mode, the app-level token."""
        return str(access.credentials.get("signing_secret") or access.credentials.get("app_token") or "")

    def _call_write_method(
        self,
        access: ConnectionConfig,
        attempt: AttemptContext,
        method: str,
        content: Mapping[str, object],
        channel: str,
        verb: str,
    ) -> Outcome:
        """Send a `chat.*` request once. `channel` and `verb` are only used in the outcome."""

        def send_request() -> Outcome:
            response = API.mutate(access, attempt, "POST", f"/api/{method}", body=content)
            return outcomes.classify_response(response, API.extract_error_text(access, response), channel, verb)

        return capture_outcome(self, method, send_request)


def _get_channel(access: ConnectionConfig, message: Message) -> str:
    return message.channel or str(access.settings.get("channel") or "")
