"""Slack channels: listing them for discovery, creating one per incident, and linking to them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from urllib.parse import quote

from rollback_portal.adapters.slack.blocks import USER_ID_RE
from rollback_portal.adapters.slack.client import API, call_read_method
from rollback_portal.adapters.slack.outcomes import call_write_method
from rollback_portal.adapters.slack.search import find_channel, iter_channels, resolve_channel_id
from rollback_portal.sdk.capabilities.discovery import MAX_DISCOVERED_RESOURCES, DiscoveredResource
from rollback_portal.sdk.contract import (
    AttemptContext,
    ConnectionConfig,
    Field,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
)
from rollback_portal.sdk.outcomes import capture_observation, dig, rejected_outcome

CREATE_SCOPE_BY_VISIBILITY = {"public": "channels:manage", "private": "groups:write"}
INCIDENT_CHANNELS = Field(
    "incident_channels",
    "Channel per incident",
    required=False,
    kind="choice",
    choices=tuple(CREATE_SCOPE_BY_VISIBILITY),
    help="Create a public or private channel for each incident. If not set, each incident gets a thread.",
)


class SlackChannelMixin:
    """The adapter's implementation of `SupportsChannels`."""

    def has_incident_channels(self, settings: Mapping[str, str]) -> bool:
        return settings.get(INCIDENT_CHANNELS.name) in CREATE_SCOPE_BY_VISIBILITY

    def create_channel(self, access: ConnectionConfig, name: str, attempt: AttemptContext) -> Outcome:
        """Create a channel. Slack also reports `name_taken` for archived channels and those the app cannot see."""
        arguments = {"name": name, "is_private": _is_private(access)}
        return call_write_method(self, access, attempt, "conversations.create", arguments, "create the channel")

    def find_created_channel(self, access: ConnectionConfig, name: str) -> Observation:
        """Observe whether the app's bot created the active channel with this name."""

        def observe_channel() -> Observation:
            channel_type = "private_channel" if _is_private(access) else "public_channel"
            channel = find_channel(access, name, channel_type)
            if channel:
                bot_user_id = call_read_method(access, "auth.test").get("user_id")
                if channel.get("creator") == bot_user_id:
                    readings = {"channel": channel["id"]}
                    return Observation(ObservedState.DESIRED, f"The app created #{name}.", readings=readings)
            return Observation(ObservedState.OTHER, f"The app did not create #{name}.")

        return capture_observation(self, "a channel", observe_channel)

    def invite_members(
        self, access: ConnectionConfig, channel: str, users: Sequence[str], attempt: AttemptContext
    ) -> Outcome:
        """Invite users one at a time, because Slack rejects the whole request if one is already a member."""
        if not all(map(USER_ID_RE.match, users)):
            return rejected_outcome("Only users can be invited to a channel. Nothing was sent.")
        for user in users:
            arguments = {"channel": channel, "users": user}
            outcome = call_write_method(self, access, attempt, "conversations.invite", arguments, "invite a user")
            if outcome.kind is not OutcomeKind.SUCCEEDED and outcome.evidence.get("error") != "already_in_channel":
                return outcome
        return Outcome(OutcomeKind.SUCCEEDED, "The users are members of the channel.")

    def get_channel_url(self, access: ConnectionConfig, channel: str) -> str:
        base_url = (access.base_url or API.default_base_url).rstrip("/")
        return f"{base_url}/app_redirect?channel={quote(channel)}"

    def fetch_permalink(self, access: ConnectionConfig, channel: str, message_id: str) -> str:
        """Return a message's permalink. Raises ProviderError."""
        query = {"channel": resolve_channel_id(access, channel), "message_ts": message_id}
        return str(call_read_method(access, "chat.getPermalink", query).get("permalink") or "")


def list_channels(access: ConnectionConfig) -> Sequence[DiscoveredResource]:
    """Return the public channels, joined channels first and then by name. Raises ProviderError."""
    channels = iter_channels(access, "public_channel")
    valid_channels = [channel for channel in channels if isinstance(dig(channel, "id"), str)]
    valid_channels.sort(key=lambda channel: (not dig(channel, "is_member"), str(dig(channel, "name"))))
    return [_to_resource(channel) for channel in valid_channels[:MAX_DISCOVERED_RESOURCES]]


def _to_resource(channel: object) -> DiscoveredResource:
    name = dig(channel, "name")
    settings = {"channel": str(dig(channel, "id"))}
    hint = "" if dig(channel, "is_member") else "invite the app first"
    return DiscoveredResource(f"#{name}", settings, qualifier=hint)


def _is_private(access: ConnectionConfig) -> bool:
    return access.settings.get(INCIDENT_CHANNELS.name) == "private"
