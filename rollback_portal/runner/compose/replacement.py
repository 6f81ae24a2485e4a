"""Replaces the containers of a planned rollback, and verifies them."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from contextlib import nullcontext

from rollback_portal.runner.compose.containers import Container
from rollback_portal.runner.compose.health import HealthWatch
from rollback_portal.runner.compose.images import ImageName
from rollback_portal.runner.compose.private_files import create_private_file
from rollback_portal.runner.compose.project import describe_failure, has_succeeded
from rollback_portal.runner.compose.proxy_restart import ProxyRestart
from rollback_portal.runner.compose.rollback import Rollback
from rollback_portal.runner.compose.state import ProjectState
from rollback_portal.runner.compose.up_override import build_up_override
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
    """Performs a rollback. Containers have `wait_seconds` to become healthy, and a service's hooks as long to end."""

    def __init__(self, rollback: Rollback, wait_seconds: int) -> None:
        self.rollback = rollback
        self.project = rollback.project
        self.before = rollback.project_state
        self.health = HealthWatch(self.project, self.before, wait_seconds)
        self.hook_seconds = wait_seconds
        self.failed_hooks: list[str] = []  # their services
        self.has_created_containers = False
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

    def edit_project(self) -> str:
        """Edit the files and move the tags. Return why a tag failed, or "". Raises JobRejectedError for the files."""
        rollback = self.rollback
        with rollback.restore.apply() if rollback.restore else nullcontext():
            rollback.edits.apply()
        for _level, note in rollback.list_edit_notes():
            self.project.context.log(note)
        return rollback.edits.apply_tags()

    def create_containers(self) -> str:
        """Replace the containers without starting them. Return an error, or "". Raises UnfinishedCommandError."""
        self.has_created_containers = True
        return self._run_up(self.rollback.recreated_services, "--force-recreate", "--no-start")

    def execute(
        self, after_switch: Callable[[], str] | None = None, cut_over: Callable[[Replacement], None] | None = None
    ) -> JobResult:
        """Edit the project, replace the containers, call `after_switch` and wait until they are healthy.

        `cut_over` calls `edit_project` and `create_containers` itself, between the steps of a database's restore.
        """
        failure = cut_over(self) if cut_over else self.edit_project()
        try:
            if failure:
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
        if not self.rollback.hooks.tokens and not self._list_health_dependencies(services):
            return self._run_up(services, "--no-recreate" if self.has_created_containers else "--force-recreate")
        failure = "" if self.has_created_containers else self.create_containers()
        pending = list(services)
        while pending and not failure:
            batch = self._select_next_to_start(pending)
            failure = self._wait_for_dependencies(batch) or self._start(batch)
            pending = [service for service in pending if service not in batch]
        return failure

    def _select_next_to_start(self, pending: Sequence[str]) -> list[str]:
        """Return services whose dependencies have started. Those that await health come last, after its sidecars."""
        definitions = self.rollback.config.services
        ready = [
            service for service in pending if set(pending).isdisjoint(definitions[service].get("depends_on") or ())
        ]
        batch = [service for service in ready if not self._list_health_dependencies([service])] or ready
        # A service with hooks starts alone, because a failed hook makes Compose cancel those of other services.
        return [service for service in batch if service not in self.rollback.hooks.tokens] or batch[:1]

    def _wait_for_dependencies(self, services: Collection[str]) -> str:
        awaited = [name for name in self._list_health_dependencies(services) if name not in self.unhealthy_dependants]
        return " ".join(self._list_problems(self.health.wait(awaited), awaited).values()) if awaited else ""

    def _start(self, services: Sequence[str]) -> str:
        """Start containers that have been created, without their hooks if those fail. Return an error, or ""."""
        service, hooks = services[0], self.rollback.hooks
        if service not in hooks.tokens:
            return self._run_up(services, "--no-recreate")
        if not hooks.are_skipped:
            failure = self._run_up(services, "--no-recreate", timeout_seconds=self.hook_seconds)
            containers = self.project.list_containers(self.rollback.config)[service] if failure else []
            if not failure or any(container.has_started or container.has_failed_to_start for container in containers):
                return failure
            self.project.context.log(f"A pre_start hook of {service} failed or hung. Starting {service} without hooks")
            self.failed_hooks.append(service)
        return self._run_up(services, "--no-recreate", without_hooks=services)

    def _list_health_dependencies(self, services: Collection[str]) -> list[str]:
        """Return the recreated services that must be healthy before `services` start."""
        dependencies = [self.rollback.config.services[service].get("depends_on") or {} for service in services]
        return [
            name
            for name in self.rollback.recreated_services
            if any(entries.get(name, {}).get("condition") == "service_healthy" for entries in dependencies)
        ]

    def _run_up(
        self, services: Sequence[str], *options: str, without_hooks: Collection[str] = (), timeout_seconds: int = 0
    ) -> str:
        arguments = ["up", "--detach", "--no-deps", "--no-build", "--pull=never", *options]
        arguments += [f"--scale={name}={count}" for name in services if (count := self.before.count_replicas(name))]
        text = build_up_override(self._pin_sidecar_images(), self.rollback.kept_resources, without_hooks)
        with create_private_file(self.project.context.state_directory, text) if text else nullcontext() as path:
            arguments += ["--", *services]
            result = self.project.run_compose(*arguments, extra_file=path, timeout_seconds=timeout_seconds)
        return _check_result("docker compose up", result)

    def _pin_sidecar_images(self) -> dict[str, str]:
        """Return the running image of each recreated dependant for which the project now names another."""
        services = [service for service in self.dependants if service in self.rollback.dependants.recreated]
        local_images = self.project.list_local_images() if services else {}
        pins = {}
        for service in services:
            container = self.before.all_containers[service][0]
            if local_images.get(ImageName.parse(self.rollback.config.get_image(service)).key) != container.image_id:
                has_same_name = local_images.get(ImageName.parse(container.image_name).key) == container.image_id
                pins[service] = container.image_name if has_same_name else container.image_id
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
        for service in self.failed_hooks:
            summary += f" A pre_start hook of {service} failed or hung, so the runner skipped its remaining hooks."
        problems = self._list_problems(state, services)
        tolerated = [
            name
            for name in self.unhealthy_dependants
            if name in problems and _select_active(state.all_containers[name])
        ]
        problem = state.problem or " ".join(problems[name] for name in problems if name not in tolerated)
        if not (failure or problem) and state.image_ids == self.rollback.expected_image_ids:
            if stopped := self.rollback.stopped_services:  # someone may have stopped them after the plan was made
                summary += f" Stopped before the rollback, and started: {', '.join(stopped)}."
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
