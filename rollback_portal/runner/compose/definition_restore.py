"""Decides which of a release's ports, commands and health checks a hold restores.

A service gets all of them or none, because they usually agree on one port. With none, it runs as it would if the team
typed the old tag.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from functools import cached_property
from typing import Any

from rollback_portal.runner.compose.definition_notes import describe_keys, list_different_names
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
from rollback_portal.runner.compose.state import ProjectState
from rollback_portal.runner.targets.base import JobRejectedError
from rollback_portal.text import join_names

RISKY_KEYS = ("ports", *COMMAND_KEYS)
RESTORED_KEYS = (*RISKY_KEYS, "healthcheck")
# A variable such as PORT=3000 or BIND=0.0.0.0:3000, which cannot be a secret.
ADDRESS_PATTERN = re.compile(r"(?P<host>(?:https?://)?(?:[\d.]*|\[[\da-f:]*\]|localhost|[+*]):|)(?P<port>\d{2,5})")
NUMBER_PATTERN = re.compile(r"(?<![\w.])\d{2,5}(?![\w.])")
REQUIRED_VARIABLE_PATTERN = re.compile(r"\$(?:(\w+)|\{(\w+)(?::?\?[^}]*)?\})")


class RestoreMode(Enum):
    """When a rollback restores the RESTORED_KEYS."""

    NEVER = auto()
    IF_RISKY = auto()  # a health check alone is not worth an approver and a hold
    ALWAYS = auto()


@dataclass(frozen=True)
class ServiceChange:
    """The keys of a service that differ from the target's. An `obstacle` says why they are not restored."""

    service: str
    keys: list[str]
    target: Definition
    planned: Values = field(repr=False)
    obstacle: str = ""

    def list_ports(self, values: Values, *, without: Values) -> set[str]:
        """Return the container ports, and the numbers in commands, that only `values` has."""
        return _list_possible_ports(values) - _list_possible_ports(without)

    @property
    def withdrawn_ports(self) -> set[str]:
        return self.list_ports(self.planned, without=self.target.values)

    @property
    def address_variables(self) -> dict[str, re.Match[str]]:
        """The changed variables that tell the application to listen on a port that the restore withdraws."""
        environment = self.planned.get("environment", {})
        names = list_different_names("environment", self.target.values, self.planned)
        matches = {name: ADDRESS_PATTERN.fullmatch(environment.get(name) or "") for name in names}
        return {name: match for name, match in matches.items() if match and match["port"] in self.withdrawn_ports}

    def build_settings(self) -> dict[str, Any]:
        """Return what the hold sets. Commands keep their variables, so that it has no value from an env file."""
        settings: dict[str, Any] = {key: (self.target.templates or {}).get(key) for key in self.keys}
        if "ports" in self.keys:
            settings["ports"] = [str(port) for port in get_ports(self.target.values)]
        if addresses := dict(self._iter_earlier_addresses()):
            settings["environment"] = addresses
        return settings

    def _iter_earlier_addresses(self) -> Iterator[tuple[str, str]]:
        returning_ports = self.list_ports(self.target.values, without=self.planned)
        for name, match in self.address_variables.items():
            earlier = self.target.values.get("environment", {}).get(name) or ""
            if ADDRESS_PATTERN.fullmatch(earlier):
                yield name, earlier
            elif len(returning_ports) == 1:  # the target relied on a default, but a hold cannot unset a variable
                yield name, match["host"] + min(returning_ports)

    def describe(self, version: str) -> str:
        """Return the risk that an approver accepts."""
        keys = describe_keys(self.keys, self.target.values, self.planned)
        if self.obstacle:
            return (
                f"{self.service} differs from {version} in {keys}. That is not restored, because {self.obstacle}. "
                f"{version} may fail to start, or be unreachable."
            )
        sentences = [f"{self.service} gets back the settings of {version}: {keys}."]
        if variables := self.build_settings().get("environment"):
            sentences.append(f"So that it listens there, this also sets {join_names(variables)}.")
        if "ports" in self.keys:
            sentences.append("Whatever connects to it must use the earlier ports.")
        if any(key in self.target.values for key in self.keys if key in COMMAND_KEYS):
            sentences.append("If a password was written in the command and rotated since, the old one is used again.")
        return " ".join(sentences)


