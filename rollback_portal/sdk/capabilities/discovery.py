"""What a provider that knows its own accounts can tell: the places that a token reaches, so that nobody types them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Protocol, runtime_checkable

from rollback_portal.sdk.contract import Access

MOST_PLACES = 200


@dataclass(frozen=True)
class Place:
    """One thing that a connection can be made to, with the settings it needs.

    `address` is the public one, where it has one. `belongs_to` tells two places of one name apart.
    """

    name: str
    settings: Mapping[str, str] = field(default_factory=dict)
    address: str = ""
    belongs_to: str = ""

    @property
    def key(self) -> str:
        """What a form calls it: nothing but its settings."""
        return " ".join(f"{name}={value}" for name, value in sorted(self.settings.items()))


@runtime_checkable
class Discovering(Protocol):
    """Optional ability; ask with `isinstance(provider, Discovering)`."""

    def places(self, access: Access) -> Sequence[Place]:
        """Return what the token of `access` reaches; its settings are empty. Raises ProviderError."""
