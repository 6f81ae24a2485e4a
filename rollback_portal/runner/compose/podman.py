"""Recognises Podman. The runner supports its Docker-compatible socket, but not its CLI, whose output differs."""

from __future__ import annotations

import os
import re
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from typing import Any

from rollback_portal.runner.compose.containers import (
    ENGINE_VARIABLES_KEY,
    LABEL_PREFIX,
    STOP_EXIT_CODES,
    parse_settings,
)
from rollback_portal.runner.compose.ports import parse_ports
from rollback_portal.runner.targets.base import JobRejectedError

SOCKET_ADDRESS = "unix:///run/podman/podman.sock"
PROGRAM_NAMES = ("podman", "podman-remote")
MAX_SCRIPT_BYTES = 4096
FORWARDING_PATTERN = re.compile(r'(?<![\w-])([\w-]++)"? "\$@"')  # as in: exec /usr/bin/podman "$@"
DEFAULT_VARIABLES = {
    "container": "podman",
    "PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",  # if the image has none
    "TERM": "xterm",
}
DOCKER_STATUSES = {"configured": "created", "initialized": "created", "stopping": "running", "stopped": "exited"}
DEFAULT_NETWORK = "podman"  # Docker's is "bridge"
ANY_ADDRESS = "0.0.0.0"  # noqa: S104 (compared, never bound)
MAX_RESTART_DELAY = timedelta(seconds=5)  # Podman restarts a container without a back-off
CLI_PROBLEM = "“docker” runs Podman's CLI, which the runner does not support."
SOCKET_STEPS = (
    "Install Docker's CLI and Compose plugin in place of podman-docker, and run "
    "“sudo systemctl enable --now podman.socket”."
)


class PodmanCliError(JobRejectedError):
    """The `docker` command is Podman's CLI."""

    def __init__(self) -> None:
        super().__init__(
            f"{CLI_PROBLEM} Use Podman's socket instead. {SOCKET_STEPS} Then add "
            f"set.DOCKER_HOST = \"{SOCKET_ADDRESS}\" to the project's table in the runner's configuration, and restart "
            "the runner."
        )


def is_cli_executable(path: str) -> bool:
    """Return whether a program is a link to Podman, or a script that passes its arguments to Podman.

    It is not run, because Podman cannot start for a service user that has no writable home directory.
    """
    if os.path.basename(os.path.realpath(path)) in PROGRAM_NAMES:
        return True
    try:
        with open(path, "rb") as file:
            text = os.fsdecode(file.read(MAX_SCRIPT_BYTES))
    except OSError:  # a binary needs no read permission
        return False
    code = "\n".join(line for line in text.splitlines() if not line.lstrip().startswith("#"))
    programs = set(FORWARDING_PATTERN.findall(code))
    return text.startswith("#!") and bool(programs) and programs.issubset(PROGRAM_NAMES)


def is_cli_output(details: Mapping[str, Any]) -> bool:
    """Return whether Podman's CLI inspected this container. Its socket responds in Docker's format instead."""
    return "OCIRuntime" in details


def is_podman_container(details: Mapping[str, Any]) -> bool:
    """Podman reports the runtime “oci” for every container, where Docker has a name such as “runc”."""
    return (details.get("HostConfig") or {}).get("Runtime") == "oci"


def convert_container(
    details: Mapping[str, Any], image: Mapping[str, Any], services: Mapping[str, Mapping[str, Any]]
) -> dict[str, Any]:
    """Return an inspected container as Docker would report it. `image` is empty if that has been deleted."""
    state = details["State"]
    status = DOCKER_STATUSES.get(state["Status"], state["Status"])
    if status == "exited" and _is_about_to_restart(details):
        status = "restarting"
    health = state.get("Health") or {}  # some versions report an empty status for a container without a check
    networks = (details.get("NetworkSettings") or {}).get("Networks") or {}
    return {
        **details,
        ENGINE_VARIABLES_KEY: _list_added_variables(details),
        "State": {**state, "Status": status, "Health": health if health.get("Status") else None},
        "Config": {**details["Config"], "Volumes": (image.get("Config") or {}).get("Volumes")},
        "HostConfig": {**details["HostConfig"], "PortBindings": _convert_bindings(details, services)},
        "NetworkSettings": {
            "Networks": {"bridge" if name == DEFAULT_NETWORK else name: networks[name] for name in networks}
        },
    }


def _convert_bindings(details: Mapping[str, Any], services: Mapping[str, Mapping[str, Any]]) -> dict[str, Any]:
    """Podman reports 0.0.0.0 for a port that has no address. Keep it only if the service's definition has it."""
    definition = services.get(details["Config"]["Labels"].get(f"{LABEL_PREFIX}service"), {})
    explicit_ports = [port for port in parse_ports(definition.get("ports") or ()) if port.host_ip == ANY_ADDRESS]
    bindings: dict[str, Any] = {}
    for name, hosts in (details["HostConfig"].get("PortBindings") or {}).items():
        for host in hosts or ():
            is_explicit = any(
                name == f"{port.target}/{port.protocol}" or host["HostPort"] == port.published
                for port in explicit_ports
            )
            is_implicit = host["HostIp"] == ANY_ADDRESS and not is_explicit
            bindings.setdefault(name, []).append({**host, "HostIp": ""} if is_implicit else host)
    return bindings


def _is_about_to_restart(details: Mapping[str, Any]) -> bool:
    """Return whether an exited container has just crashed and has a restart left. Podman has no status for that."""
    state, policy = details["State"], details["HostConfig"]["RestartPolicy"]
    was_stopped = state["ExitCode"] in STOP_EXIT_CODES and not state.get("OOMKilled")
    has_no_retry_left = 0 < policy.get("MaximumRetryCount", 0) <= details["RestartCount"]
    if was_stopped or has_no_retry_left or policy["Name"] in ("", "no"):
        return False
    return datetime.now(UTC) - datetime.fromisoformat(state["FinishedAt"]) < MAX_RESTART_DELAY


def _list_added_variables(details: Mapping[str, Any]) -> list[str]:
    """Return the variables that have the value that Podman gives them. Docker lists none of its own in a container."""
    settings = parse_settings(details["Config"])
    defaults = {
        **DEFAULT_VARIABLES,
        "HOSTNAME": details["Config"].get("Hostname"),
        "container_uuid": details["Id"][:32],  # if it runs systemd
        "HOME": settings.get("HOME"),  # comes from the image's /etc/passwd, so any value can be Podman's
    }
    return [name for name, value in settings.items() if defaults.get(name) == value]
