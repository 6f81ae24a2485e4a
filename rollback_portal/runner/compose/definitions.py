"""The service definitions that a Compose project's releases ran with. Any value can be a secret."""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, field, replace
from datetime import datetime
from functools import cached_property
from typing import Any

from rollback_portal.runner.compose.containers import Container
from rollback_portal.runner.compose.edits import Hold
from rollback_portal.runner.compose.ports import Port, parse_ports
from rollback_portal.runner.compose.private_files import read_private_file, write_private_file
from rollback_portal.runner.compose.project import RESOURCE_KINDS, Project, ProjectConfig, Role
from rollback_portal.runner.compose.state import ProjectState
from rollback_portal.runner.targets.base import JobRejectedError
from rollback_portal.stored_json import parse_stored

COMMAND_KEYS = ("command", "entrypoint")
TEMPLATE_KEYS = (*COMMAND_KEYS, "healthcheck")
# The image and the number of replicas are compared as they run, not as the files name them.
OMITTED_KEYS = ("image", "build", "pull_policy", "scale")
# The names within these are fixed by Compose's schema, or must match a key in the files, which is never interpolated.
FIXED_NAME_KEYS = (
    *("depends_on", "deploy", "healthcheck", "logging", "networks", "ulimits"),
    *(f"top-level {kind}" for kind in RESOURCE_KINDS),
)

Values = Mapping[str, Any]  # one service's definition, from `resolve_definition`


@dataclass(frozen=True)
class Definition:
    """What one service's containers were deployed with.

    `values` has only the ports unless `is_complete`, because the files had changed before the runner saw the service.
    `templates` has the TEMPLATE_KEYS before interpolation, or is None if Compose could not print them.
    """

    values: Values = field(repr=False)
    templates: Values | None = field(repr=False)
    is_complete: bool
    container_id: str
    created_at: str
    image_id: str
    replicas: int
    exposed_ports: Sequence[int]
    volume_paths: Sequence[str]

    @property
    def interface(self) -> tuple[set[int], list[object]]:
        """What must suit the image: the container ports and the commands, without the values of their variables."""
        commands = self.values if self.templates is None else self.templates
        return {port.target for port in get_ports(self.values)}, [commands.get(key) for key in COMMAND_KEYS]

    def list_different_keys(self, values: Values) -> list[str]:
        """Return the keys that are known to differ from `values`."""
        keys = self.values.keys() | values.keys() if self.is_complete else {"ports"}
        return sorted(key for key in keys if self.values.get(key) != values.get(key))

    def is_rewritten(self, key: str, values: Values, templates: Values | None) -> bool:
        """Return whether the key differs from `values`, other than through a variable's value in a command."""
        if key not in self.list_different_keys(values):
            return False
        if key not in TEMPLATE_KEYS or self.templates is None or templates is None:
            return True
        return bool(self.templates.get(key) != templates.get(key))


def get_ports(values: Values) -> list[Port]:
    return [Port(*port) for port in values.get("ports", ())]


def has_mount_path(mount: Mapping[str, Any]) -> bool:
    """Return False for a misplaced entry such as `TOKEN=${TOKEN}`, which Compose reads as a volume's relative path."""
    return str(mount["target"]).startswith("/")


def resolve_definition(config: ProjectConfig, service: str) -> dict[str, Any]:
    """Return a service's definition in the form that is stored and compared, with the top-level entries it uses."""
    values = {key: value for key, value in config.services[service].items() if key not in OMITTED_KEYS}
    for kind in RESOURCE_KINDS:
        names = [entry.get("source", "") if isinstance(entry, Mapping) else entry for entry in values.get(kind) or ()]
        resources = config.resources.get(kind, {})
        values[f"top-level {kind}"] = {name: resources[name] for name in names if name in resources} or None
    deploy = values.get("deploy") or {}
    values["deploy"] = {key: value for key, value in deploy.items() if key != "replicas" and value != {}} or None
    values["ports"] = [list(port) for port in parse_ports(values.get("ports") or ())] or None
    values["environment"] = {name: _unescape(text) for name, text in (values.get("environment") or {}).items()} or None
    for key in COMMAND_KEYS:
        if values.get(key):
            values[key] = [_unescape(word) for word in values[key]]
    return _omit_hook_images({key: value for key, value in values.items() if value is not None})


def _omit_hook_images(values: Values) -> dict[str, Any]:
    """Compose fills in the service's image, which would make the hooks of every release differ."""
    hooks = [{key: value for key, value in hook.items() if key != "image"} for hook in values.get("pre_start", ())]
    return {**values, "pre_start": hooks} if hooks else dict(values)


def _unescape(text: str | None) -> str | None:
    return text and text.replace("$$", "$")


def read_templates(project: Project, override_text: str) -> Mapping[str, Values]:
    """Return the TEMPLATE_KEYS of each service. Empty for a project that Compose cannot print uninterpolated."""
    try:
        services = project.preview_config(override_text, {}, "--no-interpolate").services
    except JobRejectedError:
        return {}
    return {service: {key: values.get(key) for key in TEMPLATE_KEYS} for service, values in services.items()}


