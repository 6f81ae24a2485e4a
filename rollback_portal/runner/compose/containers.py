"""A Compose service's container, from the output of `docker container inspect`."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any, NamedTuple

from rollback_portal.runner.compose.ports import Port, parse_bindings

LABEL_PREFIX = "com.docker.compose."
CRASH_LOOP_WINDOW = timedelta(seconds=10)  # Docker's own limit for a successful start
DEFAULT_HEALTH_CHECK_SECONDS = {"StartPeriod": 0, "Interval": 30, "Timeout": 30}  # Docker's
MAX_FIRST_CHECK_WAIT = timedelta(minutes=10)  # so that a long start period cannot hide a fault
STOP_EXIT_CODES = (0, 130, 137, 143)  # a clean exit, SIGINT, SIGKILL and SIGTERM
ALWAYS_RESTART_POLICIES = ("always", "unless-stopped")
NETWORKS_WITHOUT_DNS = ("bridge", "host", "none")
STATIC_ADDRESS_KEYS = {"ipv4_address": "IPv4Address", "ipv6_address": "IPv6Address"}  # Docker's, by Compose's
COMMAND_SETTINGS = ("(command)", "(entrypoint)")
ENGINE_VARIABLES_KEY = "EngineVariables"  # not Docker's; see `podman.convert_container`

ContainerDetails = dict[str, Any]  # from `docker container inspect`


class ContainerMount(NamedTuple):
    source: str  # a path on the host
    path: str
    is_bind: bool


@dataclass(frozen=True)
class Container:
    """A service's container. `problem` completes "<service> …" and is empty if the container is healthy."""

    id: str
    name: str
    number: str  # among the service's replicas
    image_id: str
    image_name: str
    manifest_digest: str  # with the containerd store; unlike `image_id`, an unchanged rebuild keeps it
    created_at: str
    started_at: datetime | None
    addresses: Mapping[str, str]  # by network; empty while it is not running
    aliases: Mapping[str, Sequence[str]]  # by network, for those on which Docker resolves names
    mounts: Sequence[ContainerMount]
    tmpfs_paths: Sequence[str]
    problem: str
    restarts: int
    is_crashing: bool
    has_health_check: bool
    config_files: tuple[str, ...]
    env_files: tuple[str, ...]
    settings: Mapping[str, str] = field(repr=False)  # see `parse_process_settings`
    is_running: bool
    has_started: bool
    has_exited: bool
    is_unhealthy: bool
    is_awaiting_health_check: bool  # its `problem` is only that the first result is not due yet
    has_completed: bool  # exited with code 0
    run_time: timedelta
    ports: frozenset[int]  # those that it exposes
    published_ports: Sequence[Port]
    volume_paths: frozenset[str]  # the volumes that its image declares, and its other anonymous ones
    attached_to: frozenset[str]  # the IDs or names of the containers whose namespaces or volumes it uses
    config_hash: str
    finished_at: datetime | None
    static_addresses: Mapping[str, Mapping[str, str]]  # by network, as in a service's `networks`
    volume_names: Mapping[str, str]  # by mount path
    log_driver: str
    engine_variables: frozenset[str]  # the names in `settings` that the engine may have added
    is_on_podman: bool

    @property
    def deployed_settings(self) -> dict[str, str]:
        """Its settings without the engine's variables, which can differ between identical containers."""
        return {name: value for name, value in self.settings.items() if name not in self.engine_variables}

    @property
    def declares_volume(self) -> bool:
        return bool(self.volume_paths)

    @property
    def command_line(self) -> str:
        """Its entrypoint and command, which can contain secrets."""
        commands = [json.loads(self.settings.get(name, "[]")) for name in reversed(COMMAND_SETTINGS)]
        return " ".join(word for command in commands for word in command)

    @property
    def has_failed_to_start(self) -> bool:
        """Whether Docker tried to start it and could not, as when its port is in use."""
        return self.is_crashing and not self.has_started

    @property
    def is_stopped(self) -> bool:
        """Whether it was stopped or paused, or has ended without an error."""
        return self.has_started and not (self.is_running or self.is_crashing)

    @property
    def is_active(self) -> bool:
        """Whether it is running, or Docker is about to restart it."""
        return self.is_running or (self.is_crashing and self.has_started and not self.has_exited)