def _list_possible_ports(values: Values) -> set[str]:
    return {str(port.target) for port in get_ports(values)} | _list_numbers([values.get(key) for key in COMMAND_KEYS])


def _list_numbers(value: object) -> set[str]:
    return set(NUMBER_PATTERN.findall(json.dumps(value)))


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
        self._planned: dict[str, Values] = {}
        self._compute_token = history.configurations.compute_token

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
        is_held = bool(Hold.read(self.project).restored_keys) and any(map(self._runs_as_target, changes))
        if self.mode is RestoreMode.ALWAYS or is_risky or is_held:
            self.changes = [part for change in changes for part in self._check_feasibility(change)]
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
        risks = [change.describe(self.version) for change in self.changes]
        for service, (before, after) in self._list_moved_listeners().items():
            risks.append(
                f"{service} exposes port {join_names(map(str, after))} now, but {join_names(map(str, before))} in "
                f"{self.version}. A proxy or another service that connects to it is not changed, and may not reach it."
            )
        return risks

    def list_required_tokens(self) -> set[str]:
        """Return a token for each risk, which binds an approval to its values."""
        tokens = {
            self._build_token(change.service, key, change.target, is_restored=not change.obstacle)
            for change in self.changes
            for key in change.keys
        }
        return tokens | {
            self._compute_token(service, sorted(ports)) for service, ports in self._list_moved_listeners().items()
        }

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
        obstacle = self._find_port_obstacle(change) if "ports" in change.keys else ""
        if not obstacle:
            return [change]
        other_keys = [key for key in change.keys if key != "ports"]
        before, after = (
            {str(port.target) for port in get_ports(values)} for values in (change.target.values, change.planned)
        )
        if other_keys and (before == after or not after) and not change.withdrawn_ports:
            return [replace(change, keys=["ports"], obstacle=obstacle), replace(change, keys=other_keys)]
        return [replace(change, obstacle=obstacle)]

    def _find_port_obstacle(self, change: ServiceChange) -> str:
        ports = get_ports(change.target.values)
        if ports and change.planned.get("network_mode") != change.target.values.get("network_mode"):
            return "it uses another network mode now" if change.target.is_complete else ""
        fixed_ports = [port for port in ports if port.is_fixed]
        if fixed_ports and self.project_state.count_future_replicas(change.service) > 1:
            return "its containers cannot share a port"
        taken = [
            port.published for port in fixed_ports if any(map(port.conflicts_with, self._list_taken_ports(change)))
        ]
        return f"something else uses port {join_names(taken)} now" if taken else ""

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
            if change.withdrawn_ports & _list_numbers(restored.get(key)) - _list_numbers(target.values.get(key)):
                return f"its {key} takes today's port from a variable"
        if names := list(
            replace(
                change, planned={**change.planned, "environment": restored.get("environment", {})}
            ).address_variables
        ):
            return f"{join_names(names)} would still name today's port"
        # A proxy such as Traefik reads the port from a label, which must go on matching the one that is listened on.
        moves_listener = change.address_variables or any(key in COMMAND_KEYS for key in change.keys)
        new_numbers = _list_numbers(restored.get("labels")) - _list_numbers(target.values.get("labels"))
        return "a label names today's port" if moves_listener and change.withdrawn_ports & new_numbers else ""

    def _list_unset_variables(self, template: object) -> list[str]:
        matches = REQUIRED_VARIABLE_PATTERN.findall(json.dumps(template).replace("$$", ""))
        assigned = {name for path in self.project.list_env_files() for name in parse_assignments(read_file(path) or "")}
        return sorted({bare or braced for bare, braced in matches} - assigned - self.project.settings.variables.keys())

    def _list_moved_listeners(self) -> dict[str, tuple[list[int], list[int]]]:
        """Return the target's and the running ports of each service that publishes neither, and has swapped them."""
        moved = {}
        for service in self._planned.keys() & self.running.keys():
            target, running = self.targets[service], self.running[service]
            published = {port.target for values in (target.values, running.values) for port in get_ports(values)}
            before, after = set(target.exposed_ports) - published, set(running.exposed_ports) - published
            if before - after and after - before:
                moved[service] = (sorted(before - after), sorted(after - before))
        return dict(sorted(moved.items()))
