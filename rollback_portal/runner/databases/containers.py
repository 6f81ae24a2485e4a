"""A service's container, and where the files in its mounts are on the server."""

from __future__ import annotations

import os
from dataclasses import dataclass
from pathlib import Path, PurePosixPath

from rollback_portal.runner.compose.containers import LABEL_PREFIX, parse_exposed_ports
from rollback_portal.runner.compose.project import Project
from rollback_portal.runner.targets.access import explain_unseen_path


@dataclass(frozen=True)
class Mount:
    source: Path
    destination: PurePosixPath
    is_writable: bool
    is_volume: bool = False


@dataclass(frozen=True)
class ServiceContainer:
    id: str
    service: str
    is_running: bool
    ports: frozenset[int]
    mounts: tuple[Mount, ...]

    @property
    def stopped_message(self) -> str:
        return f"Service {self.service} is not running. Start it with “docker compose up -d {self.service}”."

    def describe_unseen_mount(self, mount: Mount, error: OSError) -> str:
        message = f"The runner cannot see this mount: {mount.destination} in {self.service}."
        message += f" {explain_unseen_path(error.filename or mount.source, error)}"
        if mount.is_volume and isinstance(error, FileNotFoundError):
            message += " Volumes are stored under Docker's “data-root”."
        return message

    def find_mount(self, path: PurePosixPath) -> Mount | None:
        """Return the innermost mount that contains a path in the container."""
        mounts = [mount for mount in self.mounts if path.is_relative_to(mount.destination)]
        return max(mounts, key=lambda mount: len(mount.destination.parts), default=None)

    def find_host_path(self, path: PurePosixPath) -> Path | None:
        """Return the real path on the server of a path in the container, or None if it is not in a mount."""
        mount = self.find_mount(path)
        if mount is None:
            return None
        host_path = Path(os.path.realpath(mount.source / path.relative_to(mount.destination)))
        # The application can create a link to another project's files, which the runner could read.
        return host_path if host_path.is_relative_to(mount.source) else None


def get_containers(project: Project, project_name: str) -> dict[str, ServiceContainer]:
    """Return each service's newest running container, or else its newest one. Raises JobRejectedError."""
    containers = {}
    inspected = project.inspect_containers(project_name)
    for details in sorted(inspected, key=lambda details: (details["State"]["Status"] == "running", details["Created"])):
        labels = details["Config"]["Labels"]
        if labels.get(f"{LABEL_PREFIX}oneoff") == "True":
            continue
        service = labels[f"{LABEL_PREFIX}service"]
        containers[service] = ServiceContainer(
            id=details["Id"],
            service=service,
            is_running=details["State"]["Status"] == "running",
            ports=parse_exposed_ports(details),
            mounts=tuple(
                Mount(
                    Path(os.path.realpath(mount["Source"])),
                    PurePosixPath(mount["Destination"]),
                    mount["RW"],
                    is_volume=mount.get("Type") == "volume",
                )
                for mount in details.get("Mounts") or ()
                if mount.get("Source")  # a tmpfs has none
            ),
        )
    return containers
