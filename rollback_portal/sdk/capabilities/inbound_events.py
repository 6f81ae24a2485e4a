"""What a provider can also tell us by itself: over a line which we open, for installations that nobody can reach, and
which addresses take no mails."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Protocol, runtime_checkable

from rollback_portal.sdk.contract import Access

# Keeps and counts one delivery, and returns what people are answered, if anything; what it raises means: not taken.
Take = Callable[[bytes], str | None]
Going = Callable[[], bool]  # whether to go on


@runtime_checkable
class Listening(Protocol):
    """Optional ability; ask with `isinstance(provider, Listening)`."""

    def has_line(self, access: Access) -> bool:
        """Say whether this connection is set up for it."""

    def listen(self, access: Access, take: Take, going: Going) -> None:
        """Hold one line open until it ends or `going` says no more; acknowledge only what was taken.

        Raises ProviderError where the line cannot be had or breaks.
        """


@dataclass(frozen=True)
class Arrival:
    """What became of one message, by the provider's name of it; `why` is a sentence where it has not arrived."""

    name: str
    arrived: bool
    why: str = ""


@runtime_checkable
class Tracing(Protocol):
    """Optional ability: it reports of each message whether it has arrived."""

    def arrival(self, told: Mapping[str, Any]) -> Arrival | None:
        """Return what a delivery says about one of our messages, or None while nobody knows."""


@runtime_checkable
class Reporting(Protocol):
    """Optional ability; ask with `isinstance(provider, Reporting)`."""

    def undeliverable(self, event: str, told: Mapping[str, Any]) -> Sequence[str]:
        """Return the addresses, in lower case, that a delivery of this kind says to mail no more."""
