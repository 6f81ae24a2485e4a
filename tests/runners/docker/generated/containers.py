"""Reads containers from Docker and the kernel, and compares them, without the runner's code."""

from __future__ import annotations

import json
import os
import re
import subprocess
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.runners.docker.host import TeamProject

# The Compose key that sets a field. A difference in any other field keeps the field's name, which no plan has.
KEYS_BY_FIELD = {
    "CapAdd": "cap_add",
    "Cmd": "command",
    "CpuShares": "cpu_shares",
    "ExposedPorts": "ports",
    "GroupAdd": "group_add",
    "Healthcheck": "healthcheck",
    "OomScoreAdj": "oom_score_adj",
    "PortBindings": "ports",
    "Tmpfs": "tmpfs",
    "Ulimits": "ulimits",
    "WorkingDir": "working_dir",
}
# The host name is the container's ID. The others are compared in another form.
SKIPPED_FIELDS = ("Hostname", "Image", "Env", "Labels", "Binds", "Mounts", "Volumes")
NAMESPACES_BY_KEY = {"network_mode": "net", "ipc": "ipc", "pid": "pid"}
ID_PATTERN = re.compile(r"[0-9a-f]{64}")


@dataclass(frozen=True, order=True)
class Setting:
    """A Compose key, and the variable, label or mount path within it."""

    key: str
    name: str = ""


@dataclass(frozen=True)
class Container:
    """The output of `docker inspect`."""

    data: dict[str, Any]

    @property
    def service(self) -> str:
        return self.data["Config"]["Labels"]["com.docker.compose.service"]

    @property
    def id(self) -> str:
        return self.data["Id"]

    @property
    def image_id(self) -> str:
        return self.data["Image"]

    @property
    def pid(self) -> int:
        return self.data["State"]["Pid"]

    @property
    def started_at(self) -> str:
        return self.data["State"]["StartedAt"]

    @property
    def is_running(self) -> bool:
        return self.data["State"]["Status"] == "running"

    @property
    def health(self) -> str:
        return self.data["State"].get("Health", {}).get("Status", "")

    @property
    def addresses(self) -> set[str]:
        return {network["IPAddress"] for network in self.data["NetworkSettings"]["Networks"].values()}

    @property
    def published_ports(self) -> list[int]:
        ports = self.data["NetworkSettings"]["Ports"].values()
        return [int(bindings[0]["HostPort"]) for bindings in ports if bindings]

    @property
    def settings(self) -> dict[Setting, object]:
        """Everything that describes the container, without the IDs of other containers and of anonymous volumes."""
        config = self.data["Config"]
        settings: dict[Setting, Any] = {Setting("image"): self.image_id}
        for name, value in sorted([*config.items(), *self.data["HostConfig"].items()], key=lambda item: item[0]):
            if value and name not in SKIPPED_FIELDS:
                text = ID_PATTERN.sub("ID", json.dumps(value, sort_keys=True))
                settings.setdefault(Setting(KEYS_BY_FIELD.get(name, name)), []).append(text)
        for assignment in config["Env"]:
            name, _, value = assignment.partition("=")
            if (name, value) != ("HOSTNAME", config["Hostname"]):  # Podman adds this one
                settings[Setting("environment", name)] = value
        for name, value in config["Labels"].items():
            if not name.startswith("com.docker.compose."):
                settings[Setting("labels", name)] = value
        for mount in self.data["Mounts"]:
            settings[Setting("volumes", mount["Destination"])] = ID_PATTERN.sub("ID", mount["Source"]), mount["RW"]
        return settings

    def list_differences(self, other: Container) -> list[Setting]:
        settings, other_settings = self.settings, other.settings
        return sorted(key for key in settings | other_settings if settings.get(key) != other_settings.get(key))

    def get_path(self, path: str) -> Path:
        """Return where this process finds a file of the running container."""
        return Path(f"/proc/{self.pid}/root{path}")

    def is_attached_to(self, owner: Container, key: str) -> bool:
        """Return whether the two running containers share the namespace, or the volumes, that the Compose key names."""
        if key == "volumes_from":
            return self.data["HostConfig"]["VolumesFrom"] == [owner.id]
        path = f"ns/{NAMESPACES_BY_KEY[key]}"
        return os.readlink(f"/proc/{self.pid}/{path}") == os.readlink(f"/proc/{owner.pid}/{path}")


Snapshot = dict[str, list[Container]]


def inspect_containers(project: TeamProject) -> Snapshot:
    """Return the project's containers by service, including stopped ones."""
    snapshot: Snapshot = {}
    container_ids = project.docker("ps", "--all", "--quiet", "--filter=label=com.docker.compose.service").split()
    for data in sorted(json.loads(project.docker("inspect", *container_ids)), key=lambda data: data["Name"]):
        container = Container(data)
        snapshot.setdefault(container.service, []).append(container)
    return snapshot


def fetch_page(pid: int, port: int, path: str = "/") -> str:
    """Return a page on a loopback port in a process's network namespace, or "" if nothing serves it."""
    command = ["nsenter", f"--target={pid}", "--net", "timeout", "2", "busybox", "wget", "-q", "-O", "-"]
    # Without the caller's proxy variables.
    variables = {"PATH": os.environ["PATH"]}
    url = f"http://127.0.0.1:{port}{path}"
    return subprocess.run([*command, url], env=variables, capture_output=True, text=True).stdout
