"""Plans and checks the switch of a Compose project to one release."""

from __future__ import annotations

import os
from collections.abc import Mapping
from functools import cached_property

from rollback_portal.runner.compose.after_switch import AfterSwitchCommand
from rollback_portal.runner.compose.definition_restore import DefinitionRestore, RestoreMode
from rollback_portal.runner.compose.dependants import find_dependants
from rollback_portal.runner.compose.edits import Edits, plan_edits
from rollback_portal.runner.compose.files import HeldJob, require_writable
from rollback_portal.runner.compose.history import History, Release
from rollback_portal.runner.compose.hooks import PreStartHooks
from rollback_portal.runner.compose.image_identity import pull_missing_images
from rollback_portal.runner.compose.images import ImageName
from rollback_portal.runner.compose.kept_resources import KeptResources
from rollback_portal.runner.compose.project import Project, ProjectConfig
from rollback_portal.runner.compose.proxies import Proxy, find_proxies
from rollback_portal.runner.compose.restore import ConfigurationRestore
from rollback_portal.runner.compose.roles import CORRECTION_ADVICE
from rollback_portal.runner.compose.shared_jobs import SharedJobs
from rollback_portal.runner.compose.state import ProjectState
from rollback_portal.runner.protocol import ComposeDeployMode
from rollback_portal.runner.targets.base import JobRejectedError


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
        restore_mode: RestoreMode = RestoreMode.IF_RISKY,
        after_switch: AfterSwitchCommand | None = None,
        skip_hooks: bool = False,
        replaces_all: bool = False,
        live_reference: str = "",
    ) -> None:
        """Plan the switch to `release` and check that it can be made. Raises JobRejectedError if not.

        `local_images` maps image names to IDs. If it is omitted, Docker is queried and missing images are pulled.
        Without `restore`, the configuration is left as it is. With `replaces_all`, every service of the application
        gets new containers, and one that the release lacks gets them from its current image.
        """
        if not local_images:
            local_images = pull_missing_images(history, state, release)
            release = history.releases[release.reference]  # a pulled image can have a new ID
        self.project = project
        self.project_state = state
        self.release = release
        self.live_reference = live_reference
        self.replaces_all = replaces_all
        self.restore = restore
        self.after_switch = after_switch  # None unless this switch runs the command
        self.literal_names = history.literal_names
        self.kept_variables = history.configurations.compare(history.configurations.running_id, release.configuration)
        self.images = {service: image for service, image in release.images.items() if service in state.containers}
        if not self.images:
            raise JobRejectedError(
                f"No service of {release.version} is part of the application now. {CORRECTION_ADVICE}"
            )
        if replaces_all:
            added = {name: items[0] for name, items in state.containers.items() if items and name not in self.images}
            self.images |= history.describe_container_images(added)
        history_images = history.get_images_by_id().values()
        self.labels = {image.id: image.label for image in history_images}
        self.definitions = DefinitionRestore(state, history, release, restore_mode)
        self.restarted_services = [
            service for service in self.images if replaces_all or self._needs_new_containers(service)
        ]
        self.dependants = find_dependants(state, self.restarted_services)
        self._check_files_in_use()

        self.recent_releases = history.list_by_last_run()
        self._idle_images = history.get_idle_images(release)
        self._plan_edits(local_images, [image.name for image in history_images])
        self.changed_variables = self._compare_environment()
        replaced = self.recreated_services
        self.hooks = PreStartHooks.plan(state, history, release, self.config, replaced, are_skipped=skip_hooks)
        self.kept_resources = KeptResources.plan(project, state, self.config, replaced)

    def list_replaced_image_ids(self, service: str) -> set[str]:
        """Return the images that the service leaves. After a failed attempt, that is the one that ran before it."""
        target_id = self.images[service].id
        earlier_ids = [release.image_ids.get(service, target_id) for release in self.recent_releases]
        earlier_ids = [image_id for image_id in earlier_ids if image_id != target_id][:1]
        image_ids = self.project_state.get_image_ids(service) - {target_id} or set(earlier_ids)
        return {image_id for image_id in image_ids if image_id in self.edits.local_images}

    def _needs_new_containers(self, service: str) -> bool:
        return (
            self.project_state.get_image_ids(service) != {self.images[service].id}
            or any(container.problem for container in self.project_state.containers[service])
            or (self.restore is not None and service in self.restore.services)
            or self.definitions.needs_new_containers(service)
        )

    def _plan_edits(self, local_images: Mapping[str, str], past_image_names: list[str]) -> None:
        """Set `edits`, and `config` to their result. Raises JobRejectedError."""
        state = self.project_state
        # An idle service gets the target's image too, for when the team scales it up.
        images = {
            service: image for service, image in self._idle_images.items() if image.id in local_images
        } | self.images
        # Even a service that has the right image gets new containers from its configured name, which a build can move.
        unchanged_services = [service for service in self.images if service not in self.restarted_services]
        running_names = {
            service: containers[0].image_name for service, containers in state.containers.items() if containers
        }
        reused_names = self._find_reused_names(past_image_names)  # such as `app:latest`
        edits = plan_edits(self.project, images, unchanged_services, local_images, reused_names, running_names)
        config = self._preview(edits)

        services = [name for name in self.images if name in (*self.recreated_services, *edits.hold.services)]
        settings = self.definitions.plan(
            services, config, lambda settings: self._preview(edits.with_held_settings(settings, images, config))
        )
        self.edits = edits.with_held_settings(settings, images, config)
        if self.edits.held_images:
            self._hold_jobs()
        self.config = self._preview(self.edits) if settings or self.edits.held_jobs else config
        require_writable(self.edits.build_files())
        # As a last resort, the edits pin images in the override file (a "hold"). So Compose can only choose a wrong
        # image now if it ignores the pin.
        if unresolved := self.edits.list_unresolved(self.config):
            raise JobRejectedError(f"Compose ignores the hold for {', '.join(unresolved)}. Upgrade Compose.")
        if self.restore:
            self.restore.require_restored(self.config)

    @cached_property
    def shared_jobs(self) -> SharedJobs:
        """The jobs that run one of the switched images. Read it before the project is edited."""
        text = self.edits.hold.text_without_hold
        return SharedJobs.find(self.project, self.project_state, text, self.images, self.recent_releases)

    def _hold_jobs(self) -> None:
        """Add the held services' jobs to the hold, so that a blocked deployment cannot migrate under the old code.

        The target's migration tool may refuse the newer history and so block the start, which is why `up` skips them.
        """
        for job, service in self.shared_jobs.services.items():
            if image := self.edits.held_images.get(service):
                is_skipped = self.shared_jobs.is_started_by_up(self.project_state, job)
                self.edits.held_jobs[job] = HeldJob(image, is_skipped)

    def _preview(self, edits: Edits) -> ProjectConfig:
        preview = self.restore.preview if self.restore else self.project.preview_config
        return preview(edits.build_override_text(), edits.variables)

    @property
    def stopped_services(self) -> list[str]:
        """The services that the rollback starts, although they have not crashed and none of their containers runs."""
        containers = self.project_state.containers
        return [
            service
            for service in self.restarted_services
            if containers[service] and all(container.is_stopped for container in containers[service])
        ]

    @property
    def recreated_services(self) -> list[str]:
        """The services that get new containers, including dependants."""
        return [*self.restarted_services, *self.dependants.recreated]

    @cached_property
    def proxies(self) -> list[Proxy]:
        """The proxies whose upstreams can get other addresses. Read it before the containers are replaced."""
        return find_proxies(self.project, self.project_state, self.recreated_services, self.dependants.restarted)

    @staticmethod
    def _find_reused_names(image_names: list[str]) -> set[str]:
        """Return the names, such as `app:latest`, that several images have had and that therefore identify none."""
        names = [ImageName.parse(name).key for name in image_names]
        return {name for name in names if names.count(name) > 1}

    @property
    def expected_image_ids(self) -> dict[str, str]:
        """Each service's image ID after the switch. A service that is not restarted keeps its first container's."""
        current = {
            service: containers[0].image_id
            for service, containers in self.project_state.containers.items()
            if containers
        }
        # The configured name can select any of the IDs by which the release's image is known.
        ids_by_name = {**self.edits.local_images, **self.edits.tags}
        return current | {
            service: ids_by_name[ImageName.parse(self.config.get_image(service)).key]
            for service in self.restarted_services
        }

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

    def list_edit_notes(self) -> list[tuple[str, str]]:
        """Return a level and a text for each edit to the project."""
        return [*(self.restore.list_notes() if self.restore else ()), *self.edits.list_notes()]

    def _check_files_in_use(self) -> None:
        """Reject the job if it would recreate a container without a Compose or env file that it was started with."""
        paths = [*self.project.list_files().loaded, *self.project.list_env_files()]
        loaded_files = {os.path.realpath(path) for path in paths}
        for service in self.recreated_services:
            for container in self.project_state.all_containers[service]:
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
        for service in self.recreated_services:
            containers = self.project_state.all_containers[service]
            if not containers or (self.restore and service in self.restore.target.values):  # checked already
                continue
            running_environment = containers[0].settings  # one replica stands for the service
            planned_environment = self.config.services[service].get("environment") or {}
            for name, value in planned_environment.items():
                running_value = running_environment.get(name, "")
                if running_value and value == "":
                    variable = name if name in self.literal_names else "A variable with an interpolated name"
                    raise JobRejectedError(
                        f"{variable} is set in the running container of {service}, but would be empty after the "
                        f"rollback. Set it in {self.project.env_path} or in the runner's configuration."
                    )
                if service in self.images and self._is_unrelated_change(running_value, value or ""):
                    changed.add(name)
        return sorted(changed)

    def _is_unrelated_change(self, running_value: str, planned_value: str) -> bool:
        """Return True if a variable changes, other than to a value that the rollback sets, such as the image tag."""
        escaped_running_value = running_value.replace("$", "$$")  # as Compose prints it
        is_unchanged = planned_value in (running_value, escaped_running_value)
        is_set_by_rollback = planned_value in self.edits.variables.values()
        return not is_unchanged and not is_set_by_rollback
