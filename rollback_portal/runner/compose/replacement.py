"""Replaces the containers of a planned rollback, and verifies them."""

from __future__ import annotations

import json
from collections.abc import Callable, Collection, Sequence
from contextlib import ExitStack, nullcontext

from rollback_portal.runner.compose.containers import Container
from rollback_portal.runner.compose.health import HealthWatch
from rollback_portal.runner.compose.images import ImageName
from rollback_portal.runner.compose.private_files import create_private_file
from rollback_portal.runner.compose.project import describe_failure, has_succeeded
from rollback_portal.runner.compose.proxy_restart import ProxyRestart
from rollback_portal.runner.compose.rollback import Rollback
from rollback_portal.runner.compose.state import ProjectState
from rollback_portal.runner.protocol import JobResult, JobStatus
from rollback_portal.runner.targets.base import JobRejectedError
from rollback_portal.text import join_names

UNFINISHED_STATUSES = (JobStatus.TIMED_OUT, JobStatus.STOPPED, JobStatus.INTERRUPTED)


class UnfinishedCommandError(Exception):
    """The job ran out of time or was stopped, so the containers cannot be verified."""

    def __init__(self, result: JobResult) -> None:
        super().__init__(result.message)
        self.result = JobResult(result.status, result.message)


class Replacement:
    """Performs a rollback. Containers have `wait_seconds` to become healthy."""

    def __init__(self, rollback: Rollback, wait_seconds: int) -> None:
        self.rollback = rollback
        self.project = rollback.project
        self.before = rollback.project_state
        self.health = HealthWatch(self.project, self.before, wait_seconds)
        dependants = [*rollback.dependants.recreated, *rollback.dependants.restarted]
        self.dependants = [service for service in dependants if service not in self.before.containers]
        proxies = [proxy for proxy in rollback.proxies if proxy.service not in dependants]
        self.proxies = ProxyRestart(self.project, self.before, proxies)
        # A health check that already fails may never pass, which must not make every rollback fail.
        self.unhealthy_dependants = [
            service
            for service in dict.fromkeys([*self.dependants, *(proxy.service for proxy in proxies if proxy.may_restart)])
            if any(container.is_unhealthy for container in self.before.all_containers[service])
        ]

    def execute(self, after_switch: Callable[[], str] | None = None) -> JobResult:
        """Edit the project, replace the containers, call `after_switch` and wait until they are healthy."""
        rollback = self.rollback
        with rollback.restore.apply() if rollback.restore else nullcontext():
            rollback.edits.apply()
        for _level, note in rollback.list_edit_notes():
            self.project.context.log(note)
        try:
            if failure := rollback.edits.apply_tags():
                return self._verify(failure)
            failure = self._recreate()
            is_restart_deferred = self._can_defer_restart()
            if not is_restart_deferred:
                failure = self._restart(failure)
            # The command may not reload the proxies, or may take long, so they do not wait for it.
            failure = self._restart_proxies(failure)
            if after_switch and not failure:  # the containers may need it to become healthy
                failure = after_switch()
            if is_restart_deferred:
                failure = self._restart(failure)
            if after_switch or is_restart_deferred:  # either can have changed an address
                failure = self._restart_proxies(failure)
            return self._verify(failure)  # also after an error, to report what is running now
        except UnfinishedCommandError as error:
            return error.result
        except JobRejectedError as error:  # changes were made, so report a failure instead of a rejection
            return JobResult(
                JobStatus.FINISHED, f"The containers could not be checked afterwards. {error}", exit_code=1
            )

    def _recreate(self) -> str:
        """Replace and start the containers of the application and its sidecars. Return an error, or "".

        Compose gives up on a `service_healthy` dependency after one bad reading, so the runner waits for those itself.
        """
        services = self.rollback.recreated_services
        if not services:
            return ""
        startable = self._list_startable(services, healthy=())
        if startable == services:
            return self._run_up(services, "--force-recreate")
        if failure := self._run_up(services, "--force-recreate", "--no-start"):
            return failure
        while not (failure := self._run_up(startable, "--no-recreate")) and startable != services:
            awaited = [service for service in self._list_health_dependencies(services) if service in startable]
            state = self.health.wait(awaited)
            if problems := self._list_problems(state, awaited):
                return " ".join(problems.values())
            startable = self._list_startable(services, healthy=awaited)
        return failure

    def _list_startable(self, services: Sequence[str], healthy: Collection[str]) -> list[str]:
        """Return the services that do not wait, even indirectly, for the health of one that is not in `healthy`."""
        blocked: set[str] = set()
        for _ in services:  # enough passes for the longest chain
            blocked = {
                service
                for service in services
                if blocked.intersection(self.rollback.config.services[service].get("depends_on") or ())
                or set(self._list_health_dependencies([service])).difference(healthy)
            }
        return [service for service in services if service not in blocked]

    def _list_health_dependencies(self, services: Collection[str]) -> list[str]:
        """Return the recreated services that must be healthy before `services` start."""
        dependencies = [self.rollback.config.services[service].get("depends_on") or {} for service in services]
        return [
            name
            for name in self.rollback.recreated_services
            if any(entries.get(name, {}).get("condition") == "service_healthy" for entries in dependencies)
        ]

    def _run_up(self, services: Sequence[str], *options: str) -> str:
        arguments = ["up", "--detach", "--no-deps", "--no-build", "--pull=never", *options]
        arguments += [f"--scale={name}={count}" for name in services if (count := self.before.count_replicas(name))]
        with ExitStack() as stack:
            pins_file = None
            if pins := self._pin_sidecar_images():
                text = json.dumps({"services": pins})
                pins_file = stack.enter_context(create_private_file(self.project.context.state_directory, text))
            result = self.project.run_compose(*arguments, "--", *services, extra_file=pins_file)
        return _check_result("docker compose up", result)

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

    def _can_defer_restart(self) -> bool:
        """Return whether the dependants to restart must wait for a health check, and keep running until then."""
        services = self.rollback.dependants.restarted
        are_running = all(_select_active(self.before.all_containers[service]) for service in services)
        return are_running and bool(self._list_health_dependencies(services))

    def _restart(self, failure: str) -> str:
        """Restart the dependants whose dependencies run. Return the earlier `failure`, or else its own or "".

        A proxy such as nginx cannot start without its upstream.
        """
        restarted = self.rollback.dependants.restarted
        if not restarted:
            return failure
        containers = self.health.wait([] if failure else self._list_health_dependencies(restarted)).all_containers
        container_ids = []
        for service, causes in restarted.items():
            if all(cause in self.dependants or _select_active(containers[cause]) for cause in causes):
                self.project.context.log(f"Restarting {service}")
                container_ids += [
                    container.id for container in _select_active(containers[service]) or containers[service]
                ]
        if not container_ids:
            return failure
        restart_failure = _check_result("docker restart", self.project.run_docker("restart", *container_ids))
        return failure or restart_failure

    def _restart_proxies(self, failure: str) -> str:
        """Restart the proxies that have an outdated address. Return the earlier `failure`, or else its own or ""."""
        result = self.proxies.restart_stale()
        restart_failure = _check_result("docker restart", result) if result else ""
        return failure or restart_failure

    def _wait_for_health(self, failure: str) -> tuple[ProjectState, list[str]]:
        """Return the state, and the services that the switch has started."""
        rollback = self.rollback
        services = [*rollback.recreated_services, *rollback.dependants.restarted, *self.proxies.restarted_services]
        awaited = [service for service in services if service not in self.unhealthy_dependants]
        return self.health.wait([] if failure else awaited), services

    def _verify(self, failure: str) -> JobResult:
        """Wait for the containers' health and return the job's result. `failure` is an earlier error, or ""."""
        state, services = self._wait_for_health(failure)
        if self.proxies.list_due(state.all_containers):  # as when an upstream has crashed once while starting
            failure = self._restart_proxies(failure)
            state, services = self._wait_for_health(failure)
        release = self.rollback.release
        summary = " ".join(
            [*self.proxies.list_reload_advice(state.all_containers), state.describe(self.rollback.labels)]
        )
        problems = self._list_problems(state, services)
        tolerated = [
            name
            for name in self.unhealthy_dependants
            if name in problems and _select_active(state.all_containers[name])
        ]
        problem = state.problem or " ".join(problems[name] for name in problems if name not in tolerated)
        if not (failure or problem) and state.image_ids == self.rollback.expected_image_ids:
            if tolerated:
                summary += f" As before the rollback, the health check of {join_names(tolerated)} does not pass."
            return JobResult(JobStatus.FINISHED, f"Switched to {release.version}. {summary}", exit_code=0)
        reasons = problem if failure in problem else f"{failure} {problem}".strip()
        message = (
            f"{release.version} did not become healthy. {reasons} {summary} "
            "The previous containers were not restored, and the edits to the project remain."
        )
        return JobResult(JobStatus.FINISHED, message, exit_code=1, data={"changed": True})

    def _list_problems(self, state: ProjectState, services: Collection[str]) -> dict[str, str]:
        problems = {}
        for service in services:
            containers = self.health.list_containers(state, service)
            problem = next(filter(None, map(self.health.find_problem, containers)), "")
            if problem or not containers:
                problems[service] = f"Service {service} {problem or 'has no container'}."
        return problems


def _check_result(command: str, result: JobResult) -> str:
    """Return the command's error, or "". Raises UnfinishedCommandError."""
    if result.status in UNFINISHED_STATUSES:
        raise UnfinishedCommandError(result)
    return "" if has_succeeded(result) else describe_failure(command, result)


def _select_active(containers: Collection[Container]) -> list[Container]:
    return [container for container in containers if container.is_active]
