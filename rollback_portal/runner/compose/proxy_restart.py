"""Restarts the proxies whose upstreams have got other addresses during a switch."""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence

from rollback_portal.runner.compose.containers import Container
from rollback_portal.runner.compose.project import Project, has_succeeded
from rollback_portal.runner.compose.proxies import Proxy, ProxyInspector
from rollback_portal.runner.compose.proxy_programs import identify_program
from rollback_portal.runner.compose.state import ProjectState
from rollback_portal.runner.protocol import JobResult
from rollback_portal.text import join_names

MAX_START_SECONDS = 10.0
POLL_SECONDS = 0.1

Containers = Mapping[str, list[Container]]  # by service


class ProxyRestart:
    """Tracks the addresses that each proxy has resolved. Methods raise JobRejectedError."""

    def __init__(self, project: Project, before: ProjectState, proxies: Sequence[Proxy]) -> None:
        self.project = project
        self.before = before
        self.proxies = proxies
        self.restarted_services: list[str] = []
        self._inspector = ProxyInspector(project, before)
        self._resolved = {proxy.container.id: _list_addresses(proxy, before.all_containers) for proxy in proxies}
        self._started_at = {proxy.container.id: proxy.container.started_at for proxy in proxies}

    def restart_stale(self) -> JobResult | None:
        """Restart each proxy that has an outdated address. Return the last result of `docker restart`, if it ran."""
        result = None
        for _ in self.proxies:  # a restart can change the address of a proxy that is behind another
            containers = self.project.list_containers(self.before.config)
            stale = self.list_due(containers)
            if not stale:
                break
            for proxy in stale:
                self.project.context.log(f"Restarting {proxy.name}, because {_describe_change(proxy)}")
                self._resolved[proxy.container.id] = _list_addresses(proxy, containers)
                # One that had already crashed may have another fault, which must not fail the rollback.
                if proxy.container.is_running and proxy.service not in self.restarted_services:
                    self.restarted_services.append(proxy.service)
            # A restarted container has new namespaces, so those that share them must follow.
            owners = {name for proxy in stale for name in (proxy.container.id, proxy.container.name)}
            sidecar_ids = [
                container.id
                for service in containers.keys() - self.before.data_stores
                for container in containers[service]
                if container.is_running and container.attached_to & owners
            ]
            for container_ids in filter(None, ([proxy.container.id for proxy in stale], sidecar_ids)):
                result = self.project.run_docker("restart", *container_ids)
                if not has_succeeded(result):
                    return result
            self._wait_until_started(stale)
        return result

    def list_due(self, containers: Containers) -> list[Proxy]:
        return [proxy for proxy in self.proxies if proxy.may_restart and self._is_stale(proxy, containers)]

    def list_reload_advice(self, containers: Containers) -> list[str]:
        """Return a sentence on each proxy that may not be restarted. The runner cannot see every reload."""
        stale = [proxy for proxy in self.proxies if not proxy.may_restart and self._is_stale(proxy, containers)]
        return [
            f"Reload the proxy {proxy.name} unless that was done, because {_describe_change(proxy)}." for proxy in stale
        ]

    def _is_stale(self, proxy: Proxy, containers: Containers) -> bool:
        # nginx and HAProxy exit if they cannot resolve a name, so wait until every upstream has an address.
        if not all(any(container.addresses for container in containers[service]) for service in proxy.upstreams):
            return False
        addresses = _list_addresses(proxy, containers)
        if proxy.service:
            container = _find_container(proxy, containers)
            if container is None:  # the after_switch command has replaced it
                return False
            has_restarted = container.started_at != self._started_at[container.id]
            if has_restarted and container.is_running and _has_started_last(proxy, container, containers):
                self._resolved[container.id] = addresses
            elif container.is_crashing and container.has_exited:
                return not has_restarted or not _has_started_last(proxy, container, containers)
        return addresses != self._resolved[proxy.container.id]

    def _wait_until_started(self, proxies: Sequence[Proxy]) -> None:
        """Wait until the entrypoints have started the proxies, because the after_switch command may signal them."""
        deadline = time.monotonic() + MAX_START_SECONDS
        for proxy in proxies:
            # There is no list once the container has stopped, which the health check reports.
            while (processes := self._inspector.list_processes(proxy.container)) and time.monotonic() < deadline:
                if any(identify_program(process.command.split()) for process in processes):
                    break
                time.sleep(POLL_SECONDS)


def _describe_change(proxy: Proxy) -> str:
    return f"the address of {join_names(proxy.upstreams, 'or')} has changed"


def _find_container(proxy: Proxy, containers: Containers) -> Container | None:
    return next((container for container in containers[proxy.service] if container.id == proxy.container.id), None)


def _list_addresses(proxy: Proxy, containers: Containers) -> set[tuple[str, str]]:
    return {
        (service, address)
        for service in proxy.upstreams
        for container in containers[service]
        for network, address in container.addresses.items()
        if network in proxy.networks
    }


def _has_started_last(proxy: Proxy, container: Container, containers: Containers) -> bool:
    upstreams = [upstream for service in proxy.upstreams for upstream in containers[service]]
    return all(
        upstream.started_at is None or (container.started_at is not None and upstream.started_at < container.started_at)
        for upstream in upstreams
    )
