"""Waits until the containers that a rollback has started are stable."""

from __future__ import annotations

import time
from collections.abc import Collection
from dataclasses import replace
from datetime import UTC, datetime

from rollback_portal.runner.compose.containers import CRASH_LOOP_WINDOW, Container
from rollback_portal.runner.compose.project import Project
from rollback_portal.runner.compose.state import ProjectState

STARTUP_SECONDS = 3.0  # how long a container without a health check must keep running
POLL_SECONDS = 0.5


class HealthWatch:
    """Polls the containers of one switch. All of its waits share `wait_seconds`, and other steps do not use them up.

    `up --wait` is not used, because it fails on one bad reading, and before Compose 5.0.2 on a disabled health check.
    """

    def __init__(self, project: Project, before: ProjectState, wait_seconds: float) -> None:
        self.project = project
        self.before = before
        self.remaining_seconds = wait_seconds
        self.started_at = datetime.now(UTC)

    def wait(self, services: Collection[str]) -> ProjectState:
        """Return the state once the services are stable, one has stopped for good, or the time is up."""
        began = time.monotonic()
        state = self.before.refresh(self.project)
        while True:
            waited_seconds = time.monotonic() - began
            containers = [container for service in services for container in self.list_containers(state, service)]
            if not all(container.is_active for container in containers):
                break
            is_starting = waited_seconds < STARTUP_SECONDS and not all(item.has_health_check for item in containers)
            is_stable = all(
                not container.problem and self._has_outlasted_crashes(container) for container in containers
            )
            if not is_starting and (is_stable or waited_seconds >= self.remaining_seconds):
                break
            time.sleep(POLL_SECONDS)
            state = replace(state, all_containers=self.project.list_containers(state.config))
        self.remaining_seconds -= waited_seconds
        return state

    def list_containers(self, state: ProjectState, service: str) -> list[Container]:
        """Return the service's containers, except replicas that were already stopped while others ran."""
        earlier = self.before.all_containers.get(service, [])
        if not any(container.is_active for container in earlier):
            return state.all_containers[service]
        stopped_ids = {container.id for container in earlier if not container.is_active}
        return [item for item in state.all_containers[service] if item.is_active or item.id not in stopped_ids]

    def find_problem(self, container: Container) -> str:
        """Return what is wrong with a container after a wait, including a crash loop that is between two crashes."""
        if container.problem or self._has_outlasted_crashes(container):
            return container.problem
        # One late crash can leave no time to outlast it, and is not a loop.
        return "" if container.restarts == 1 and container.run_time >= CRASH_LOOP_WINDOW else "keeps restarting"

    def _has_outlasted_crashes(self, container: Container) -> bool:
        """Return whether it has run clearly longer than it did between its crashes, when it can look healthy too."""
        if not container.restarts:
            return True
        age = datetime.now(UTC) - max(self.started_at, datetime.fromisoformat(container.created_at))
        return container.run_time >= CRASH_LOOP_WINDOW + (age - container.run_time) / container.restarts
