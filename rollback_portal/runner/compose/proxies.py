"""Finds the proxies that would keep sending requests to a replaced container's old address."""

from __future__ import annotations

import posixpath
import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from fnmatch import fnmatchcase
from functools import cached_property
from pathlib import PurePosixPath

from rollback_portal.runner.compose.container_files import ContainerFiles
from rollback_portal.runner.compose.containers import Container, parse_container
from rollback_portal.runner.compose.engine_api import EngineApi, EngineApiError, Process
from rollback_portal.runner.compose.mounts import iter_change_times
from rollback_portal.runner.compose.project import Project, Role
from rollback_portal.runner.compose.proxy_programs import ProxyConfig, ProxyProgram, identify_program
from rollback_portal.runner.compose.roles import HOST_PATTERN
from rollback_portal.runner.compose.state import ProjectState
from rollback_portal.text import join_names

MAX_READ_SECONDS = 3.0  # for one proxy's configuration
NGINX_WORKER_TITLE = "nginx: worker process"


@dataclass(frozen=True)
class Proxy:
    """A container that keeps the addresses that it resolved for the `upstreams`, which are services.

    `service` is empty for a container outside the project. `obstacle` says why a restart could do harm.
    """

    container: Container
    service: str
    program: ProxyProgram
    upstreams: Sequence[str]
    networks: Collection[str]
    obstacle: str = ""
    may_have_new_config: bool = False

    @property
    def name(self) -> str:
        return self.service or self.container.name

    @property
    def may_restart(self) -> bool:
        return bool(self.service) and not self.obstacle

    def describe(self, *, has_after_switch: bool) -> tuple[str, str]:
        """Return the level and text of the plan's note."""
        fact = f"keeps the address that it resolved for {join_names(self.upstreams)}"
        if self.may_restart:
            return "ok", f"{self.name} {fact}, so it is restarted if that address changes."
        reason = self.obstacle or "it is outside the project"
        text = f"The proxy {self.name} {fact}, but is not restarted, because {reason}."
        if has_after_switch:
            return "ok", f"{text} The after_switch command must reload it."
        return "warning", f"{text} If the address changes, its requests fail until you reload it."


def find_proxies(
    project: Project, state: ProjectState, replaced: Collection[str], restarted: Collection[str] = ()
) -> list[Proxy]:
    """Return the proxies that reach the `replaced` or `restarted` services by name, even through another proxy.

    A replaced service is not itself returned, because it resolves the names again. Raises JobRejectedError.
    """
    inspector = ProxyInspector(project, state)
    candidates = [
        (service, container)
        for service, containers in state.all_containers.items()
        if service in state.classifications and service not in (*replaced, *state.data_stores)
        if state.classifications[service].role is not Role.JOB
        for container in containers
    ]
    candidates += [("", container) for container in inspector.list_outside_containers([*replaced, *restarted])]
    proxies: dict[str, Proxy] = {}
    moving = [service for service in (*replaced, *restarted) if not _has_fixed_address(state, service)]
    while True:
        for service, container in candidates:
            if proxy := inspector.inspect(service, container, moving):
                proxies[container.id] = proxy
        restartable = {proxy.service for proxy in proxies.values() if proxy.may_restart}
        if restartable.issubset(moving):
            return list(proxies.values())
        moving += sorted(restartable.difference(moving))


def _has_fixed_address(state: ProjectState, service: str) -> bool:
    networks = state.config.services[service].get("networks") or {}
    fixed = {name: (options or {}).get("ipv4_address") for name, options in networks.items()}
    current = {address for container in state.all_containers[service] for address in container.addresses.values()}
    return bool(fixed) and set(fixed.values()) == current


@dataclass(frozen=True)
class LoadedProxy:
    """Whose addresses a container's proxy keeps, and whether its mounted configuration is still the loaded one."""

    program: ProxyProgram
    hosts: Collection[str]  # patterns
    startup_hosts: Collection[str]  # those that it needs to start
    obstacle: str
    endpoints: Collection[tuple[str, int]] = ()

    def keeps_any(self, names: Collection[str]) -> bool:
        return any(fnmatchcase(name, host) for name in names for host in self.hosts)


