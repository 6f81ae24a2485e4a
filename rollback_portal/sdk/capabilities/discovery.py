"""Optional discovery capability: list the resources a token can access, so that users need not type them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Protocol, runtime_checkable

from rollback_portal.sdk.contract import ConnectionConfig

MAX_DISCOVERED_RESOURCES = 200


@dataclass(frozen=True)
class DiscoveredResource:
    """A resource that a connection can target, with the connection settings that select it.

    `url` is its public URL, if any. `qualifier` distinguishes resources with the same name.
    """

    name: str
    settings: Mapping[str, str] = field(default_factory=dict)
    url: str = ""
    qualifier: str = ""

    @property
    def key(self) -> str:
        """The form value that identifies the resource, derived only from its settings."""
        return " ".join(f"{name}={value}" for name, value in sorted(self.settings.items()))


@runtime_checkable
class SupportsDiscovery(Protocol):
    """Optional capability. Test for it with `isinstance(provider, SupportsDiscovery)`."""

    def discover_resources(self, access: ConnectionConfig) -> Sequence[DiscoveredResource]:
        """List the resources that the token can access. `access.settings` is empty. Raises ProviderError."""
