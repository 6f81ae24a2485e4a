"""Optional chat capability: creating channels, and linking to channels and messages."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Protocol, runtime_checkable

from rollback_portal.sdk.contract import AttemptContext, ConnectionConfig, Observation, Outcome

NAME_TAKEN = "name_taken"  # `evidence["error"]` of a rejected `create_channel`


@runtime_checkable
class SupportsChannels(Protocol):
    """Optional capability of a chat, detected with `isinstance`. Provider failures are returned unless noted."""

    def has_incident_channels(self, settings: Mapping[str, str]) -> bool:
        """Return whether the connection's settings enable a channel per incident."""

    def create_channel(self, access: ConnectionConfig, name: str, attempt: AttemptContext) -> Outcome:
        """Create a channel. Its ID is in `evidence["channel"]`."""

    def find_created_channel(self, access: ConnectionConfig, name: str) -> Observation:
        """Look for an active channel with this name that the app created. Its ID is in `readings["channel"]`."""

    def invite_members(
        self, access: ConnectionConfig, channel: str, users: Sequence[str], attempt: AttemptContext
    ) -> Outcome:
        """Add user accounts to a channel. Succeeds only if all of them are members afterwards. Idempotent."""

    def get_channel_url(self, access: ConnectionConfig, channel: str) -> str:
        """Return the URL that opens a channel. Sends no request."""

    def fetch_permalink(self, access: ConnectionConfig, channel: str, message_id: str) -> str:
        """Return the URL of a message. Raises `ProviderError`."""
