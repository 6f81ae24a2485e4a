"""Collects the values that must be masked in anything that a project's application prints."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

from rollback_portal.runner.compose.configuration import list_configured_values
from rollback_portal.runner.compose.env_files import get_value, parse_assignments
from rollback_portal.runner.compose.files import read_file
from rollback_portal.runner.compose.history import History
from rollback_portal.runner.compose.project import Project
from rollback_portal.runner.compose.state import ProjectState
from rollback_portal.runner.compose.templates import ServiceTemplates
from rollback_portal.runner.targets.base import JobRejectedError

TOKEN_PATTERN = re.compile(r"[\w+-]{16,}")  # a key inside a longer value, such as JSON, a list or a query string
# Masking these common values would hide ordinary words in every log, and protect nothing.
PUBLIC_VALUES = frozenset(
    {"true", "false", "none", "null", "debug", "info", "warn", "warning", "error"}
    | {"production", "staging", "development", "localhost"}
)


def list_secrets(project: Project, state: ProjectState, history: History) -> set[str]:
    """Return the value of every variable and secret of the project, including those of its earlier releases."""
    variables = [
        project.settings.variables,
        *list_configured_values(state.config).values(),
        *(container.deployed_settings for replicas in state.all_containers.values() for container in replicas),
        *(values for snapshot in history.configurations.snapshots.values() for values in snapshot.values.values()),
    ]
    secrets = {value for values in variables for value in values.values()}

    templates = ServiceTemplates(project)
    env_files = {Path(entry["path"]) for service in templates.services for entry in templates.list_env_files(service)}
    for path in env_files.union(project.list_env_files()):
        text = read_file(path) or ""
        secrets.update(get_value(text, name) for name in parse_assignments(text))
    secrets.update(_read_secret_files(state))

    secrets.update([token for secret in secrets for token in TOKEN_PATTERN.findall(secret)])
    return {secret for secret in secrets if secret.lower() not in PUBLIC_VALUES}


def _read_secret_files(state: ProjectState) -> Iterator[str]:
    """Yield the content of each Compose secret that a service mounts from a file or a directory."""
    definitions = state.config.resources.get("secrets", {})
    names = {entry["source"] for service in state.config.services.values() for entry in service.get("secrets") or ()}
    for path in [Path(definitions[name]["file"]) for name in sorted(names) if definitions[name].get("file")]:
        if not path.exists():  # a container may still have it
            raise JobRejectedError(f"The secret {path} is missing, or hidden from the runner.")
        for file in filter(Path.is_file, [path, *path.rglob("*")]):
            text = read_file(file) or ""
            yield text
            yield from (get_value(text, name) for name in parse_assignments(text))  # it can be an env file
