"""Replaces the containers of a planned rollback, and verifies them."""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Collection, Mapping
from contextlib import ExitStack, nullcontext

from rollback_portal.runner.compose.containers import Container
from rollback_portal.runner.compose.images import ImageName
from rollback_portal.runner.compose.private_files import create_private_file
from rollback_portal.runner.compose.project import describe_failure, has_succeeded
from rollback_portal.runner.compose.rollback import Rollback
from rollback_portal.runner.compose.state import ProjectState
from rollback_portal.runner.protocol import JobResult, JobStatus
from rollback_portal.runner.targets.base import JobRejectedError
from rollback_portal.text import join_names

STARTUP_SECONDS = 3.0  # how long a container without a health check must keep running
POLL_SECONDS = 0.5
UNFINISHED_STATUSES = (JobStatus.TIMED_OUT, JobStatus.STOPPED, JobStatus.INTERRUPTED)


class Replacement:
    """Performs a rollback. Containers have `wait_seconds` to become healthy."""

    def __init__(self, rollback: Rollback, wait_seconds: int) -> None:
        self.rollback = rollback
        self.project = rollback.project
        self.before = rollback.project_state
        self.wait_seconds = wait_seconds
        dependants = [*rollback.dependants.recreated, *rollback.dependants.restarted]
        self.dependants = [service for service in dependants if service not in self.before.containers]
        # A health check that already fails may never pass, which must not make every rollback fail.
        self.unhealthy_dependants = [
            service
            for service in self.dependants
            if any(container.is_unhealthy for container in self.before.all_containers[service])
        ]

    def execute(self, after_switch: Callable[[], str] | None = None) -> JobResult:
        """Edit the project, replace the containers, call `after_switch` and wait until they are healthy."""
        rollback = self.rollback
        with rollback.restore.apply() if rollback.restore else nullcontext():
            rollback.edits.apply()
        for _level, note in rollback.list_edit_notes():
            self.project.context.log(note)
        failure = rollback.edits.apply_tags()  # empty on success
        try:
            if not failure and rollback.recreated_services:
                for command, start in (("docker compose up", self._recreate), ("docker restart", self._restart)):
                    result = start()
                    if result and result.status in UNFINISHED_STATUSES:
                        return JobResult(result.status, result.message)  # so the containers are not verified
                    if result and not has_succeeded(result):
                        failure = failure or describe_failure(command, result)
            if after_switch and not failure:
                failure = after_switch()
            return self._verify(failure)  # also after an error, to report what is running now
        except JobRejectedError as error:  # changes were made, so report a failure instead of a rejection
            return JobResult(
                JobStatus.FINISHED, f"The containers could not be checked afterwards. {error}", exit_code=1
            )

    def _recreate(self) -> JobResult:
        """Run one `up` for the application and its sidecars, because its health can depend on them."""
        services = self.rollback.recreated_services
        arguments = ["up", "--detach", "--no-deps", "--no-build", "--pull=never", "--force-recreate"]
        # The containers may need the after_switch command to become healthy.
        if set(services).isdisjoint(self.unhealthy_dependants) and not self.rollback.after_switch:
            arguments += ["--wait", f"--wait-timeout={self.wait_seconds}"]
        arguments += [f"--scale={name}={count}" for name in services if (count := self.before.count_replicas(name))]
        with ExitStack() as stack:
            pins_file = None
            if pins := self._pin_sidecar_images():
                text = json.dumps({"services": pins})
                pins_file = stack.enter_context(create_private_file(self.project.context.state_directory, text))
            return self.project.run_compose(*arguments, "--", *services, extra_file=pins_file)

    def _pin_sidecar_images(self) -> dict[str, dict[str, str]]:
        """Return the running image of each recreated dependant for which the project now names another."""
        services = [service for service in self.dependants if service in self.rollback.dependants.recreated]
        local_images = self.project.list_local_images() if services else {}
        pins = {}
        for service in services:
            container = self.before.all_containers[service][0]
            if local_images.get(ImageName.parse(self.rollback.config.get_image(service)).key) != container.image_id:
                has_same_name = local_images.get(ImageName.parse(container.image_name).key) == container.image_id
                pins[service] = {"image": container.image_name if has_same_name else container.image_id}
        return pins

    def _restart(self) -> JobResult | None:
        """Restart the dependants whose dependencies run. A proxy such as nginx cannot start without its upstream."""
        if not self.rollback.dependants.restarted:
            return None
        containers = self.before.refresh(self.project).all_containers
        container_ids = []
        for service, causes in self.rollback.dependants.restarted.items():
            if all(cause in self.dependants or _select_active(containers[cause]) for cause in causes):
                self.project.context.log(f"Restarting {service}")
                container_ids += [
                    container.id for container in _select_active(containers[service]) or containers[service]
                ]
        return self.project.run_docker("restart", *container_ids) if container_ids else None

    def _verify(self, failure: str) -> JobResult:
        """Check the containers after the switch and return the job's result. `failure` is an earlier error, or ""."""
        state = self.before.refresh(self.project) if failure else self._wait_for_health()
        release = self.rollback.release
        summary = state.describe(self.rollback.labels)
        problems = self._list_dependant_problems(state)
        tolerated = [
            name
            for name in self.unhealthy_dependants
            if name in problems and _select_active(state.all_containers[name])
        ]
        problem = state.problem or " ".join(problems[name] for name in problems if name not in tolerated) or failure
        if not problem and state.image_ids == self.rollback.expected_image_ids:
            if tolerated:
                summary += f" As before the rollback, the health check of {join_names(tolerated)} does not pass."
            return JobResult(JobStatus.FINISHED, f"Switched to {release.version}. {summary}", exit_code=0)
        message = (
            f"{release.version} did not become healthy. {problem} {summary} "
            "The previous containers were not restored, and the edits to the project remain."
        )
        return JobResult(JobStatus.FINISHED, message, exit_code=1, data={"changed": True})

    def _wait_for_health(self) -> ProjectState:
        """Return the state once the containers' health is known. Docker has no command that waits for a restart."""
        deadline = time.monotonic() + self.wait_seconds
        services = [*self.rollback.recreated_services, *self.rollback.dependants.restarted]
        awaited = [service for service in services if service not in self.unhealthy_dependants]
        state = self.before.refresh(self.project)
        if any(not container.has_health_check for container in _list_containers(state.all_containers, services)):
            # Without a health check, wait to see whether the container keeps running.
            time.sleep(STARTUP_SECONDS)
            state = self.before.refresh(self.project)
        while time.monotonic() < deadline and any(
            container.is_starting for container in _list_containers(state.all_containers, awaited)
        ):
            time.sleep(POLL_SECONDS)
            state = self.before.refresh(self.project)
        return state

    def _list_dependant_problems(self, state: ProjectState) -> dict[str, str]:
        problems = {}
        for service in self.dependants:
            earlier = self.before.all_containers[service]
            stopped_ids = {container.id for container in earlier if not container.is_active and _select_active(earlier)}
            containers = [container for container in state.all_containers[service] if container.id not in stopped_ids]
            problem = (
                next(filter(None, (container.problem for container in containers)), "")
                if containers
                else "has no container"
            )
            if problem:
                problems[service] = f"Service {service} {problem}."
        return problems


def _select_active(containers: Collection[Container]) -> list[Container]:
    return [container for container in containers if container.is_active]


def _list_containers(containers: Mapping[str, list[Container]], services: Collection[str]) -> list[Container]:
    return [container for service in services for container in containers[service]]
