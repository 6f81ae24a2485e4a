"""Finds what `docker compose up` waits for before it starts the application."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from rollback_portal.runner.compose.containers import Container
from rollback_portal.runner.compose.state import ProjectState

MAX_RESTARTS = 5  # of a job that is restarted on failure


class Blocker(NamedTuple):
    """An unmet `depends_on` condition."""

    service: str
    description: str
    has_failed: bool = False


def serialise_rollout(state: ProjectState) -> dict[str, str]:
    """Describe what keeps the application from starting, for the portal. Empty if it has started or is at fault."""
    services = [name for name in state.containers if name in state.entry_services] or list(state.containers)
    if any(container.is_crashing or container.restarts for name in services for container in state.containers[name]):
        return {}
    blockers = list(dict.fromkeys(blocker for name in services for blocker in _iter_blockers(state, name)))
    for blocker in blockers:
        if blocker.service in state.containers:
            may_be_serving = blocker.service in services
            has_restarted = any(container.restarts for container in state.containers[blocker.service])
            if may_be_serving or has_restarted or blocker.has_failed:
                return {}
    if not blockers:
        return {}
    return {
        "waiting_reason": " ".join(blocker.description for blocker in blockers),
        "stuck_reason": " ".join(blocker.description for blocker in blockers if blocker.has_failed),
    }


def _get_conditions(state: ProjectState, service: str) -> dict[str, str]:
    dependencies = state.config.services.get(service, {}).get("depends_on") or {}
    if not isinstance(dependencies, Mapping):
        return dict.fromkeys(dependencies, "")
    return {name: dependency.get("condition", "") for name, dependency in dependencies.items()}


def _iter_blockers(state: ProjectState, service: str) -> Iterator[Blocker]:
    """Yield what a service that has not started waits for, also indirectly. Compose rejects cycles."""
    containers = state.all_containers.get(service)
    if not containers or any(container.has_started for container in containers):
        return
    for name, condition in _get_conditions(state, service).items():
        if indirect_blockers := list(_iter_blockers(state, name)):
            yield from indirect_blockers
            continue
        for container in state.all_containers.get(name, ()):
            if condition == "service_completed_successfully" and not container.has_completed:
                yield _describe_job(name, container)
            elif condition == "service_healthy" and container.problem:
                has_failed = container.is_unhealthy or _has_failed(container)
                yield Blocker(name, f"Service {name} {container.problem}.", has_failed)


def _describe_job(name: str, container: Container) -> Blocker:
    if container.restarts > MAX_RESTARTS:
        return Blocker(name, f"Job {name} keeps failing.", has_failed=True)
    if container.is_running:  # it may inherit a health check that it never passes
        return Blocker(name, f"Job {name} is running.")
    return Blocker(name, f"Job {name} {container.problem}.", _has_failed(container))


def _has_failed(container: Container) -> bool:
    keeps_crashing = container.is_crashing and container.restarts > MAX_RESTARTS
    return container.has_exited or container.has_failed_to_start or keeps_crashing
