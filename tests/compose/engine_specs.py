"""The container engines on which the Compose tests run. `.ci/install-engines` provides their components."""

from __future__ import annotations

import re
from dataclasses import dataclass
from pathlib import Path

INSTALL_ROOT = Path("/opt/rollback-portal-engines")


@dataclass(frozen=True)
class Component:
    """A directory that `.ci/install-engines` fills."""

    name: str

    @property
    def prefix(self) -> Path:
        return INSTALL_ROOT / self.name

    def find_skip_reason(self) -> str:
        """Return why the component is missing, or an empty string."""
        if self.prefix.with_suffix(".installed").exists():
            return ""
        error_path = self.prefix.with_suffix(".error")
        problem = " ".join(error_path.read_text().split()) if error_path.exists() else f"Not installed: {self.name}."
        return f"{problem} Run .ci/install-engines."


@dataclass(frozen=True)
class EngineSpec:
    """A server and its clients. Where a component is None, the machine's own program is used."""

    name: str
    server: Component | None = None
    cli: Component | None = None
    buildx: Component | None = None
    compose: Component | None = None
    has_containerd_store: bool = False
    is_podman: bool = False

    def find_skip_reason(self) -> str:
        """Return why a component is missing, or an empty string."""
        components = (self.server, self.cli, self.buildx, self.compose)
        reasons = (component.find_skip_reason() for component in components if component)
        return next(filter(None, reasons), "")


CURRENT_CLI = Component("docker-cli")

SYSTEM_DOCKER = EngineSpec("system_docker")
CURRENT_DOCKER = EngineSpec(
    "current_docker", Component("docker-engine"), CURRENT_CLI, Component("docker-buildx"), has_containerd_store=True
)
OLDEST_COMPOSE = EngineSpec("oldest_compose", compose=Component("oldest-compose"))
PODMAN = EngineSpec("podman", Component("podman"), CURRENT_CLI, is_podman=True)
ENGINES = (SYSTEM_DOCKER, CURRENT_DOCKER, OLDEST_COMPOSE, PODMAN)


def get_engine_spec(node_id: str) -> EngineSpec:
    """Return the engine that is a test's first parameter. Any other test counts as one of SYSTEM_DOCKER."""
    first_parameter = re.split(r"[-\]]", node_id.partition("[")[2])[0]
    return next((spec for spec in ENGINES if spec.name == first_parameter), SYSTEM_DOCKER)