class DefinitionReader:
    """Works out what new containers were deployed with, from the project's files as they are now."""

    def __init__(self, project: Project, state: ProjectState) -> None:
        self.project = project
        self.config = state.config

    def read(self, service: str, container: Container) -> Definition:
        is_unedited = self._edited_at <= datetime.fromisoformat(container.created_at).timestamp()
        # The hash alone is not enough, because it differs whenever the team's shell supplies a variable.
        is_complete = is_unedited or self._hashes.get(service) == container.config_hash
        values = resolve_definition(self.config, service) if is_complete else {}
        # For the same reason, prefer what the container shows.
        values["ports"] = [list(port) for port in container.published_ports] or None
        if "environment" in values:
            values["environment"] = {name: container.settings.get(name) for name in values["environment"]}
        for key in COMMAND_KEYS:
            if values.get(key) and f"({key})" in container.settings:
                values[key] = json.loads(container.settings[f"({key})"])
        has_templates = any(key in values for key in TEMPLATE_KEYS)
        return Definition(
            values={key: value for key, value in values.items() if value is not None},
            templates=self._templates.get(service) if has_templates else {},
            is_complete=is_complete,
            container_id=container.id,
            created_at=container.created_at,
            image_id=container.image_id,
            replicas=1,
            exposed_ports=sorted(container.ports),
            volume_paths=sorted(container.volume_paths),
        )

    @cached_property
    def _edited_at(self) -> float:
        paths = [*self.project.list_files().loaded, *self.project.list_env_files()]
        return max((path.stat().st_ctime for path in paths if path.exists()), default=0.0)

    @cached_property
    def _hashes(self) -> Mapping[str, str]:
        try:
            return self.project.read_config_hashes()
        except JobRejectedError:  # the definition is then incomplete, which the plan says
            return {}

    @cached_property
    def _templates(self) -> Mapping[str, Values]:
        return read_templates(self.project, Hold.read(self.project).text)


class DefinitionStore:
    """The definitions of one target, by service. The caller holds the history lock.

    `running` has those of the containers that were seen last, and `releases` those that each release last ran with.
    """

    def __init__(self, project: Project) -> None:
        self.project = project
        self.path = project.context.state_directory / "definitions.json"
        self.running: dict[str, Definition] = {}
        self.releases: dict[str, dict[str, Definition]] = {}
        with suppress(ValueError, KeyError, TypeError, AttributeError):  # a missing definition means "not compared"
            stored = json.loads(read_private_file(self.path))
            self.releases = {reference: _parse(services) for reference, services in stored["releases"].items()}
            self.running = _parse(stored["running"])
        self._saved = (self.running, dict(self.releases))

    def observe(self, state: ProjectState) -> None:
        """Update `running`. Only a new container needs Compose, because a container's definition never changes."""
        reader = DefinitionReader(self.project, state)
        running = {}
        for service, classification in state.classifications.items():
            containers = state.all_containers.get(service)
            if not containers or classification.role is Role.JOB:
                continue
            newest = max(containers, key=lambda container: container.created_at)
            definition = self.running.get(service)
            if definition is None or (definition.container_id, definition.created_at) != (newest.id, newest.created_at):
                definition = reader.read(service, newest)
            running[service] = replace(definition, replicas=state.count_replicas(service))
        self.running = running

    def assign(self, reference: str, state: ProjectState) -> None:
        """Record `running` for the running release.

        Its earlier record is kept during a problem or a deployment, when the containers may be the next release's.
        """
        containers = [container for service in self.running for container in state.all_containers[service]]
        is_settled = not state.problem and all(container.has_started for container in containers)
        if reference not in self.releases or (is_settled and not self._has_borrowed_settings(reference)):
            self.releases[reference] = self.running

    def _has_borrowed_settings(self, reference: str) -> bool:
        """Return whether the release runs with another one's ports or command, as after typing its tag.

        Running is then no sign that it works with them.
        """
        for service, running in self.running.items():
            own = self.releases[reference].get(service)
            if own and own.interface != running.interface:
                others = [services[service] for services in self.releases.values() if service in services]
                if any(other.interface == running.interface for other in others):
                    return True
        return False

    def list_entry_names(self) -> set[str]:
        """Return the names of the variables, labels and other entries that interpolation could have produced."""
        return {
            name
            for services in (self.running, *self.releases.values())
            for definition in services.values()
            for key, entries in definition.values.items()
            if key not in FIXED_NAME_KEYS and isinstance(entries, Mapping)
            for name in entries
        }

    def save(self, references: Collection[str]) -> None:
        """Delete the definitions of other releases, and write the rest if anything has changed."""
        self.releases = {reference: self.releases[reference] for reference in self.releases if reference in references}
        if (self.running, self.releases) != self._saved:
            releases = {reference: _serialise(services) for reference, services in self.releases.items()}
            write_private_file(self.path, json.dumps({"running": _serialise(self.running), "releases": releases}))
            self._saved = (self.running, dict(self.releases))


def _parse(services: Mapping[str, Mapping[str, Any]]) -> dict[str, Definition]:
    definitions = {service: parse_stored(Definition, values) for service, values in services.items()}
    # Runners up to 0.10.0 stored the hooks' images.
    return {service: replace(entry, values=_omit_hook_images(entry.values)) for service, entry in definitions.items()}


def _serialise(services: Mapping[str, Definition]) -> dict[str, dict[str, Any]]:
    return {service: asdict(definition) for service, definition in services.items()}
