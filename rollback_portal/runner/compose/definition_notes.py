"""Names the differences between service definitions. Only ports, replica counts and mount paths show their values."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from rollback_portal.runner.compose.definitions import FIXED_NAME_KEYS, Definition, Values, get_ports, has_mount_path
from rollback_portal.runner.compose.literal_names import LiteralNames
from rollback_portal.runner.compose.project import Role
from rollback_portal.runner.compose.state import ProjectState
from rollback_portal.text import format_count, join_names


def describe_keys(keys: Collection[str], target: Values, other: Values, literal_names: LiteralNames) -> str:
    """List keys that differ, each with the names within it that do, as in "labels (a, b) and mem_limit"."""
    return join_names(_describe_key(key, target, other, literal_names) for key in keys)


def format_ports(values: Values) -> str:
    return ", ".join(map(str, get_ports(values))) or "none"


def _describe_key(key: str, target: Values, other: Values, literal_names: LiteralNames) -> str:
    if key == "ports":
        return f"ports (earlier {format_ports(target)}, now {format_ports(other)})"
    names = list_different_names(key, target, other)
    if not names:
        return key
    if key in FIXED_NAME_KEYS or key == "volumes":
        return f"{key} ({', '.join(names)})"
    return f"{key} ({literal_names.format(names)})"


def list_different_names(key: str, target: Values, other: Values) -> list[str]:
    """Return the entries of a key that differ: the names in a mapping, or the paths of mounts."""
    before, after = _index_entries(key, target.get(key)), _index_entries(key, other.get(key))
    return sorted(
        name
        for name in before.keys() | after.keys()
        if (name in before, before.get(name)) != (name in after, after.get(name))
    )


def _index_entries(key: str, value: object) -> Mapping[str, Any]:
    if key == "volumes" and isinstance(value, list):
        return {mount["target"]: mount for mount in value if has_mount_path(mount)}
    return value if isinstance(value, Mapping) else {}


@dataclass(frozen=True)
class DefinitionComparison:
    """Compares the target release's definitions with what runs after the rollback.

    `planned` has the services that are recreated. Any other keeps its `running` definition. What the plan already
    names is left out: `named_services`, `named_variables`, and `named_keys`, which pair a service with a key.
    """

    version: str
    state: ProjectState
    targets: Mapping[str, Definition]
    running: Mapping[str, Definition]
    planned: Mapping[str, Values]
    named_services: Collection[str]
    named_variables: Collection[str]
    named_keys: Collection[tuple[str, str]]
    literal_names: LiteralNames

    def list_notes(self) -> Iterator[tuple[str, str]]:
        """Yield a level and a text for each difference."""
        if not self.targets:
            text = f"The runner has no service definitions of {self.version}, so its ports, commands and other settings"
            yield "warning", f"{text} were not compared with today's."
            return
        for service, target in self.targets.items():
            if service in self.state.containers:
                yield from self._compare_application(service, target)
            elif service not in self.state.idle_services:
                yield from self._compare_other(service, target)
            yield from self._compare_replicas(service, target)
        if added := sorted(self.running.keys() - self.targets.keys() - self.state.containers.keys()):
            yield "warning", f"Not running with {self.version}, and not removed: {', '.join(added)}."

    def _get_future_values(self, service: str, target: Definition) -> Values:
        """Return what the service will run with. What is unknown counts as the target's."""
        if service in self.planned:
            return self.planned[service]
        running = self.running[service]
        return running.values if running.is_complete else {**target.values, "ports": running.values.get("ports")}

    def _compare_application(self, service: str, target: Definition) -> Iterator[tuple[str, str]]:
        if service not in self.planned and service not in self.running:
            return
        values = self._get_future_values(service, target)
        keys = [key for key in target.list_different_keys(values) if (service, key) not in self.named_keys]
        variables = list_different_names("environment", target.values, values)
        if "environment" in keys and all(name in self.named_variables for name in variables):
            keys.remove("environment")
        if keys:
            changes = describe_keys(keys, target.values, values, self.literal_names)
            yield "warning", f"{service} stays different from {self.version} in {changes}."
        if not target.is_complete or (service not in self.planned and not self.running[service].is_complete):
            reason = "its files were edited before the runner saw its containers"
            yield "warning", f"Only the ports of {service} were compared with {self.version}, because {reason}."

    def _compare_other(self, service: str, target: Definition) -> Iterator[tuple[str, str]]:
        classification = self.state.classifications.get(service)
        if service not in self.running:
            is_job = classification is not None and classification.role is Role.JOB
            if not is_job and service not in self.named_services:
                yield "warning", f"{service} ran with {self.version}, and is not brought back."
            return
        values = self._get_future_values(service, target)
        keys = target.list_different_keys(values)
        if target.image_id != self.running[service].image_id:
            keys.insert(0, "image")
        if keys:
            level = "ok" if service in self.state.data_stores else "warning"
            changes = describe_keys(keys, target.values, values, self.literal_names)
            yield level, f"{service} is not rolled back, and stays different from {self.version} in {changes}."

    def _compare_replicas(self, service: str, target: Definition) -> Iterator[tuple[str, str]]:
        if service not in self.running and service not in (*self.state.containers, *self.state.idle_services):
            return
        count = self.state.count_future_replicas(service)
        text = (
            f"{self.version} ran {format_count(target.replicas, 'container')} of {service}, and gets today's {count}."
        )
        if count < target.replicas:
            command = f"docker compose up -d --no-deps --scale {service}={target.replicas} {service}"
            yield "warning", f"{text} To scale up afterwards, run “{command}”."
        elif count > target.replicas:
            yield "ok", text
