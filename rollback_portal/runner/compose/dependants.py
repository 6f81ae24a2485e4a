"""Finds the services that `docker compose up` would recreate or restart because another one is replaced."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any

from rollback_portal.runner.compose.containers import Container
from rollback_portal.runner.compose.project import Role
from rollback_portal.runner.compose.state import ProjectState
from rollback_portal.runner.targets.base import JobRejectedError
from rollback_portal.text import join_names

NAMESPACE_KEYS = ("network_mode", "ipc", "pid")
MAX_STOP_DURATION = timedelta(minutes=2)  # from when Compose stops a dependant until it replaces the dependency


@dataclass
class Dependants:
    """Maps each affected service to the services that affect it. `skipped` has notes on those that are left alone."""

    recreated: dict[str, list[str]] = field(default_factory=dict)
    restarted: dict[str, list[str]] = field(default_factory=dict)
    skipped: dict[str, str] = field(default_factory=dict)

    def list_notes(self) -> Iterator[tuple[str, str]]:
        for service, causes in self.recreated.items():
            yield (
                "ok",
                f"{service} is attached to {join_names(causes)}, so it is recreated on the image that it runs now.",
            )
        for service, causes in self.restarted.items():
            yield "ok", f"{service} depends on {join_names(causes)}, so it is restarted."
        for text in self.skipped.values():
            yield "warning", text


def find_dependants(state: ProjectState, replaced: Collection[str]) -> Dependants:
    """Return the dependants of the `replaced` services, including indirect ones. Raises JobRejectedError."""
    _require_removable(state, replaced)
    dependants = Dependants()
    services = [name for name in state.classifications if name not in replaced and state.all_containers.get(name)]
    while True:
        count = len(dependants.recreated) + len(dependants.restarted)
        for service in services:
            _classify(state, service, [*replaced, *dependants.recreated], dependants)
        if count == len(dependants.recreated) + len(dependants.restarted):
            return dependants


def _require_removable(state: ProjectState, replaced: Collection[str]) -> None:
    """Podman cannot remove a container whose namespace another one uses, so Compose would stop it and then fail."""
    for owner in replaced:
        if not any(container.is_on_podman for container in state.all_containers.get(owner, ())):
            continue
        sidecars = [
            service
            for service, definition in state.config.services.items()
            if state.all_containers.get(service)
            and any(definition.get(key) == f"service:{owner}" for key in NAMESPACE_KEYS)
        ]
        if sidecars:
            names = " ".join(sidecars)
            raise JobRejectedError(
                f"Podman cannot replace {owner}, because it shares a namespace with {join_names(sidecars)}. Run "
                f"“docker compose rm --stop --force {names}”, roll back, then run “docker compose up -d {names}”."
            )


def _classify(state: ProjectState, service: str, replaced: Collection[str], dependants: Dependants) -> None:
    owners = [other for other in replaced if _is_attached(state, service, other)]
    awaited = [other for other in replaced if _is_waiting_for(state, service, other)]
    causes = [other for other in replaced if _get_dependency(state, service, other).get("restart") or other in awaited]
    # A restarted container gets new namespaces too.
    causes += [other for other in dependants.restarted if _is_attached(state, service, other)]
    if not (owners or causes) or state.classifications[service].role is Role.JOB:
        return
    relation = f"is attached to {join_names(owners)}" if owners else f"depends on {join_names(causes)}"
    command = (
        f"docker compose up -d --no-deps --force-recreate {service}" if owners else f"docker compose restart {service}"
    )
    if service in state.data_stores:
        dependants.skipped[service] = (
            f"The data store {service} {relation}, but is left alone. It may need “{command}”."
        )
    elif not awaited and not any(container.is_active for container in state.all_containers[service]):
        dependants.skipped[service] = (
            f"{service} {relation}, but is not running and is not started. It may need “{command}”."
        )
    elif owners:
        dependants.recreated[service] = owners
        dependants.restarted.pop(service, None)
    else:
        dependants.restarted[service] = causes


def _get_dependency(state: ProjectState, service: str, other: str) -> Mapping[str, Any]:
    dependencies = state.config.services[service].get("depends_on")
    return dependencies.get(other) or {} if isinstance(dependencies, Mapping) else {}


def _is_attached(state: ProjectState, service: str, other: str) -> bool:
    """Return whether the service uses the other's namespaces or volumes, as deployed or as its definition says."""
    definition = state.config.services[service]
    sources = [source.removeprefix("service:").partition(":")[0] for source in definition.get("volumes_from") or ()]
    if other in sources or any(definition.get(key) == f"service:{other}" for key in NAMESPACE_KEYS):
        return True
    names = {name for container in state.all_containers.get(other, ()) for name in (container.id, container.name)}
    return any(container.attached_to & names for container in state.all_containers[service])


def _is_waiting_for(state: ProjectState, service: str, other: str) -> bool:
    """Return whether a failed deployment left the service down, because the other one never became healthy.

    No one chose to stop such a service, and it is often the proxy.
    """
    dependency = _get_dependency(state, service, other)
    unhealthy = [container for container in state.all_containers.get(other, ()) if container.problem]
    if not dependency or not unhealthy or not state.classifications[service].has_evidence:
        return False
    if dependency.get("condition") != "service_healthy" and any(container.has_started for container in unhealthy):
        return False
    return all(
        not container.has_started or (dependency.get("restart") and _was_stopped_for(container, unhealthy))
        for container in state.all_containers[service]
    )


def _was_stopped_for(container: Container, replacements: Collection[Container]) -> bool:
    created_at = min(datetime.fromisoformat(replacement.created_at) for replacement in replacements)
    return container.finished_at is not None and timedelta(0) <= created_at - container.finished_at < MAX_STOP_DURATION
