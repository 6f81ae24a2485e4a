"""What the team can do at a host, whichever one it is."""

from __future__ import annotations

from abc import ABC, abstractmethod
from dataclasses import dataclass
from pathlib import Path

import pytest

from apps.accounts.models import Organisation
from apps.providers.models import Connection
from rollback_portal.simulators import Simulators
from tests.release_model.journal import Build


@dataclass(frozen=True)
class HostContext:
    """The fixtures that a host may use."""

    simulators: Simulators
    directory: Path
    monkeypatch: pytest.MonkeyPatch
    request: pytest.FixtureRequest


class Host(ABC):
    """A host that is changed without telling the portal. The `shows_*` flags state what its API reveals of a build."""

    shows_version = False
    shows_commit = False
    shows_digest = False
    blocks_after_rollback = False  # a deployment stays staged until it is promoted
    fails_halfway = False  # after a failed rollback, it names the target as current although that never started

    def __init__(self, context: HostContext) -> None:
        self.context = context

    @abstractmethod
    def connect(self, organisation: Organisation) -> Connection:
        """Create the portal's connection. The first build has been deployed."""

    @abstractmethod
    def deploy(self, build: Build) -> None:
        """Deploy a new build, as the team's pipeline does."""

    @abstractmethod
    def roll_back(self, build: Build) -> None:
        """Return to an earlier build with the host's own tools."""

    @abstractmethod
    def get_serving(self) -> Build:
        """Return the build that serves requests."""

    @abstractmethod
    def get_reference(self, build: Build) -> str:
        """Return the host's reference for the build that was deployed last. Without digests, for any build."""

    @abstractmethod
    def break_rollbacks(self) -> None:
        """Make the portal's next rollback fail and leave the live build serving."""

    @abstractmethod
    def repair(self) -> None:
        """Undo `break_rollbacks`, and whatever the failed attempt left behind."""

    def roll_forward(self, build: Build) -> None:
        """Switch to a later build that the host already has."""
        self.roll_back(build)

    def restart(self) -> None:  # noqa: B027 - most hosts do not show a restart
        """Restart the application without changing it."""

    def build_webhook(self) -> Webhook | None:
        """Return the host's notification of the last deployment, if it sends any."""
        return None


@dataclass(frozen=True)
class Webhook:
    """A signed delivery."""

    body: str
    headers: dict[str, str]
