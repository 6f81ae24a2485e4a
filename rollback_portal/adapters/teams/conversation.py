"""Teams chat support: cards that mention people and link to the portal, and that an app can update."""

from __future__ import annotations

from rollback_portal.adapters.teams import bot, cards, workflow
from rollback_portal.sdk.capabilities.chat import Message, Profile
from rollback_portal.sdk.contract import AttemptContext, ConnectionConfig, Outcome
from rollback_portal.sdk.outcomes import capture_outcome, rejected_outcome

NAME_TRANSLATION = {ord(char): " " for char in '<>"\\,()@:;[]'}  # special in an email display name
CHANNEL_ID_PREFIX = "19:"
WORKFLOW_POST_ONLY_MESSAGE = "A workflow URL can only post new messages, not edit them. Nothing was changed."


class TeamsChatMixin:
    """The Teams adapter's implementation of the chat protocol."""

    def can_post_in(self, access: ConnectionConfig, channel: str) -> bool:
        return bot.is_configured(access) and channel.startswith(CHANNEL_ID_PREFIX)

    def identify_channel(self, access: ConnectionConfig, channel: str) -> str:
        """Return the channel's ID. A workflow is identified by its URL, unless its channel setting is such an ID."""
        actual_channel = resolve_channel(access, channel if bot.is_configured(access) else "")
        if actual_channel.startswith(CHANNEL_ID_PREFIX):
            return actual_channel
        return str(access.credentials.get("webhook_url", "")).partition("?")[0]

    def post_message(self, access: ConnectionConfig, message: Message, attempt: AttemptContext) -> Outcome:
        """Post a message through the Teams bot if configured, or else a workflow webhook, which cannot use threads."""

        def post() -> Outcome:
            card = cards.build_truncated_card(message)
            if not bot.is_configured(access):
                return workflow.post_card(access, card, attempt)
            return bot.post_card(access, resolve_channel(access, message.channel), card, attempt, message.thread)

        return capture_outcome(self, "a message", post)

    def update_message(self, access: ConnectionConfig, name: str, message: Message, attempt: AttemptContext) -> Outcome:
        """Replace the content of the message whose ID is `name`. Requires an app."""
        if not bot.is_configured(access):
            return rejected_outcome(WORKFLOW_POST_ONLY_MESSAGE)
        channel = resolve_channel(access, message.channel)
        return capture_outcome(
            self,
            "an update",
            lambda: bot.update_card(access, channel, name, cards.build_truncated_card(message), attempt),
        )

    def get_profile(self, access: ConnectionConfig, user: str) -> Profile:
        """Return the user's profile. The account name is the person's email address."""
        return Profile("", user)

    def build_mention(self, name: str, email: str) -> str:
        """Return the mention string for the Microsoft account with this email address."""
        return f"{name.translate(NAME_TRANSLATION)} <{email}>"


def resolve_channel(access: ConnectionConfig, requested_channel: str = "") -> str:
    """Return the requested channel if it is a channel ID, otherwise the connection's channel."""
    if requested_channel.startswith(CHANNEL_ID_PREFIX):
        return requested_channel.strip()
    return str(access.settings.get("channel") or "").strip()
