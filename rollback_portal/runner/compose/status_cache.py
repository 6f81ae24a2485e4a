"""Lets a status job read an unchanged project without starting a process.

Only Compose's output is cached. Every job reads the containers and images again, and rollbacks do not use this module.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from rollback_portal.runner.compose.containers import ContainerDetails
from rollback_portal.runner.compose.engine_api import EngineApi, EngineApiError
from rollback_portal.runner.compose.fingerprint import Fingerprint, compute_fingerprint
from rollback_portal.runner.compose.podman import PodmanCliError
from rollback_portal.runner.compose.project import Project, ProjectConfig, ProjectSettings
from rollback_portal.runner.targets.base import JobContext


@dataclass(frozen=True)
class CacheEntry:
    """What a job learnt about a project. It applies while the files and the set of containers stay the same."""

    project_name: str
    fingerprint: Fingerprint
    container_keys: frozenset[str]
    engine: EngineApi | None
    configs: Mapping[Hashable, ProjectConfig] = field(repr=False)


@dataclass
class StatusCache:
    """One target's entry. It has secrets, so it stays in memory. Jobs replace it as a whole, and need no lock."""

    entry: CacheEntry | None = None


class CachedProject(Project):
    """A project, as seen by one status job. Its containers are read once."""

    def __init__(self, settings: ProjectSettings, context: JobContext, cache: StatusCache) -> None:
        super().__init__(settings, context)
        self.warnings: list[str] = []
        self._cache = cache
        self._fingerprint = compute_fingerprint(self)
        self._configs: dict[Hashable, ProjectConfig] = {}
        self._containers: dict[str, list[ContainerDetails]] = {}  # by project name
        self._engine: EngineApi | None = None
        self._has_parsed = False
        entry = cache.entry
        if entry and entry.fingerprint == self._fingerprint:
            self._load_if_same_containers(entry)

    def _load_if_same_containers(self, entry: CacheEntry) -> None:
        # Trust the socket only if it has the containers that the CLI listed, which shows that it is the same Engine.
        if entry.engine and entry.container_keys:
            with suppress(EngineApiError):  # the CLI reports a failure that lasts
                containers = entry.engine.inspect_containers(entry.project_name)
                if _identify(containers) == entry.container_keys:
                    self._engine = entry.engine
                    self._containers[entry.project_name] = containers
        if _identify(self.inspect_containers(entry.project_name)) == entry.container_keys:
            self._configs = dict(entry.configs)

    def update_cache(self, project_name: str) -> None:
        """Store what this job has parsed, unless a file changed in the meantime."""
        if self._has_parsed and self._fingerprint and self._fingerprint == compute_fingerprint(self):
            container_keys = _identify(self.inspect_containers(project_name))
            engine = self._engine or EngineApi.discover(self)
            self._cache.entry = CacheEntry(project_name, self._fingerprint, container_keys, engine, dict(self._configs))

    def read_config(self) -> ProjectConfig:
        return self._get_or_parse((), super().read_config)

    def preview_config(self, override_text: str, variables: Mapping[str, str], *options: str) -> ProjectConfig:
        parse = partial(super().preview_config, override_text, variables, *options)
        return self._get_or_parse((override_text, frozenset(variables.items()), options), parse)

    def inspect_containers(self, project_name: str) -> list[ContainerDetails]:
        if project_name not in self._containers:
            self._containers[project_name] = super().inspect_containers(project_name)
        return self._containers[project_name]

    def _report_podman_cli(self) -> None:
        """Only warn, because that CLI still shows what is running."""
        self.warnings = [str(PodmanCliError())]

    def inspect_images(self, image_ids: Sequence[str]) -> list[dict[str, Any]]:
        if self._engine:
            with suppress(EngineApiError):  # the CLI leaves out a deleted image, and reports a failure that lasts
                return [self._engine.inspect_image(image_id) for image_id in image_ids]
        return super().inspect_images(image_ids)

    def list_image_names(self) -> list[list[str]]:
        if self._engine:
            with suppress(EngineApiError):  # the CLI reports a failure that lasts
                return self._engine.list_image_names()
        return super().list_image_names()

    def _get_or_parse(self, arguments: Hashable, parse: Callable[[], ProjectConfig]) -> ProjectConfig:
        key = (arguments, frozenset(self.selected_services), tuple(self.profiles), frozenset(self.roles.items()))
        if key not in self._configs:
            self._configs[key] = parse()
            self._has_parsed = True
        return self._configs[key]


def _identify(containers: list[ContainerDetails]) -> frozenset[str]:
    return frozenset(f"{details['Id']} {details['Created']}" for details in containers)
