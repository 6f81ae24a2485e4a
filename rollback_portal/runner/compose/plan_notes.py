"""Describes a planned Compose rollback for its approvers: what changes, and what does not."""

from __future__ import annotations

from collections.abc import Iterator
from functools import cached_property

from rollback_portal.runner.compose.configuration import Difference, format_variable_names
from rollback_portal.runner.compose.containers import COMMAND_SETTINGS
from rollback_portal.runner.compose.definition_notes import DefinitionComparison, describe_keys, format_ports
from rollback_portal.runner.compose.definitions import resolve_definition
from rollback_portal.runner.compose.images import ImageName
from rollback_portal.runner.compose.job_volumes import StaleVolume, find_stale_volumes
from rollback_portal.runner.compose.mounts import MountInspector
from rollback_portal.runner.compose.project import Role
from rollback_portal.runner.compose.rollback import Rollback


class PlanNotes:
    """The notes of one plan, each a level and a text."""

    def __init__(self, rollback: Rollback) -> None:
        self.rollback = rollback
        self.project_state = rollback.project_state
        self.config = rollback.config
        self.literal_names = rollback.literal_names
        self._has_after_switch = rollback.after_switch is not None
        self._planned = {name: resolve_definition(rollback.config, name) for name in rollback.recreated_services}
        self._kept_variables = [item for item in rollback.kept_variables if not self._is_in_definition(item)]

    def _is_in_definition(self, difference: Difference) -> bool:
        """Return whether the plan restores the setting, or reports it, as part of a service's definition."""
        target = self.rollback.definitions.targets.get(difference.service)
        held_variables = self.rollback.edits.held_settings.get(difference.service, {}).get("environment")
        is_held = isinstance(held_variables, dict) and difference.name in held_variables
        return is_held or (difference.name in COMMAND_SETTINGS and target is not None and target.is_complete)

    @cached_property
    def _stale_volumes(self) -> list[StaleVolume]:
        return find_stale_volumes(self.rollback)

    def list_mismatches(self) -> list[str]:
        """Return the risks of skipping jobs. Another release's static files can make every page fail."""
        return [] if self._has_after_switch else self._describe_stale_volumes()

    def _describe_stale_volumes(self) -> list[str]:
        version = self.rollback.release.version
        return [
            volume.describe(version, has_after_switch=self._has_after_switch, is_compared=is_compared)
            for volume, is_compared in self._stale_volumes
        ]

    def list_notes(self) -> list[tuple[str, str]]:
        """Return the plan's notes: what changes and what does not."""
        notes = []
        for service in self.rollback.restarted_services:
            current = self.project_state.describe_service(service, self.rollback.labels)
            target = self.rollback.images[service].label
            change = f"keeps the image {target}" if current == target else f"{current} → {target}"
            notes.append(("ok", f"{service}: {change}. The image is on the server."))
        if self.rollback.restarted_services:
            services = ", ".join(self.rollback.recreated_services)
            notes.append(("warning", f"Expect a short outage while the containers of {services} are replaced."))
        notes += [*self._list_stopped_notes(), *self.rollback.hooks.list_notes()]
        notes += self.rollback.kept_resources.list_notes()
        notes += [("warning", warning) for warning in self._list_warnings()]
        notes += [*self._list_definition_notes(), *self._list_dependant_notes(), *self._list_mount_notes()]
        notes += dict.fromkeys(self._list_proxy_notes())  # replicas have the same note
        if self._has_after_switch:
            notes += [("ok", text) for text in self._describe_stale_volumes()]
        touched = {*self.rollback.recreated_services, *self.rollback.dependants.restarted}
        touched |= {proxy.service for proxy in self.rollback.proxies if proxy.may_restart}
        untouched = sorted(self.project_state.containers.keys() - touched)
        if idle := sorted(self.project_state.idle_services):
            notes.append(("warning", f"Scaled to zero, and not started: {', '.join(idle)}."))
        if untouched:
            notes.append(("ok", f"Not changed or restarted: {', '.join(untouched)}."))
        changed_roles = (Role.APPLICATION, Role.DATA_STORE) if self.rollback.replaces_all else (Role.APPLICATION,)
        return notes + self.project_state.list_role_notes(omitted_roles=changed_roles) + self.rollback.list_edit_notes()

    def _list_stopped_notes(self) -> Iterator[tuple[str, str]]:
        stopped = self.rollback.stopped_services
        removable = self.project_state.select_idle_services(stopped)
        for service in stopped:
            text = f"{service} is stopped, and the rollback starts it."
            if service in removable:
                text += (
                    f" To keep it stopped, first run “docker compose rm --stop {service}” on the server. It then gets "
                    "the target's image at your next “docker compose up”."
                )
            yield "warning", text

    def _list_definition_notes(self) -> Iterator[tuple[str, str]]:
        rollback, definitions = self.rollback, self.rollback.definitions
        kept_names = [] if rollback.restore else [difference.name for difference in self._kept_variables]
        named_keys = [(change.service, key) for change in definitions.changes for key in change.keys]
        yield from DefinitionComparison(
            version=rollback.release.version,
            state=self.project_state,
            targets=definitions.targets,
            running=definitions.running,
            planned=self._planned,
            named_services=rollback.release.images,
            named_variables=[*kept_names, *rollback.changed_variables, *rollback.edits.variables],
            named_keys=named_keys,
            literal_names=self.literal_names,
        ).list_notes()
        if services := ", ".join(definitions.kept_health_checks):
            problem = (
                f"The rollback fails if {rollback.release.version} cannot pass today's health check of {services}."
            )
            yield "warning", f"{problem} To restore its own, also restore the configuration."
        for service in rollback.restarted_services:
            if service in definitions.running and (service, "ports") not in named_keys:
                before, after = format_ports(definitions.running[service].values), format_ports(self._planned[service])
                if before != after:
                    yield "warning", f"The ports of {service} change from {before} to {after}, as in the Compose file."

    def _list_dependant_notes(self) -> Iterator[tuple[str, str]]:
        yield from self.rollback.dependants.list_notes()
        for service in self.rollback.dependants.recreated:
            running, planned = self.rollback.definitions.running.get(service), self._planned[service]
            if running is None or not running.is_complete:
                yield "warning", f"Recreating {service} applies any edit to it that was not deployed yet."
            elif keys := running.list_different_keys(planned):
                edits = describe_keys(keys, running.values, planned, self.literal_names)
                yield "warning", f"Recreating {service} applies edits that were not deployed yet: {edits}."

    def _list_proxy_notes(self) -> Iterator[tuple[str, str]]:
        for proxy in self.rollback.proxies:
            if proxy.service not in self.rollback.dependants.restarted:
                yield proxy.describe(has_after_switch=self._has_after_switch)
            elif proxy.may_have_new_config:
                yield "warning", f"Restarting the proxy {proxy.name} loads any edit to its mounted configuration."

    def _list_mount_notes(self) -> Iterator[tuple[str, str]]:
        rollback, version = self.rollback, self.rollback.release.version
        with MountInspector(rollback.project, self.project_state, self.config, rollback.release) as inspector:
            for service in rollback.restarted_services:
                target = rollback.definitions.targets.get(service)
                replaced_ids = rollback.list_replaced_image_ids(service)
                yield from inspector.list_notes(service, rollback.images[service].id, replaced_ids, target)
        if writers := ", ".join(filter(self._writes_to_volume, rollback.restarted_services)):
            yield "ok", f"The volumes of {writers} keep their data. Whether {version} can read it is not checked."

    def _list_warnings(self) -> Iterator[str]:
        """Yield warnings about what the switch does not restore, and about the risks of each restarted service."""
        version = self.rollback.release.version
        common_services = set(self.rollback.images)  # in both the target release and the current project
        added_services = sorted(set(self.project_state.containers) - common_services)
        if added_services:
            yield f"Not part of {version}, and left on the current image: {', '.join(added_services)}."
        removed_services = sorted(set(self.rollback.release.images) - common_services)
        if removed_services:
            yield f"Part of {version}, but no longer in the project and not restored: {', '.join(removed_services)}."
        if self._kept_variables and not self.rollback.restore:
            names = format_variable_names(self._kept_variables, self.literal_names)
            yield f"The configuration is not restored. These variables stay different from {version}: {names}."
        if self.rollback.changed_variables:
            names = self.literal_names.format(self.rollback.changed_variables)
            yield f"These variables will differ from the running containers: {names}."
        yield from self._list_next_up_warnings()
        if self.rollback.edits.held_images and (error := self.rollback.shared_jobs.profile_error):
            yield f"The hold does not cover jobs in inactive profiles, which could not be read. {error}"
        if jobs := self._list_unrestored_one_off_services():
            yield (
                f"These one-off services keep their current image: {', '.join(jobs)}. "
                "Avoid running them before the fix: use “docker compose up --no-deps SERVICE”."
            )
        if any(self.config.is_built(service) for service in self.rollback.restarted_services):
            yield "The checkout is not changed. The next build deploys it, whether or not it has the fix."
            for name, value in self.rollback.edits.variables.items():
                yield f"Change {name} before the next build, which would otherwise be tagged as {value}."
        if self.rollback.release.has_served is None:
            yield f"The runner has never seen {version} healthy on this server."
        yield from self._list_service_warnings()

    def _list_next_up_warnings(self) -> Iterator[str]:
        """Yield what the edits make the team's next `up` do to the services that the rollback itself leaves alone."""
        state = self.project_state
        replaced_names = [ImageName.parse(state.config.get_image(service)) for service in self.rollback.edits.images]
        replaced_tags = {name.tag for name in replaced_names if name.has_version_tag}
        for service, classification in state.classifications.items():
            if classification.role is Role.APPLICATION or service not in self.config.services:
                continue
            if service in self.rollback.edits.skipped_jobs:
                continue
            current = ImageName.parse(state.config.get_image(service))
            planned = ImageName.parse(self.config.get_image(service))
            if planned != current or planned.key in self.rollback.edits.tags:
                advice = "To avoid that before the fix, use “docker compose up --no-deps SERVICE”."
                if not self._has_after_switch and any(stale.volume.job == service for stale in self._stale_volumes):
                    # With --no-deps, the volume would keep the wrong files.
                    advice = "That refills its volume. If the job also migrates, it does so with the older release."
                subject = "The runner itself" if self._has_after_switch else "The rollback"  # the command may
                yield (
                    f"{subject} does not start {service} ({classification.role.label}), but changes the image that "
                    f"it names. The next “docker compose up” starts it with {self.config.get_image(service)}"
                    f"{', the restored image' if planned.key in self.rollback.edits.tags else ''}. {advice}"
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
            shares_rolled_back_image = any(other in self.rollback.edits.images for other in sharing_services)
            runs_application_code = shares_rolled_back_image or "build" in self.config.services[service]
            planned_name = self.config.get_image(service)
            gets_new_name = planned_name != current_config.get_image(service)
            is_restored = gets_new_name or ImageName.parse(planned_name).key in self.rollback.edits.tags
            if runs_application_code and not is_restored and service not in self.rollback.edits.held_jobs:
                unrestored.append(service)
        return unrestored

    def _list_service_warnings(self) -> Iterator[str]:
        unchecked = ", ".join(
            service for service in self.rollback.restarted_services if not self._has_health_check(service)
        )
        if unchecked:
            yield f"No health check for {unchecked}, so the runner only verifies that the containers keep running."

    def _has_health_check(self, service: str) -> bool:
        if health_check := self.config.services[service].get("healthcheck"):
            return not health_check.get("disable") and health_check.get("test") != ["NONE"]
        return any(container.has_health_check for container in self.project_state.containers[service])

    def _writes_to_volume(self, service: str) -> bool:
        mounts = self.config.services[service].get("volumes", ())
        return any(mount["type"] == "volume" and not mount.get("read_only") for mount in mounts)
