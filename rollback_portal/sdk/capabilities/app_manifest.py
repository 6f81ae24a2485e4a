"""Optional capability: a manifest from which an administrator creates the app that the connection uses."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Protocol, runtime_checkable


@dataclass(frozen=True)
class AppManifest:
    """A manifest, the instructions for applying it, and a URL that creates a new app from it."""

    content: str
    instructions: str
    create_url: str


@runtime_checkable
class SupportsAppManifest(Protocol):
    """Optional capability, detected with `isinstance`."""

    def build_app_manifest(self, webhook_url: str) -> AppManifest:
        """Return the manifest of an app that sends its requests to `webhook_url` or, without one, over a socket."""
