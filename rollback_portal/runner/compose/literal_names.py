"""Decides which names of variables, labels and other entries may leave the server.

Compose interpolates a list entry before it splits it at "=", so the typo `- token:${TOKEN}` puts a secret into a name.
A secret can look like any name, so only a name that is written in the project's files is shown.
"""

from __future__ import annotations

import json
import os
import re
from collections.abc import Collection, Iterable
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path

from rollback_portal.runner.compose.containers import COMMAND_SETTINGS
from rollback_portal.runner.compose.env_files import list_names
from rollback_portal.runner.compose.file_references import UnknownInputsError
from rollback_portal.runner.compose.files import read_file, remove_hold
from rollback_portal.runner.compose.fingerprint import scan_project
from rollback_portal.runner.compose.project import Project
from rollback_portal.runner.compose.templates import ServiceTemplates
from rollback_portal.runner.targets.base import JobRejectedError
from rollback_portal.text import format_count

COMPOSE_SUFFIXES = (".yaml", ".yml", ".json")
# What surrounds a mapping's key or the name in a list entry, in block or flow style.
NAME_PREFIX = r"""(?:^|-[ ]|[,\[{])[ \t]*["']?"""
NAME_SUFFIX = r"""["']?[ \t]*(?:[=:,\]}#\r]|$)"""


@dataclass
class NameSources:
    """The text of Compose files, and the names in env files. An env file's values must never count as names."""

    compose_texts: list[str] = field(default_factory=list, repr=False)
    env_names: set[str] = field(default_factory=set, repr=False)

    def __contains__(self, name: str) -> bool:
        pattern = f"{NAME_PREFIX}{re.escape(name)}{NAME_SUFFIX}"
        return name in self.env_names or any(
            name in text and re.search(pattern, text, re.MULTILINE) for text in self.compose_texts
        )

    def add_file(self, path: Path, *, is_compose_file: bool) -> None:
        if not os.path.isfile(path):  # reading a secret manager's pipe could block
            return
        with suppress(JobRejectedError):  # an unreadable file's names stay hidden
            text = read_file(path) or ""
            if is_compose_file:
                self.compose_texts.append(remove_hold(text))  # a hold quotes interpolated names
            else:
                self.env_names |= list_names(text)


class LiteralNames:
    """The names that are written in the project's files, or are `known` to have been in an earlier release's."""

    def __init__(self, project: Project, known: Iterable[str]) -> None:
        self.project = project
        self._known = {*known, *COMMAND_SETTINGS}

    def __contains__(self, name: str) -> bool:
        return name in self._known or name in self._files or name in self._templates

    def format(self, names: Collection[str]) -> str:
        """List the literal names and count the others, as in "A, B, 2 hidden names"."""
        literal = sorted({name for name in names if name in self})
        hidden_count = len(set(names)) - len(literal)
        return ", ".join([*literal, format_count(hidden_count, "hidden name")] if hidden_count else literal)

    @cached_property
    def _files(self) -> NameSources:
        """The files that can be found without running Compose."""
        loaded = self.project.list_files().loaded
        paths = {*loaded, *self.project.list_env_files()}
        with suppress(UnknownInputsError, OSError):  # `_templates` has the rest
            paths.update(map(Path, scan_project(self.project)))
        sources = NameSources()
        for path in paths:
            sources.add_file(path, is_compose_file=path in loaded or path.suffix in COMPOSE_SUFFIXES)
        return sources

    @cached_property
    def _templates(self) -> NameSources:
        """What only Compose can find, such as a file whose path has a variable."""
        templates = ServiceTemplates(self.project)
        sources = NameSources([json.dumps(templates.services, ensure_ascii=False, indent=0)])
        for service, template in templates.services.items():
            env_paths = [entry["path"] for entry in templates.list_env_files(service)]
            for path in (*env_paths, *(template.get("label_file") or ())):
                sources.add_file(Path(path), is_compose_file=False)
        return sources