def parse_process_settings(
    environment: Mapping[str, object] | Sequence[str], command: object, entrypoint: object
) -> dict[str, str]:
    """Return the variables that have a value. The command and the entrypoint count as two more."""
    if not isinstance(environment, Mapping):
        environment = dict(assignment.split("=", 1) for assignment in environment if "=" in assignment)
    settings = {name: str(value) for name, value in environment.items() if value is not None}
    commands = dict(zip(COMMAND_SETTINGS, (command, entrypoint), strict=True))
    return settings | {name: json.dumps(words) for name, words in commands.items() if words}


def parse_settings(config: Mapping[str, Any]) -> dict[str, str]:
    return parse_process_settings(config.get("Env") or (), config.get("Cmd"), config.get("Entrypoint"))


def parse_container(details: Mapping[str, Any]) -> Container:
    config = details["Config"]
    state = details["State"]
    config_files_label = config["Labels"].get(f"{LABEL_PREFIX}project.config_files", "")
    host_config = details.get("HostConfig") or {}
    networks = (details.get("NetworkSettings") or {}).get("Networks") or {}
    mounts = details.get("Mounts") or ()
    return Container(
        id=details["Id"],
        name=details.get("Name", "").removeprefix("/"),
        number=config["Labels"].get(f"{LABEL_PREFIX}container-number", "1"),
        image_id=details["Image"],
        image_name=config["Image"],
        manifest_digest=(details.get("ImageManifestDescriptor") or {}).get("digest", ""),
        created_at=parse_time(details["Created"]).isoformat(),
        started_at=parse_time(state["StartedAt"]) if state.get("StartedAt") else None,
        addresses={name: network["IPAddress"] for name, network in networks.items() if network.get("IPAddress")},
        aliases={name: networks[name].get("Aliases") or () for name in networks if name not in NETWORKS_WITHOUT_DNS},
        mounts=[ContainerMount(mount["Source"], mount["Destination"], mount["Type"] == "bind") for mount in mounts],
        tmpfs_paths=[
            *(host_config.get("Tmpfs") or ()),
            *(mount["Destination"] for mount in mounts if mount["Type"] == "tmpfs"),
        ],
        problem=_find_container_problem(details),
        restarts=details["RestartCount"],
        is_crashing=_is_crashing(details),
        has_health_check=bool(state.get("Health")),
        config_files=tuple(path for path in config_files_label.split(",") if path),
        env_files=tuple(filter(None, config["Labels"].get(f"{LABEL_PREFIX}project.environment_file", "").split(","))),
        settings=parse_settings(config),
        is_running=state["Status"] == "running",
        has_started=state["Status"] != "created",
        has_exited=state["Status"] == "exited",
        is_unhealthy=(state.get("Health") or {}).get("Status") == "unhealthy",
        is_awaiting_health_check=_is_awaiting_health_check(details),
        has_completed=state["Status"] == "exited" and state["ExitCode"] == 0,
        run_time=_measure_run_time(state),
        ports=parse_exposed_ports(details),
        published_ports=parse_bindings(host_config.get("PortBindings") or {}),
        volume_paths=frozenset(config.get("Volumes") or ()),
        attached_to=_parse_attachments(host_config),
        config_hash=config["Labels"].get(f"{LABEL_PREFIX}config-hash", ""),
        finished_at=parse_time(state["FinishedAt"]) if state["Status"] == "exited" and "FinishedAt" in state else None,
        static_addresses={name: _parse_static_addresses(endpoint) for name, endpoint in networks.items()},
        volume_names={mount["Destination"]: mount["Name"] for mount in mounts if "Name" in mount},
        log_driver=(host_config.get("LogConfig") or {}).get("Type", ""),
        engine_variables=frozenset(details.get(ENGINE_VARIABLES_KEY, ())),
        is_on_podman=ENGINE_VARIABLES_KEY in details,
    )


