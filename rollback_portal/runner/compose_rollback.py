"""Checks and performs the switch of a Compose project to one release."""

from __future__ import annotations

import os
import time
from collections.abc import Iterator, Mapping

from rollback_portal.runner.compose_edits import plan_edits
from rollback_portal.runner.compose_files import require_writable
from rollback_portal.runner.compose_history import History, Release
from rollback_portal.runner.compose_images import ImageName
from rollback_portal.runner.compose_project import Project, describe_failure, has_succeeded
from rollback_portal.runner.compose_state import ProjectState
from rollback_portal.runner.protocol import JobResult, JobStatus
from rollback_portal.runner.targets import JobRejectedError

STARTUP_SECONDS = 3.0  # how long a container without a health check must keep running


class Rollback:
    """A checked switch to a release. Raises JobRejectedError.

    Creating it pulls missing images, unless `local_images` states which ones to assume on the server.
    """

    def __init__(
        self,
        project: Project,
        state: ProjectState,
        history: History,
        release: Release,
        *,
        local_images: Mapping[str, str] | None = None,
    ) -> None:
        self.project, self.project_state, self.release = project, state, release
        self.images = {service: image for service, image in release.images.items() if service in state.containers}
        if not self.images:
            raise JobRejectedError(f"None of the services of {release.version} is still part of the project.")
        known_images = [image for entry in history.list_releases() for image in entry.images.values()]
        self.labels = {image.id: image.label for image in known_images}
        unchanged = [service for service, image in self.images.items() if state.get_image_ids(service) == {image.id}]
        self.restarted_services = [
            service
            for service in self.images
            if service not in unchanged or any(container.problem for container in state.containers[service])
        ]
        self._check_files_in_use()
        local_images = local_images or self._pull_missing_images()
        names = [ImageName.parse(image.name).key for image in {image.id: image for image in known_images}.values()]
        moving_names = {name for name in names if names.count(name) > 1}
        self.edits = plan_edits(project, self.images, unchanged, local_images, moving_names)
        require_writable(self.edits.build_files())
        self.config = self.edits.preview()
        if unresolved := self.edits.list_unresolved(self.config):
            raise JobRejectedError(f"Compose ignores the hold for {', '.join(unresolved)}. Upgrade Compose.")
        self.changed_variables = self._compare_environment()

    @property
    def expected_image_ids(self) -> dict[str, str]:
        """The image of each service afterwards. Services that the release does not have keep theirs."""
        current = {
            service: containers[0].image_id
            for service, containers in self.project_state.containers.items()
            if containers
        }
        return current | {service: image.id for service, image in self.images.items()}

    def list_notes(self) -> list[tuple[str, str]]:
        """Return the plan's notes: what changes, what does not, and how the next deployment is affected."""
        notes = []
        for service in self.restarted_services:
            current = self.project_state.describe_service(service, self.labels)
            notes.append(("ok", f"{service}: {current} → {self.images[service].label}. The image is on the server."))
        if self.restarted_services:
            services = ", ".join(self.restarted_services)
            notes.append(("warning", f"Expect a short outage while the containers of {services} are replaced."))
        notes += [("warning", warning) for warning in self._list_warnings()]
        if untouched := sorted(set(self.config.services) - set(self.restarted_services)):
            notes.append(("ok", f"Not changed or restarted: {', '.join(untouched)}."))
        return notes + self.edits.list_notes()

    def execute(self, wait_seconds: int) -> JobResult:
        """Edit the project, replace the containers and wait until they are healthy."""
        self.edits.apply()
        for _, note in self.edits.list_notes():
            self.project.context.log(note)
        failure = self.edits.apply_tags()
        if not failure and self.restarted_services:
            result = self.project.run_compose(*self._build_up_arguments(wait_seconds))
            if result.status in (JobStatus.TIMED_OUT, JobStatus.STOPPED, JobStatus.INTERRUPTED):
                return result
            failure = "" if has_succeeded(result) else describe_failure("docker compose up", result)
        try:
            return self._verify(failure)
        except JobRejectedError as error:  # too late to reject the job
            return JobResult(JobStatus.FINISHED, f"The containers could not be checked afterwards. {error}", 1)

    def _build_up_arguments(self, wait_seconds: int) -> list[str]:
        counts = {service: len(self.project_state.containers[service]) for service in self.restarted_services}
        return [
            *("up", "--detach", "--wait", f"--wait-timeout={wait_seconds}"),
            *("--no-deps", "--no-build", "--pull=never", "--force-recreate"),
            *(f"--scale={service}={count}" for service, count in counts.items() if count > 1),
            *("--", *self.restarted_services),
        ]

    def _verify(self, failure: str) -> JobResult:
        state = ProjectState.read(self.project)
        containers = [container for service in self.restarted_services for container in state.containers[service]]
        if not failure and not all(container.has_health_check for container in containers):
            time.sleep(STARTUP_SECONDS)
            state = ProjectState.read(self.project)
        summary = state.describe(self.labels)
        if not failure and not state.problem and state.image_ids == self.expected_image_ids:
            return JobResult(JobStatus.FINISHED, f"Switched to {self.release.version}. {summary}", 0)
        message = (
            f"{self.release.version} did not become healthy. {state.problem or failure} {summary} "
            "The previous containers were not restored, and the edits to the project remain."
        )
        return JobResult(JobStatus.FINISHED, message, 1, data={"changed": True})

    def _pull_missing_images(self) -> dict[str, str]:
        local_images = self.project.list_local_images()
        for service, image in self.images.items():
            if image.id in local_images:
                continue
            problem = f"The image {image.label} of {service} is no longer on the server"
            if not image.digest:
                raise JobRejectedError(f"{problem}, and it did not come from a registry. Select another target.")
            if not has_succeeded(result := self.project.run_docker("pull", image.digest, capture=False)):
                raise JobRejectedError(f"{problem}. {describe_failure('docker pull', result)}")
            local_images = self.project.list_local_images()
            if image.id not in local_images:
                raise JobRejectedError(f"{problem}, and its digest now resolves to an image with another ID.")
        return local_images

    def _check_files_in_use(self) -> None:
        """Reject the job if it would recreate a container without one of the Compose files it was started with."""
        files = {os.path.realpath(path) for path in self.project.list_files().loaded}
        for service in self.restarted_services:
            for path in (
                path for container in self.project_state.containers[service] for path in container.config_files
            ):
                if os.path.exists(path) and os.path.realpath(path) not in files:
                    raise JobRejectedError(
                        f"Service {service} was started with {path}, which the runner does not load. "
                        "List the project's Compose files in “files” in the runner's configuration."
                    )

    def _compare_environment(self) -> list[str]:
        """Return the variables whose value would change. Reject the job if one would lose its value."""
        changed = set()
        for service in self.restarted_services:
            for container in self.project_state.containers[service][:1]:
                for name, value in (self.config.services[service].get("environment") or {}).items():
                    running_value = container.environment.get(name, "")
                    if running_value and value == "":
                        raise JobRejectedError(
                            f"{name} is set in the running container of {service}, but would be empty after the "
                            f"rollback. Set it in {self.project.env_path} or in the runner's configuration."
                        )
                    expected_values = (running_value, running_value.replace("$", "$$"), *self.edits.variables.values())
                    if (value or "") not in expected_values:
                        changed.add(name)
        return sorted(changed)

    def _list_warnings(self) -> Iterator[str]:
        version = self.release.version
        if added := sorted(set(self.project_state.containers) - set(self.images)):
            yield f"Not part of {version}, and left on the current image: {', '.join(added)}."
        if removed := sorted(set(self.release.images) - set(self.images)):
            yield f"Part of {version}, but no longer in the project and not restored: {', '.join(removed)}."
        if self.changed_variables:
            yield f"These variables will differ from the running containers: {', '.join(self.changed_variables)}."
        if self.release.has_served is None:
            yield f"The runner has never seen {version} healthy on this server."
        for service in self.restarted_services:
            definition, containers = self.config.services[service], self.project_state.containers[service]
            if not definition.get("healthcheck") and not any(container.has_health_check for container in containers):
                yield f"Service {service} has no health check, so the runner only verifies that it keeps running."
            if any(mount["type"] == "volume" and not mount.get("read_only") for mount in definition.get("volumes", ())):
                yield f"Service {service} writes to a volume. {version} must be able to read its current data."
