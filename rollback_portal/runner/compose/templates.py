"""A Compose project's services before interpolation, and the env files that they name."""

from __future__ import annotations

import json
import os
from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import cached_property
from typing import Any

from rollback_portal.runner.compose.edits import Hold
from rollback_portal.runner.compose.private_files import create_private_file
from rollback_portal.runner.compose.project import Project
from rollback_portal.runner.targets.base import JobRejectedError

INTERPOLATION_SERVICE = "rollback-portal-interpolation"


class ServiceTemplates:
    """The services as the team wrote them. There are none if Compose cannot print the project uninterpolated."""

    def __init__(self, project: Project) -> None:
        self.project = project
        self.services: Mapping[str, Mapping[str, Any]] = {}
        with suppress(JobRejectedError):  # this also happens with valid projects
            text = Hold.read(project).text_without_hold
            self.services = project.preview_config(text, {}, "--no-interpolate").services

    def list_env_files(self, service: str) -> list[dict[str, Any]]:
        """Return the entries of a service's `env_file`, in their long form and with interpolated paths."""
        entries = self.list_env_file_templates(service)
        return [{**entry, "path": self._interpolated_paths.get(entry["path"], entry["path"])} for entry in entries]

    def list_env_file_templates(self, service: str) -> list[dict[str, Any]]:
        entries = self.services.get(service, {}).get("env_file") or ()
        return [{"path": entry} if isinstance(entry, str) else entry for entry in entries]

    @cached_property
    def _interpolated_paths(self) -> dict[str, str]:
        """The actual path for each `env_file` path that has a variable."""
        paths = {entry["path"] for service in self.services for entry in self.list_env_file_templates(service)}
        templates = [path for path in paths if "$" in path and not os.path.exists(path)]
        try:
            return _interpolate_paths(self.project, templates) if templates else {}
        except JobRejectedError:  # only an included project sets a required variable, so a restore is refused
            return {}


def _interpolate_paths(project: Project, templates: Collection[str]) -> dict[str, str]:
    """Have Compose interpolate the paths as an extra service's command. Version 2 never prints them interpolated."""
    service = {"image": "none", "command": [template[template.index("$") :] for template in templates]}
    text = json.dumps({"services": {INTERPOLATION_SERVICE: service}}, ensure_ascii=False)
    with create_private_file(project.context.state_directory, text) as override:
        files = tuple(map(str, (*project.list_files().loaded, override)))
        config = Project(replace(project.settings, files=files), project.context).read_config()
    paths = {}
    for template, escaped in zip(templates, config.services[INTERPOLATION_SERVICE]["command"], strict=True):
        suffix = escaped.replace("$$", "$")
        path = template.partition("$")[0] + suffix
        # Compose has prefixed the project's directory, which is wrong if the variable holds an absolute path.
        paths[template] = os.path.normpath(suffix if os.path.isabs(suffix) and not os.path.exists(path) else path)
    return paths
