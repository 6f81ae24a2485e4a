"""What a provider that serves releases can also tell: its deployments, what is live, and whether production
is pinned.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Protocol, runtime_checkable

from rollback_portal.sdk.contract import Access


@dataclass(frozen=True)
class HostedDeployment:
    """One deployment as the provider lists it. `served_production`: it has had production traffic; None where the
    provider does not remember that.

    `is_candidate` says whether the provider itself offers it for a rollback, None where it does not say. It is
    deleted at `expires_at`. `version` is what people call it, where the provider knows it. `aliases` are other
    references that mean the same deployment.
    """

    reference: str
    created_at: datetime | None
    ready: bool
    served_production: bool | None
    url: str = ""
    commit: str = ""
    branch: str = ""
    message: str = ""
    author: str = ""
    page: str = ""
    is_candidate: bool | None = None
    expires_at: datetime | None = None
    version: str = ""
    aliases: tuple[str, ...] = ()

    @property
    def references(self) -> tuple[str, ...]:
        """Every reference that means it, the one to keep first."""
        return (self.reference, *self.aliases)


@dataclass(frozen=True)
class HostedDeployments:
    """Production deployments that were built, newest first. `whole`: the provider has no older ones."""

    found: tuple[HostedDeployment, ...]
    whole: bool


@dataclass(frozen=True)
class Live:
    """Which deployment production serves: `reference` is empty while the addresses disagree or nothing is
    known.

    `addresses` maps each production address to the deployment it points to; `source` says in words how it was
    found. `shares` says in percent how the traffic is split while a new release gets only a part of it. `by_hand`:
    people promote each release, none goes live automatically; None while a rollback or pause hides what is usual.

    `moving_to` is the deployment that the host is configured to serve, while its rollout is incomplete.
    `stuck_reason` says why that rollout has failed or stalled; it is empty for a healthy one.
    """

    reference: str
    source: str
    addresses: Mapping[str, str] = field(default_factory=dict)
    moving_to: str = ""
    shares: Mapping[str, float] = field(default_factory=dict)
    by_hand: bool | None = None
    stuck_reason: str = ""


@dataclass(frozen=True)
class Pinned:
    """Production was rolled back and no longer follows new releases until somebody promotes one."""

    reference: str
    since: datetime | None
    reason: str = ""


@runtime_checkable
class Hosting(Protocol):
    """Optional ability; ask with `isinstance(provider, Hosting)`. All three only read and raise
    ProviderError.
    """

    def deployments(self, access: Access) -> HostedDeployments:
        """Return the newest production deployments that were built."""

    def live(self, access: Access) -> Live:
        """Return what production serves now."""

    def pinned(self, access: Access) -> Pinned | None:
        """Return how production is pinned, or None."""


@runtime_checkable
class TellingBoth(Protocol):
    """Optional beside `Hosting`, for a provider whose one answer says what is live and whether it is pinned."""

    def live_and_pinned(self, access: Access) -> tuple[Live, Pinned | None]:
        """Return what `live` and `pinned` would, for fewer requests. Raises ProviderError."""
