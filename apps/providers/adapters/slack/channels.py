"""Lists the channels visible to the Slack app, with the ones that it has joined first."""

from __future__ import annotations

from collections.abc import Sequence

from apps.providers.adapters.slack.client import call_read_method
from rollback_portal.sdk.api_client import Query
from rollback_portal.sdk.capabilities.discovery import MAX_DISCOVERED_RESOURCES, DiscoveredResource
from rollback_portal.sdk.contract import ConnectionConfig
from rollback_portal.sdk.outcomes import dig


def list_channels(access: ConnectionConfig) -> Sequence[DiscoveredResource]:
    """Return the public channels. Raises ProviderError."""
    query: Query = {"limit": MAX_DISCOVERED_RESOURCES, "exclude_archived": "true", "types": "public_channel"}
    channels = dig(call_read_method(access, "conversations.list", query), "channels") or []
    valid_channels = [channel for channel in channels if isinstance(dig(channel, "id"), str)]
    valid_channels.sort(key=lambda channel: (not dig(channel, "is_member"), str(dig(channel, "name"))))
    return [
        DiscoveredResource(
            f"#{dig(channel, 'name')}", {"channel": str(dig(channel, "id"))}, qualifier=_get_membership_hint(channel)
        )
        for channel in valid_channels
    ]


def _get_membership_hint(channel: object) -> str:
    return "" if dig(channel, "is_member") else "invite the app first"
