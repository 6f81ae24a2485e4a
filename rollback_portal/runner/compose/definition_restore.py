"""Decides which of a release's ports, commands and health checks a hold restores.

A service gets all of them or none, because they usually agree on one port. With none, it runs as it would if the team
typed the old tag.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Collection, Mapping
from dataclasses import replace
from enum import Enum, auto
from functools import cached_property
from pathlib import Path
from stat import S_IRGRP, S_IROTH

from rollback_portal.runner.compose.definition_notes import list_different_names
from rollback_portal.runner.compose.definitions import (
    COMMAND_KEYS,
    TEMPLATE_KEYS,
    Definition,
    Values,
    get_ports,
    read_templates,
    resolve_definition,
)
from rollback_portal.runner.compose.edits import Hold
from rollback_portal.runner.compose.env_files import parse_assignments
from rollback_portal.runner.compose.files import HeldSettings, read_file
from rollback_portal.runner.compose.history import History, Release
from rollback_portal.runner.compose.ports import Port, list_listening_ports
from rollback_portal.runner.compose.project import ProjectConfig
from rollback_portal.runner.compose.proxies import ProxyInspector
from rollback_portal.runner.compose.reachability import Hazard, Reachability
from rollback_portal.runner.compose.service_change import ServiceChange, list_numbers
from rollback_portal.runner.compose.state import ProjectState
from rollback_portal.runner.targets.base import JobRejectedError
from rollback_portal.text import join_names

RISKY_KEYS = ("ports", *COMMAND_KEYS)
RESTORED_KEYS = (*RISKY_KEYS, "healthcheck")
REQUIRED_VARIABLE_PATTERN = re.compile(r"\$(?:(\w+)|\{(\w+)(?::?\?[^}]*)?\})")


class RestoreMode(Enum):
    """When a rollback restores the RESTORED_KEYS."""

    NEVER = auto()
    IF_RISKY = auto()  # a health check alone is not worth an approver and a hold
    ALWAYS = auto()


class DefinitionRestore:
    """What a rollback does about the RESTORED_KEYS. Creating it changes nothing. Raises JobRejectedError."""

    def __init__(self, state: ProjectState, history: History, release: Release, mode: RestoreMode) -> None:
        self.project = history.project
        self.project_state = state
        self.version = release.version
        self.mode = mode
        self.running = history.definitions.running
        self.targets = history.definitions.releases.get(release.reference, {})
        self.changes: list[ServiceChange] = []
        self.kept_health_checks: list[str] = []  # the services whose test differs, and is not restored
        self._planned: dict[str, Values] = {}
        self._reachability = Reachability(release.version, state, self.targets, self.running)
        self._hazards: list[Hazard] = []
        self._compute_token = history.configurations.compute_token
        self._literal_names = history.literal_names

    def needs_new_containers(self, service: str) -> bool:
        """Return whether the service must be recreated even if it has the target's image."""
        target, running = self.targets.get(service), self.running.get(service)
        if self.mode is RestoreMode.NEVER or target is None or running is None:
            return False
        is_held = service in Hold.read(self.project).services
        keys = RESTORED_KEYS if is_held or self.mode is RestoreMode.ALWAYS else RISKY_KEYS
        known_keys = keys if running.is_complete else ("ports",)
        return any(target.is_rewritten(key, running.values, running.templates) for key in known_keys)

    def plan(
        self, services: Collection[str], config: ProjectConfig, preview: Callable[[HeldSettings], ProjectConfig]
    ) -> HeldSettings:
        """Return the settings to hold. `config` is what would run without them, and `preview` returns it with them."""
        self._planned = {
            service: resolve_definition(config, service) for service in services if service in self.targets
        }
        changes = [change for service in self._planned if (change := self._compare(service)).keys]
        is_risky = any(key in RISKY_KEYS for change in changes for key in change.keys)
        is_risky = is_risky or any(self._reachability.iter_moved_ports(services))
        is_held = bool(Hold.read(self.project).restored_keys) and any(map(self._runs_as_target, changes))
        if self.mode is RestoreMode.ALWAYS or is_risky or is_held:
            self.changes = [part for change in changes for part in self._check_feasibility(change)]
        else:
            self.kept_health_checks = [
                change.service
                for change in changes
                if "test" in list_different_names("healthcheck", change.target.values, change.planned)
            ]
        self._hazards = self._reachability.list_hazards(services)
        if settings := self._build_settings():
            try:
                restored = preview(settings)
            except JobRejectedError:  # as when a variable that the earlier command requires has been removed
                self.changes = [
                    replace(change, obstacle="Compose rejects the earlier values") for change in self.changes
                ]
            else:
                self.changes = [self._check_result(change, restored) for change in self.changes]
        return self._build_settings()

    def list_risks(self) -> list[str]:
        """Return what an approver must accept."""
        risks = [
            change.describe(self.version, self._literal_names, is_held=self._runs_as_target(change))
            for change in self.changes
        ]
        return risks + [hazard.description for hazard in self._hazards]

    def list_required_tokens(self) -> set[str]:
        """Return a token for each risk, which binds an approval to its values."""
        tokens = {
            self._build_token(change.service, key, change.target, is_restored=not change.obstacle)
            for change in self.changes
            for key in change.keys
        }
        return tokens | {self._compute_token(*hazard.key) for hazard in self._hazards}

    def list_undo_tokens(self) -> set[str]:
        """Return the tokens that switching back to the running release needs, if the files no longer describe it."""
        return {
            self._build_token(service, key, running, is_restored=is_restored)
            for service, running in self.running.items()
            if service in self._planned
            for key in set(RESTORED_KEYS).intersection(running.list_different_keys(self._planned[service]))
            if running.values.get(key) != self.targets[service].values.get(key)
            for is_restored in (True, False)
        }

    def _build_token(self, service: str, key: str, definition: Definition, *, is_restored: bool) -> str:
        return self._compute_token(
            service, key, definition.values.get(key), self._planned[service].get(key), is_restored
        )

    def _build_settings(self) -> HeldSettings:
        return {change.service: change.build_settings() for change in self.changes if not change.obstacle}

    def _compare(self, service: str) -> ServiceChange:
        target, planned = self.targets[service], self._planned[service]
        different_keys = target.list_different_keys(planned)
        keys = [key for key in RESTORED_KEYS if key in different_keys]
        if keys:
            keys = [key for key in keys if target.is_rewritten(key, planned, self._templates.get(service))]
        return ServiceChange(service, keys, target, planned)

    def _runs_as_target(self, change: ServiceChange) -> bool:
        """Return whether an earlier rollback has restored these keys already, so that its hold should keep them."""
        running = self.running.get(change.service)
        return running is not None and set(change.keys).isdisjoint(change.target.list_different_keys(running.values))

    @cached_property
    def _templates(self) -> Mapping[str, Values]:
        return read_templates(self.project, Hold.read(self.project).text_without_hold)

    def _check_feasibility(self, change: ServiceChange) -> list[ServiceChange]:
        """Return the change with any obstacle. A port that only moved on the server does not hold back the rest."""
        if self.mode is RestoreMode.NEVER:
            return [replace(change, obstacle="the rollback was asked to keep today's definition")]
        if change.target.templates is None and any(key in TEMPLATE_KEYS for key in change.keys):
            return [replace(change, obstacle="the earlier values may contain secrets")]
        if any(key in change.target.values for key in change.keys if key in TEMPLATE_KEYS) and (
            path := self._find_exposing_file()
        ):
            return [
                replace(
                    change, obstacle=f"it may contain secrets, and more users can read {path} than the Compose file"
                )
            ]
        obstacle = self._find_port_obstacle(change) if "ports" in change.keys else ""
        if not obstacle:
            return [change]
        other_keys = [key for key in change.keys if key != "ports"]
        if other_keys and not change.withdrawn_numbers:
            return [replace(change, keys=["ports"], obstacle=obstacle), replace(change, keys=other_keys)]
        return [replace(change, obstacle=obstacle)]

    def _find_exposing_file(self) -> Path | None:
        """Return the hold's file if it exists, and is more readable than the Compose file that it would quote."""
        loaded, override = self.project.list_files()
        is_exposing = override.exists() and override.stat().st_mode & ~loaded[0].stat().st_mode & (S_IRGRP | S_IROTH)
        return override if is_exposing else None

    def _find_port_obstacle(self, change: ServiceChange) -> str:
        ports = get_ports(change.target.values)
        if ports and change.planned.get("network_mode") != change.target.values.get("network_mode"):
            return "it uses another network mode now" if change.target.is_complete else ""
        fixed_ports = [port for port in ports if port.is_fixed]
        if fixed_ports and self.project_state.count_future_replicas(change.service) > 1:
            return "its containers cannot share a port"
        conflicts = [
            port.published for port in fixed_ports if any(map(port.conflicts_with, self._list_taken_ports(change)))
        ]
        return f"something else uses port {join_names(conflicts)} now" if conflicts else ""

    def _list_taken_ports(self, change: ServiceChange) -> list[Port]:
        ports = [
            port
            for service, containers in self.project_state.all_containers.items()
            for container in containers
            if service != change.service and container.is_active
            for port in container.published_ports
        ]
        own_ports = {
            port.published
            for container in self.project_state.containers[change.service]
            for port in container.published_ports
        }
        listening = list_listening_ports() if self.project.has_local_engine else []
        return ports + [port for port in listening if port.published not in own_ports]

    def _check_result(self, change: ServiceChange, restored: ProjectConfig) -> ServiceChange:
        if change.obstacle:
            return change
        return replace(change, obstacle=self._find_conflict(change, resolve_definition(restored, change.service)))

    def _find_conflict(self, change: ServiceChange, restored: Values) -> str:
        """Return why the service would work worse with the `restored` definition than with today's, or ""."""
        target = change.target
        remaining_keys = target.list_different_keys(restored)
        if "ports" in change.keys and "ports" in remaining_keys:
            return "Compose ignores the hold"
        for key in set(TEMPLATE_KEYS).intersection(remaining_keys):
            if key in change.keys and (names := self._list_unset_variables((target.templates or {}).get(key))):
                return f"its earlier {key} needs {join_names(names)}, which no env file sets"
            if change.withdrawn_numbers & list_numbers(restored.get(key)) - list_numbers(target.values.get(key)):
                return f"its {key} takes today's port from a variable"
        if names := list(change.match_addresses(restored, change.withdrawn_numbers)):
            return f"{self._literal_names.format(names)} would still name today's port"
        if not (change.address_variables or change.changes_command):  # so the image alone decides the port
            return ""
        # A proxy such as Traefik reads the port from a label, which must go on matching the one that is listened on.
        if change.withdrawn_numbers & list_numbers(restored.get("labels")) - list_numbers(target.values.get("labels")):
            return "a label names today's port"
        is_in_use = change.withdrawn_numbers & self._reachability.list_new_client_ports(change.service)
        if change.withdrawn_numbers and not is_in_use:
            inspector = ProxyInspector(self.project, self.project_state)
            is_in_use = change.withdrawn_numbers & inspector.list_upstream_ports(change.service)
        return "another service connects to today's port" if is_in_use else ""

    def _list_unset_variables(self, template: object) -> list[str]:
        matches = REQUIRED_VARIABLE_PATTERN.findall(json.dumps(template).replace("$$", ""))
        assigned = {name for path in self.project.list_env_files() for name in parse_assignments(read_file(path) or "")}
        return sorted({bare or braced for bare, braced in matches} - assigned - self.project.settings.variables.keys())
