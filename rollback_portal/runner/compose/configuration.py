"""The configuration that a Compose project's containers run with. Its values never leave the server."""

from __future__ import annotations

import hmac
import json
import re
import secrets
from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import asdict, dataclass, field
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import NamedTuple

from rollback_portal.runner.compose.containers import Container, parse_process_settings
from rollback_portal.runner.compose.edits import Hold
from rollback_portal.runner.compose.env_files import parse_assignments
from rollback_portal.runner.compose.files import read_file, require_writable
from rollback_portal.runner.compose.literal_names import LiteralNames
from rollback_portal.runner.compose.private_files import read_private_file, write_private_file
from rollback_portal.runner.compose.project import Project, ProjectConfig
from rollback_portal.runner.compose.state import ProjectState
from rollback_portal.runner.compose.templates import ServiceTemplates
from rollback_portal.runner.targets.base import JobRejectedError
from rollback_portal.stored_json import parse_stored

MAX_DEPLOYMENT_DURATION = timedelta(minutes=2)
TOKEN_LENGTH = 16
NAME_TOKEN_LENGTH = 8
REFERENCE_PATTERN = re.compile(r"\$\{?(\w+)")
TAG_TEMPLATE_PATTERN = re.compile(r"(?:\$\{(?:[^{}]|\{[^{}]*\})*+\}|[^:/])*+$")  # follows the last ":" or "/"
# The Docker CLI adds these to containers from its own settings.
PROXY_VARIABLE_PATTERN = re.compile(r"(http|https|ftp|no|all)_proxy", re.IGNORECASE)

ServiceValues = Mapping[str, Mapping[str, str]]  # by service, and then by variable name


class Difference(NamedTuple):
    """A variable of one service in two configurations. None means that it is not set."""

    service: str
    name: str
    before: str | None
    after: str | None


def list_differences(before: ServiceValues, after: ServiceValues) -> list[Difference]:
    """Compare the services that both configurations have."""
    return [
        Difference(service, name, before[service].get(name), after[service].get(name))
        for service in sorted(before.keys() & after.keys())
        for name in sorted({*before[service], *after[service]})
        if before[service].get(name) != after[service].get(name)
    ]


def format_variable_names(differences: Collection[Difference], literal_names: LiteralNames) -> str:
    """Return the variables' names for a message."""
    return literal_names.format([difference.name for difference in differences])


def list_configured_values(config: ProjectConfig) -> dict[str, dict[str, str]]:
    """Return the variables that `docker compose up` would give each service."""
    values = {}
    for service, definition in config.services.items():
        settings = parse_process_settings(
            definition.get("environment") or {}, definition.get("command"), definition.get("entrypoint")
        )
        values[service] = {name: value.replace("$$", "$") for name, value in settings.items()}  # Compose escapes "$"
    return values