class ProxyInspector:
    """Recognises a proxy by its processes and configuration, never by the name of its service or image."""

    def __init__(self, project: Project, state: ProjectState) -> None:
        self.project = project
        self.project_state = state
        self._loaded: dict[str, LoadedProxy | None] = {}  # by container ID

    @cached_property
    def engine(self) -> EngineApi | None:
        return EngineApi.discover(self.project)

    def list_outside_containers(self, services: Collection[str]) -> list[Container]:
        """Return the running containers that share a network with the services, and belong to none of the project's."""
        all_containers = self.project_state.all_containers
        networks = {name for service in services for container in all_containers[service] for name in container.aliases}
        own_ids = {
            container.id for service in self.project_state.classifications for container in all_containers[service]
        }
        neighbours = map(parse_container, self.project.inspect_network_members(networks))
        return [container for container in neighbours if container.id not in own_ids]

    def inspect(self, service: str, container: Container, moving: Collection[str]) -> Proxy | None:
        """Return the container as a proxy if it has resolved the name of a service in `moving`."""
        names = self._list_reachable_names(container)
        # A proxy that started while its upstream was down has exited, and no one chose to stop it.
        is_in_use = container.is_running or (container.is_crashing and container.has_exited)
        if not is_in_use or not any(names.get(other) for other in moving if other != service):
            return None
        if container.id not in self._loaded:
            self._loaded[container.id] = self._load(service, container)
        loaded = self._loaded[container.id]
        if loaded is None:
            return None
        upstreams = [
            other for other in names if other != service and other in moving and loaded.keeps_any(names[other])
        ]
        if not upstreams:
            return None
        obstacle = loaded.obstacle if service else ""
        containers = self.project_state.all_containers
        required = [other for other in names if other != service and not names[other].isdisjoint(loaded.startup_hosts)]
        stopped = [
            name for name in required if name not in moving and not any(other.is_running for other in containers[name])
        ]
        if service and stopped:
            obstacle = obstacle or f"it cannot start without {join_names(stopped)}"
        return Proxy(
            container,
            service,
            loaded.program,
            upstreams,
            self._list_networks(container),
            obstacle,
            bool(loaded.obstacle),
        )

    def list_upstream_ports(self, service: str) -> set[int]:
        """Return the ports of a service that are named in the configuration of a proxy that is not rolled back."""
        state = self.project_state
        # A service in another's network is reached under that one's name.
        owner = str(state.config.services[service].get("network_mode")).removeprefix("service:")
        upstream = owner if owner in state.classifications else service
        candidates = [
            (other, container) for other in state.list_services(Role.OTHER) for container in state.all_containers[other]
        ]
        candidates += [("", container) for container in self.list_outside_containers([upstream])]
        ports = set()
        for other, container in candidates:
            names = self._list_reachable_names(container)[upstream]
            if container.is_running and names and (loaded := self._load(other, container)):
                ports |= {port for host, port in loaded.endpoints if host in names}
        return ports

    def _list_networks(self, container: Container) -> set[str]:
        """Return its networks, or those of the container whose network namespace it uses."""
        return set(container.aliases) or {
            network
            for containers in self.project_state.all_containers.values()
            for owner in containers
            if container.attached_to & {owner.id, owner.name}
            for network in owner.aliases
        }

    def _list_reachable_names(self, container: Container) -> dict[str, set[str]]:
        """Return the names under which the container can resolve each service."""
        state = self.project_state
        networks = self._list_networks(container)
        names: dict[str, set[str]] = {}
        for service in state.classifications:
            # A service that has no container gets these names back when it starts.
            names[service] = set() if state.all_containers[service] or not networks else {service.lower()}
            for other in state.all_containers[service]:
                for network in networks.intersection(other.aliases):
                    for name in (service, other.name, *other.aliases[network]):
                        names[service] |= {name.lower(), f"{name}.{network}".lower()}
        return names

    def list_processes(self, container: Container) -> list[Process] | None:
        """Return None if the container is stopped, or there is no local socket or `ps` program."""
        with suppress(EngineApiError):
            return self.engine.list_processes(container.id) if self.engine else None
        return None

    def _load(self, service: str, container: Container) -> LoadedProxy | None:
        processes = self.list_processes(container)
        words = container.command_line.split()
        commands = [process.command.split() for process in processes or ()]
        if processes is None:  # the program can be anywhere in a shell command
            commands = [words[index:] for index in range(len(words))]
        command = next(filter(identify_program, commands), [])
        program = identify_program(command)
        if program is None:
            return None
        if self.engine:
            files = ContainerFiles(self.engine, container.id, time.monotonic() + MAX_READ_SECONDS)
            config = ProxyConfig(program, files, container.settings)
            with suppress(EngineApiError):  # the definition is then the only evidence
                config.read(command)
                if config.hosts or (config.statements and not _has_hidden_config(container, program)):
                    has_changed = self._has_changed(container, config, processes or ())
                    obstacle = "its configuration has changed since it was loaded" if has_changed else ""
                    return LoadedProxy(program, config.hosts, config.startup_hosts, obstacle, config.endpoints)
        return self._infer_from_definition(service, container, program)

    def _has_changed(self, container: Container, config: ProxyConfig, processes: Sequence[Process]) -> bool:
        """Return whether a restart would apply a mounted file that the proxy has not loaded."""
        started_at = container.started_at.timestamp() if container.started_at else 0.0
        # A reload replaces nginx's workers. Their age is rounded down to seconds, so take their latest possible start.
        # A script reloads within a second of its edit, and the plan and the run must both count that as loaded.
        ages = [process.age_seconds for process in processes if process.command == NGINX_WORKER_TITLE]
        loaded_at = max(started_at, time.time() - max(ages)) if ages else started_at
        words = container.command_line.split()
        startup_paths = [*config.program.startup_paths, *(word for word in words if word.endswith(".template"))]
        startup_files = {
            file.path: file.modified_at
            for path in startup_paths
            for file in config.container_files.walk(path)
            if not file.is_directory
        }
        # The entrypoint writes these from their templates, just after the container has started.
        rendered_names = {posixpath.basename(path).removesuffix(".template") for path in startup_files}
        loaded_files = {
            path: modified_at
            for path, modified_at in config.modified_at.items()
            if posixpath.basename(path) not in rendered_names
        }
        return any(changed_at > loaded_at for changed_at in _iter_mounted_changes(container, loaded_files)) or any(
            changed_at > started_at for changed_at in _iter_mounted_changes(container, startup_files)
        )

    def _infer_from_definition(self, service: str, container: Container, program: ProxyProgram) -> LoadedProxy:
        """Take the upstreams from `depends_on` and the variables, because the configuration cannot be read."""
        definition = self.project_state.config.services.get(service, {})
        hosts = {host for value in container.settings.values() for host in HOST_PATTERN.findall(value)}
        hosts = {host.lower() for host in hosts.union(definition.get("depends_on") or ())}
        sources = [
            mount.source
            for mount in container.mounts
            if mount.is_bind and any(name in mount.path for name in (*program.executables, ".conf", ".cfg"))
        ]
        started_at = container.started_at.timestamp() if container.started_at else 0.0
        obstacle = "the runner cannot see whether its configuration has changed" if sources else ""
        if self.project.has_local_engine:
            with suppress(OSError):  # the obstacle says so
                times = [changed_at for source in sources for changed_at in iter_change_times(source)]
                has_changed = max(times, default=0.0) > started_at
                obstacle = "its configuration has changed since it started" if has_changed else ""
        return LoadedProxy(program, hosts, hosts, obstacle)


def _has_hidden_config(container: Container, program: ProxyProgram) -> bool:
    """Return whether configuration may be written to a tmpfs, whose files Docker cannot show."""
    directories = {PurePosixPath(path).parent for path in program.default_configs}
    return any(directories.intersection(PurePosixPath(path, "file").parents) for path in container.tmpfs_paths)


def _iter_mounted_changes(container: Container, modified_at: Mapping[str, float]) -> Iterator[float]:
    """Yield when the files that are in a mount were changed."""
    for path, timestamp in modified_at.items():
        mounts = [mount for mount in container.mounts if PurePosixPath(path).is_relative_to(mount.path)]
        if not mounts:
            continue
        yield timestamp
        mount = max(mounts, key=lambda mount: len(mount.path))
        if mount.is_bind:
            # `mv` and `rsync` keep the modification time. If the sandbox hides the path, that time is all there is.
            with suppress(OSError):
                yield from iter_change_times(str(mount.source / PurePosixPath(path).relative_to(mount.path)))