def _parse_static_addresses(endpoint: Mapping[str, Any]) -> dict[str, str]:
    addresses = endpoint.get("IPAMConfig") or {}
    return {key: addresses[name] for key, name in STATIC_ADDRESS_KEYS.items() if addresses.get(name)}


def _parse_attachments(host_config: Mapping[str, Any]) -> frozenset[str]:
    modes = [host_config.get(key) or "" for key in ("NetworkMode", "IpcMode", "PidMode")]
    owners = [mode.removeprefix("container:") for mode in modes if mode.startswith("container:")]
    return frozenset(owners + [source.partition(":")[0] for source in host_config.get("VolumesFrom") or ()])


def parse_exposed_ports(details: Mapping[str, Any]) -> frozenset[int]:
    """Return the ports that an inspected container exposes, from keys such as "5432/tcp"."""
    numbers = [port.partition("/")[0] for port in details["Config"].get("ExposedPorts") or ()]
    return frozenset(int(number) for number in numbers if number.isdecimal())


def _measure_run_time(state: Mapping[str, Any]) -> timedelta:
    if state["Status"] not in ("running", "exited") or not state.get("StartedAt"):
        return timedelta()
    end = datetime.now(UTC) if state["Status"] == "running" else parse_time(state["FinishedAt"])
    return end - parse_time(state["StartedAt"])


def _is_awaiting_health_check(details: Mapping[str, Any]) -> bool:
    state = details["State"]
    health = state.get("Health") or {}
    if state["Status"] != "running" or health.get("Status") != "starting":
        return False
    if details["RestartCount"] or health.get("FailingStreak"):  # each restart of a crash loop is "starting" again
        return False
    nanoseconds = details["Config"].get("Healthcheck") or {}
    due_seconds = sum(
        (nanoseconds.get(name) or 0) / 1e9 or default for name, default in DEFAULT_HEALTH_CHECK_SECONDS.items()
    )
    return _measure_run_time(state) < min(timedelta(seconds=due_seconds), MAX_FIRST_CHECK_WAIT)


def _is_crashing(details: Mapping[str, Any]) -> bool:
    """Return whether an inspected container is waiting to restart, or has failed rather than been stopped."""
    state = details["State"]
    if state["Status"] not in ("exited", "created"):
        return bool(state["Status"] == "restarting")
    has_failed_to_start = bool(state.get("Error"))
    if has_failed_to_start:
        return True
    # Docker would have restarted it after a crash, so someone stopped it.
    if details["HostConfig"]["RestartPolicy"]["Name"] in ALWAYS_RESTART_POLICIES:
        return False
    return bool(state.get("OOMKilled")) or state["ExitCode"] not in STOP_EXIT_CODES


def _find_container_problem(details: Mapping[str, Any]) -> str:
    """Return what is wrong with an inspected container, as a phrase to follow its name, or "" if it is healthy."""
    state = details["State"]
    if state["Status"] == "exited":
        return f"has exited with code {state['ExitCode']}"
    if state["Status"] == "created":
        return "has not started"
    if state["Status"] != "running":
        return f"is {state['Status']}"

    health = state.get("Health") or {}
    health_status = health.get("Status")
    if health_status == "healthy":
        return ""
    if health_status == "starting":
        return "has not passed its health check yet"
    if health_status:
        return "is unhealthy"

    # Without a health check, a recent restart is the sign of a crash loop.
    if details["RestartCount"]:
        uptime = datetime.now(UTC) - parse_time(state["StartedAt"])
        if uptime < CRASH_LOOP_WINDOW:
            return "is restarting"
    return ""


def parse_time(text: str) -> datetime:
    return datetime.fromisoformat(text).astimezone(UTC)