class ConfigurationReader:
    """Reads the application's configuration, and where the project sets it. Raises JobRejectedError.

    Variables that follow an image's tag, such as `APP_VERSION=${TAG}`, belong to the image and are left out.
    """

    def __init__(self, project: Project, state: ProjectState) -> None:
        self.project = project
        self.project_state = state
        self.templates = ServiceTemplates(project)
        self.tag_variables: set[str] = set()
        self._configured = list_configured_values(state.config)
        self._follows_tag: set[tuple[str, str]] = set()  # service and variable name
        with suppress(JobRejectedError):  # Compose can reject another tag, as when its variable also sets a port
            self._find_tag_variables()
        image_ids = {container.image_id for containers in state.containers.values() for container in containers}
        self._image_defaults = project.read_image_settings(sorted(image_ids))

    def _find_tag_variables(self) -> None:
        hold = Hold.read(self.project)
        env_files = [parse_assignments(read_file(path) or "") for path in self.project.list_env_files()]
        pending = [template.get("image") or "" for template in self.templates.services.values()]
        while pending:  # a variable can refer to another, as in IMAGE=app:${TAG}
            tag = TAG_TEMPLATE_PATTERN.search(pending.pop())
            for name in set(REFERENCE_PATTERN.findall(tag[0] if tag else "")) - self.tag_variables:
                self.tag_variables.add(name)
                pending += [assignments.get(name, "") for assignments in env_files]
        if self.tag_variables and any(self._configured.values()):
            retagged = self.project.preview_config(hold.text, dict.fromkeys(self.tag_variables, "other-tag"))
            differences = list_differences(self._configured, list_configured_values(retagged))
            self._follows_tag = {(difference.service, difference.name) for difference in differences}

    def read_files(self) -> dict[str, str]:
        """Return the text of each existing env file that the application's configuration comes from, by path."""
        services = self.project_state.containers
        paths = [entry["path"] for service in services for entry in self.templates.list_env_files(service)]
        texts = {path: read_file(Path(path)) for path in (*map(str, self.project.list_env_files()), *paths)}
        return {path: text for path, text in texts.items() if text is not None}

    def get_configured(self, config: ProjectConfig) -> ServiceValues:
        """Return the configuration that `config` gives the application."""
        values = list_configured_values(config)
        return {service: self._without_tags(service, values[service]) for service in self.project_state.containers}

    def get_running(self, service: str, container: Container) -> dict[str, str]:
        """Return a container's configuration, without what its image, the Docker CLI and the engine have added."""
        defaults = self._image_defaults.get(container.image_id, container.settings)  # the image may be deleted
        configured = self._configured[service]
        values = {}
        for name, value in container.settings.items():
            # The project can have an undeployed value. Podman's HOME cannot be told from an earlier one of the project.
            is_from_project = configured.get(name) == value or (name == "HOME" and name in configured)
            if name in container.engine_variables and not is_from_project:
                continue
            is_default = defaults.get(name) == value or PROXY_VARIABLE_PATTERN.fullmatch(name)
            if name in configured or not is_default:
                values[name] = value
        return self._without_tags(service, values)

    def _without_tags(self, service: str, values: Mapping[str, str]) -> dict[str, str]:
        return {
            name: value
            for name, value in values.items()
            if name not in self.tag_variables and (service, name) not in self._follows_tag
        }


@dataclass(frozen=True)
class Snapshot:
    """What the containers ran with, and the assignments in each env file at that time, by path."""

    values: ServiceValues = field(repr=False)
    assignments: Mapping[str, Mapping[str, str]] = field(repr=False)


