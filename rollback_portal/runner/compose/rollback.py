"""Checks and performs the switch of a Compose project to one release."""

from __future__ import annotations

import os
import time
from collections.abc import Iterator, Mapping
from contextlib import nullcontext

from rollback_portal.runner.compose.configuration import format_variable_names
from rollback_portal.runner.compose.edits import plan_edits
from rollback_portal.runner.compose.files import require_writable
from rollback_portal.runner.compose.history import History, Release
from rollback_portal.runner.compose.images import ImageName
from rollback_portal.runner.compose.project import Project, Role, describe_failure, has_succeeded
from rollback_portal.runner.compose.restore import ConfigurationRestore
from rollback_portal.runner.compose.roles import CORRECTION_ADVICE
from rollback_portal.runner.compose.state import ProjectState
from rollback_portal.runner.protocol import ComposeDeployMode, JobResult, JobStatus
from rollback_portal.runner.targets.base import JobRejectedError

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
        restore: ConfigurationRestore | None = None,
    ) -> None:
        """Plan the switch to `release` and check that it can be made. Raises JobRejectedError if not.

        `local_images` maps image names to IDs. If it is omitted, Docker is queried and missing images are pulled.
        Without `restore`, the configuration is left as it is.
        """
        self.project = project
        self.project_state = state
        self.release = release
        self.restore = restore
        self._kept_variables = history.configurations.compare(history.configurations.running_id, release.configuration)
        self.images = {service: image for service, image in release.images.items() if service in state.containers}
        if not self.images:
            raise JobRejectedError(
                f"No service of {release.version} is part of the application now. {CORRECTION_ADVICE}"
            )
        history_images = history.get_images_by_id().values()
        self.labels = {image.id: image.label for image in history_images}

        unchanged_services = []
        self.restarted_services: list[str] = []
        for service, image in self.images.items():
            runs_target_image = state.get_image_ids(service) == {image.id}
            is_unhealthy = any(container.problem for container in state.containers[service])
            if runs_target_image:
                unchanged_services.append(service)  # may still be restarted, if it is unhealthy
            if is_unhealthy or not runs_target_image or (restore and service in restore.services):
                self.restarted_services.append(service)
        self._check_files_in_use()

        if not local_images:
            local_images = self._pull_missing_images()
        reused_names = self._find_reused_names([image.name for image in history_images])  # such as `app:latest`
        running_names = {
            service: containers[0].image_name for service, containers in state.containers.items() if containers
        }
        self.edits = plan_edits(project, self.images, unchanged_services, local_images, reused_names, running_names)

        require_writable(self.edits.build_files())
        self.config = self.edits.preview()
        # As a last resort, the edits pin images in the override file (a "hold"). So Compose can only choose a wrong
        # image now if it ignores the pin.
        if unresolved := self.edits.list_unresolved(self.config):
            raise JobRejectedError(f"Compose ignores the hold for {', '.join(unresolved)}. Upgrade Compose.")
        self.changed_variables = self._compare_environment()

    @staticmethod
    def _find_reused_names(image_names: list[str]) -> set[str]:
        """Return the names, such as `app:latest`, that several images have had and that therefore identify none."""
        names = [ImageName.parse(name).key for name in image_names]
        return {name for name in names if names.count(name) > 1}

    @property
    def expected_image_ids(self) -> dict[str, str]:
        """Each service's image ID after the switch. A service outside the release keeps that of its first container."""
        current = {
            service: containers[0].image_id
            for service, containers in self.project_state.containers.items()
            if containers
        }
        return current | {service: image.id for service, image in self.images.items()}

    @property
    def deploy_mode(self) -> ComposeDeployMode:
        """What will replace the release's images after the switch."""
        if self.edits.held_images:
            return ComposeDeployMode.HELD
        if any(self.config.is_always_built(service) for service in self.images):
            return ComposeDeployMode.ALWAYS_BUILD
        if any(self.config.is_built(service) for service in self.images):
            return ComposeDeployMode.BUILD
        return ComposeDeployMode.NEW_IMAGE

    def list_notes(self) -> list[tuple[str, str]]:
        """Return the plan's notes: what changes and what does not."""
        notes = []
        for service in self.restarted_services:
            current = self.project_state.describe_service(service, self.labels)
            target = self.images[service].label
            change = f"keeps the image {target}" if current == target else f"{current} → {target}"
            notes.append(("ok", f"{service}: {change}. The image is on the server."))
        if self.restarted_services:
            services = ", ".join(self.restarted_services)
            notes.append(("warning", f"Expect a short outage while the containers of {services} are replaced."))
        notes += [("warning", warning) for warning in self._list_warnings()]
        untouched = sorted(self.project_state.containers.keys() - self.restarted_services)
        if untouched:
            notes.append(("ok", f"Not changed or restarted: {', '.join(untouched)}."))
        return notes + self.project_state.list_role_notes(with_application=False) + self._list_edit_notes()

    def _list_edit_notes(self) -> list[tuple[str, str]]:
        return [*(self.restore.list_notes() if self.restore else ()), *self.edits.list_notes()]

    def execute(self, wait_seconds: int) -> JobResult:
        """Edit the project, replace the containers and wait until they are healthy."""
        with self.restore.apply() if self.restore else nullcontext():
            self.edits.apply()
        for _level, note in self._list_edit_notes():
            self.project.context.log(note)
        error_message = self.edits.apply_tags()  # empty on success
        if not error_message and self.restarted_services:
            result = self.project.run_compose(*self._build_up_arguments(wait_seconds))
            if result.status in (JobStatus.TIMED_OUT, JobStatus.STOPPED, JobStatus.INTERRUPTED):
                return JobResult(result.status, result.message)  # unfinished, so the containers are not verified
            if not has_succeeded(result):
                error_message = describe_failure("docker compose up", result)
        try:
            return self._verify(error_message)  # also after an error, to report what is running now
        except JobRejectedError as error:  # changes were made, so report a failure instead of a rejection
            return JobResult(
                JobStatus.FINISHED, f"The containers could not be checked afterwards. {error}", exit_code=1
            )

    def _build_up_arguments(self, wait_seconds: int) -> list[str]:
        arguments = ["up", "--detach", "--wait", f"--wait-timeout={wait_seconds}"]
        arguments += ["--no-deps", "--no-build", "--pull=never", "--force-recreate"]
        for service in self.restarted_services:
            container_count = len(self.project_state.containers[service])
            if container_count > 1:  # keep the current scale
                arguments.append(f"--scale={service}={container_count}")
        return [*arguments, "--", *self.restarted_services]

    def _verify(self, failure: str) -> JobResult:
        """Check the containers after the switch and return the job's result. `failure` is an earlier error, or ""."""
        state = self.project_state.refresh(self.project)
        containers = [container for service in self.restarted_services for container in state.containers[service]]
        lacks_health_check = any(not container.has_health_check for container in containers)
        if lacks_health_check and not failure:
            # Without a health check, wait to see whether the container keeps running.
            time.sleep(STARTUP_SECONDS)
            state = self.project_state.refresh(self.project)
        summary = state.describe(self.labels)
        problem = state.problem or failure
        if not problem and state.image_ids == self.expected_image_ids:
            return JobResult(JobStatus.FINISHED, f"Switched to {self.release.version}. {summary}", exit_code=0)
        message = (
            f"{self.release.version} did not become healthy. {problem} {summary} "
            "The previous containers were not restored, and the edits to the project remain."
        )
        return JobResult(JobStatus.FINISHED, message, exit_code=1, data={"changed": True})

    def _pull_missing_images(self) -> dict[str, str]:
        """Pull the release's missing images and return all local image IDs by name. Raises JobRejectedError."""
        local_images = self.project.list_local_images()
        for service, image in self.images.items():
            if image.id in local_images:
                continue
            problem = f"The image {image.label} of {service} is no longer on the server"
            if not image.digest:
                raise JobRejectedError(f"{problem}, and it did not come from a registry. Select another target.")
            result = self.project.run_docker("pull", image.digest, capture=False)
            if not has_succeeded(result):
                raise JobRejectedError(f"{problem}. {describe_failure('docker pull', result)}")
            local_images = self.project.list_local_images()
            if image.id not in local_images:
                raise JobRejectedError(f"{problem}, and its digest now resolves to an image with another ID.")
        return local_images

    def _check_files_in_use(self) -> None:
        """Reject the job if it would recreate a container without a Compose or env file that it was started with."""
        paths = [*self.project.list_files().loaded, *self.project.list_env_files()]
        loaded_files = {os.path.realpath(path) for path in paths}
        for service in self.restarted_services:
            for container in self.project_state.containers[service]:
                for path in (*container.config_files, *container.env_files):
                    if os.path.exists(path) and os.path.realpath(path) not in loaded_files:
                        key = "files" if path in container.config_files else "env_file"
                        raise JobRejectedError(
                            f"Service {service} was started with {path}, which the runner does not load. "
                            f"Set “{key}” in the runner's configuration to match your deployment."
                        )

    def _compare_environment(self) -> list[str]:
        """Return the environment variables that would change when the containers are recreated.

        Raises JobRejectedError if one that has a value would become empty.
        """
        changed = set()
        for service in self.restarted_services:
            containers = self.project_state.containers[service]
            if not containers or (self.restore and service in self.restore.target.values):  # checked already
                continue
            running_environment = containers[0].settings  # one replica stands for the service
            planned_environment = self.config.services[service].get("environment") or {}
            for name, value in planned_environment.items():
                running_value = running_environment.get(name, "")
                if running_value and value == "":
                    raise JobRejectedError(
                        f"{name} is set in the running container of {service}, but would be empty after the "
                        f"rollback. Set it in {self.project.env_path} or in the runner's configuration."
                    )
                if self._is_unrelated_change(running_value, value or ""):
                    changed.add(name)
        return sorted(changed)

    def _is_unrelated_change(self, running_value: str, planned_value: str) -> bool:
        """Return True if a variable changes, other than to a value that the rollback sets, such as the image tag."""
        escaped_running_value = running_value.replace("$", "$$")  # as Compose prints it
        is_unchanged = planned_value in (running_value, escaped_running_value)
        is_set_by_rollback = planned_value in self.edits.variables.values()
        return not is_unchanged and not is_set_by_rollback

    def _list_warnings(self) -> Iterator[str]:
        """Yield warnings about what the switch does not restore, and about the risks of each restarted service."""
        version = self.release.version
        common_services = set(self.images)  # in both the target release and the current project
        added_services = sorted(set(self.project_state.containers) - common_services)
        if added_services:
            yield f"Not part of {version}, and left on the current image: {', '.join(added_services)}."
        removed_services = sorted(set(self.release.images) - common_services)
        if removed_services:
            yield f"Part of {version}, but no longer in the project and not restored: {', '.join(removed_services)}."
        if self._kept_variables and not self.restore:
            names = format_variable_names(self._kept_variables)
            yield f"The configuration is not restored. These variables stay different from {version}: {names}."
        if self.changed_variables:
            yield f"These variables will differ from the running containers: {', '.join(self.changed_variables)}."
        yield from self._list_next_up_warnings()
        if jobs := self._list_unrestored_one_off_services():
            yield (
                f"These one-off services keep their current image: {', '.join(jobs)}. "
                "Avoid running them before the fix: use “docker compose up --no-deps SERVICE”."
            )
        if any(self.config.is_built(service) for service in self.restarted_services):
            yield "The checkout is not changed. The next build deploys it, whether or not it has the fix."
            for name, value in self.edits.variables.items():
                yield f"Change {name} before the next build, which would otherwise be tagged as {value}."
        if self.release.has_served is None:
            yield f"The runner has never seen {version} healthy on this server."
        yield from self._list_service_warnings()

    def _list_next_up_warnings(self) -> Iterator[str]:
        """Yield what the edits make the team's next `up` do to the services that the rollback itself leaves alone."""
        state = self.project_state
        replaced_names = [ImageName.parse(state.config.get_image(service)) for service in self.edits.images]
        replaced_tags = {name.tag for name in replaced_names if name.has_version_tag}
        for service, classification in state.classifications.items():
            if classification.role is Role.APPLICATION or service not in self.config.services:
                continue
            current = ImageName.parse(state.config.get_image(service))
            planned = ImageName.parse(self.config.get_image(service))
            if planned != current or planned.key in self.edits.tags:
                yield (
                    f"The rollback does not start {service} ({classification.role.label}), but changes the image that "
                    f"it names. The next “docker compose up” starts it with {self.config.get_image(service)}"
                    f"{', the restored image' if planned.key in self.edits.tags else ''}. "
                    "To avoid that before the fix, use “docker compose up --no-deps SERVICE”."
                )
            elif classification.role is Role.DATA_STORE and (current in replaced_names or current.tag in replaced_tags):
                yield (
                    f"The data store {service} shares its image or version with the application, but stays on "
                    f"{current.key}, also after the next “docker compose up”."
                )

    def _list_unrestored_one_off_services(self) -> list[str]:
        """Return the application's one-off services, such as migrations, whose image the edits do not change."""
        current_config = self.project_state.config
        unrestored = []
        for service in sorted(self.config.one_off_services & self.config.services.keys()):
            sharing_services = current_config.list_services_sharing_image(service)
            shares_rolled_back_image = any(other in self.edits.images for other in sharing_services)
            runs_application_code = shares_rolled_back_image or "build" in self.config.services[service]
            planned_name = self.config.get_image(service)
            gets_new_name = planned_name != current_config.get_image(service)
            is_restored = gets_new_name or ImageName.parse(planned_name).key in self.edits.tags
            if runs_application_code and not is_restored:
                unrestored.append(service)
        return unrestored

    def _list_service_warnings(self) -> Iterator[str]:
        unchecked = ", ".join(service for service in self.restarted_services if not self._has_health_check(service))
        if unchecked:
            yield f"No health check for {unchecked}, so the runner only verifies that the containers keep running."
        writers = ", ".join(service for service in self.restarted_services if self._writes_to_volume(service))
        if writers:
            yield f"{self.release.version} must be able to read the current data in the volumes of {writers}."

    def _has_health_check(self, service: str) -> bool:
        if health_check := self.config.services[service].get("healthcheck"):
            return not health_check.get("disable") and health_check.get("test") != ["NONE"]
        return any(container.has_health_check for container in self.project_state.containers[service])

    def _writes_to_volume(self, service: str) -> bool:
        mounts = self.config.services[service].get("volumes", ())
        return any(mount["type"] == "volume" and not mount.get("read_only") for mount in mounts)
