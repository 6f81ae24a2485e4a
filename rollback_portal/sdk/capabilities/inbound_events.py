"""Capabilities for inbound events: socket connections, delivery receipts and undeliverable emails.

The portal opens the socket itself, so it works on installations that are not reachable from outside.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Protocol, runtime_checkable

from rollback_portal.sdk.contract import ConnectionConfig

# Stores and counts one delivery and returns the reply to the user, if any. Raising means it was not accepted.
DeliveryHandler = Callable[[bytes], str | None]
ShouldContinue = Callable[[], bool]  # False stops listening


@runtime_checkable
class SupportsSocketEvents(Protocol):
    """Optional capability, detected with `isinstance`: receive events over an outbound socket."""

    def has_line(self, access: ConnectionConfig) -> bool:
        """Return whether this connection is configured to receive events over a socket."""

    def listen(
        self, access: ConnectionConfig, handle_delivery: DeliveryHandler, should_continue: ShouldContinue
    ) -> None:
        """Keep one socket open until it closes or `should_continue` returns False.

        Acknowledges only accepted deliveries. Raises ProviderError if the socket cannot be opened or breaks.
        """


@dataclass(frozen=True)
class MessageReceipt:
    """The delivery status of a message, by the provider's ID. `reason` explains a failed delivery.

    Set `is_call_not_placed` if a call never reached the phone. A busy or unanswered call is no fault of the channel.
    """

    name: str
    arrived: bool
    reason: str = ""
    is_call_not_placed: bool = False


@runtime_checkable
class SupportsMessageReceipts(Protocol):
    """Optional capability: the provider reports whether each message was delivered."""

    def arrival(self, payload: Mapping[str, object]) -> MessageReceipt | None:
        """Return the delivery status in a webhook payload, or None while it is not known yet."""


@runtime_checkable
class SupportsBounceReports(Protocol):
    """Optional capability, detected with `isinstance`: the provider reports undeliverable emails."""

    def undeliverable(self, event: str, payload: Mapping[str, object]) -> Sequence[str]:
        """Return the email addresses, in lower case, that this event reports as no longer to be contacted."""