class ConfigurationStore:
    """The snapshots of one target by ID. The caller holds the history lock. A missing snapshot means "unknown"."""

    def __init__(self, project: Project) -> None:
        self.project = project
        self.path = project.context.state_directory / "configurations.json"
        self._saved_text = read_private_file(self.path)
        self._key = secrets.token_hex()
        self.snapshots: dict[str, Snapshot] = {}
        self.running_id = ""  # the configuration of `_containers`, which were seen last
        self._containers: list[str] = []
        with suppress(ValueError, KeyError, TypeError):
            stored = json.loads(self._saved_text)
            self.snapshots = {name: parse_stored(Snapshot, values) for name, values in stored["snapshots"].items()}
            self._key, self.running_id, self._containers = stored["key"], stored["running"], stored["containers"]

    def compute_token(self, *values: object) -> str:
        """Return a keyed hash, from which the values cannot be guessed."""
        message = json.dumps(values, sort_keys=True).encode()
        return hmac.new(self._key.encode(), message, "sha256").hexdigest()[:TOKEN_LENGTH]

    def compare(self, before_id: str, after_id: str) -> list[Difference]:
        """Return the differences between two snapshots. There are none if either is unknown."""
        if before_id not in self.snapshots or after_id not in self.snapshots:
            return []
        return list_differences(self.snapshots[before_id].values, self.snapshots[after_id].values)

    def observe(self, state: ProjectState, *, is_finished: bool) -> str:
        """Store the running configuration and return its ID, or "" while a deployment is halfway through changing it.

        Every service must have a container. `is_finished` means that the change is known to be complete.
        """
        containers = sorted(
            _identify(name, container) for name in state.containers for container in state.containers[name]
        )
        if containers == self._containers:  # a container's configuration never changes
            return self.running_id
        reader = ConfigurationReader(self.project, state)
        newest = {name: max(replicas, key=lambda item: item.created_at) for name, replicas in state.containers.items()}
        values = {service: reader.get_running(service, container) for service, container in newest.items()}
        configured = reader.get_configured(state.config)
        started_at = datetime.fromisoformat(max(container.created_at for container in newest.values()))
        is_recent = datetime.now(UTC) - started_at < MAX_DEPLOYMENT_DURATION
        if is_recent and not is_finished and self._is_unfinished(reader, values, configured):
            return ""

        self._containers = containers
        self.running_id = self.compute_token({service: values[service] for service in values if values[service]})
        if self.running_id not in self.snapshots or values == configured:  # otherwise the files were edited since
            assignments = {path: parse_assignments(text) for path, text in reader.read_files().items()}
            self.snapshots[self.running_id] = Snapshot(values, assignments)
        return self.running_id

    def _is_unfinished(self, reader: ConfigurationReader, values: ServiceValues, configured: ServiceValues) -> bool:
        """Return whether the configuration has changed, but an outdated container is not replaced yet."""
        previous = self.snapshots.get(self.running_id)
        if previous is None or not list_differences(previous.values, values):
            return False
        for service, containers in reader.project_state.containers.items():
            for container in containers:
                pending = list_differences({service: reader.get_running(service, container)}, configured)
                # An empty value is usually one that the team's shell supplies.
                if _identify(service, container) in self._containers and any(item.after != "" for item in pending):
                    return True
        return False

    def list_access_warnings(self) -> list[str]:
        """Return a message if the runner could not edit the env files that the running configuration comes from."""
        snapshot = self.snapshots.get(self.running_id)
        try:
            require_writable({Path(path): "" for path in snapshot.assignments} if snapshot else {})
        except JobRejectedError as error:
            return [f"A configuration cannot be restored. {error}"]
        return []

    def list_variable_names(self) -> set[str]:
        return {name for snapshot in self.snapshots.values() for values in snapshot.values.values() for name in values}

    def list_assigned_names(self) -> set[str]:
        """Return the names that the env files had when the snapshots were taken."""
        files = [assignments for snapshot in self.snapshots.values() for assignments in snapshot.assignments.values()]
        return set().union(*files)

    def serialise_variables(self, literal_names: LiteralNames) -> dict[str, dict[str, str]]:
        """Return the variable names of each snapshot for the portal, each with a token that changes with its value.

        A token also stands for a hidden name, so that the portal still sees which variables differ.
        """
        labels = {
            name: name if name in literal_names else f"(hidden name {self.compute_token(name)[:NAME_TOKEN_LENGTH]})"
            for name in self.list_variable_names()
        }
        return {
            snapshot_id: {
                labels[name]: self.compute_token(
                    name, sorted({values[name] for values in snapshot.values.values() if name in values})
                )
                for name in sorted(set().union(*snapshot.values.values()))
            }
            for snapshot_id, snapshot in self.snapshots.items()
        }

    def save(self, ids_in_use: Collection[str]) -> None:
        """Delete the snapshots that are not in use, and write the others if anything has changed."""
        kept_ids = {self.running_id, *ids_in_use}
        self.snapshots = {name: snapshot for name, snapshot in self.snapshots.items() if name in kept_ids}
        snapshots = {name: asdict(snapshot) for name, snapshot in self.snapshots.items()}
        text = json.dumps(
            {"key": self._key, "running": self.running_id, "containers": self._containers, "snapshots": snapshots}
        )
        if text != self._saved_text:
            write_private_file(self.path, text)
            self._saved_text = text


def _identify(service: str, container: Container) -> str:
    return f"{service} {container.number} {container.created_at} {container.image_id}"
