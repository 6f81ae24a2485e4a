"""Adds to runner.toml without changing the administrator's comments or settings.

Root only parses the TOML. The runner's user validates the targets, because that reads the files that they name.
"""

from __future__ import annotations

import json
import os
import re
import tomllib
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from rollback_portal.runner.installer.host import InstallError, read_regular_file
from rollback_portal.runner.protocol import JobKind

HEADER = """\
# Everything that the portal may do through this runner.
# After a change, run: sudo python3 /usr/local/bin/runner.pyz install
"""
BARE_KEY_PATTERN = re.compile(r"[A-Za-z0-9_-]+")
MAX_NAME_LENGTH = 60  # leaves room for a numeric suffix


@dataclass
class ConfigFile:
    """A configuration in memory. Methods raise InstallError."""

    path: Path
    text: str = HEADER

    @classmethod
    def read(cls, path: Path) -> ConfigFile:
        try:
            return cls(path, read_regular_file(path).decode("utf-8-sig"))
        except UnicodeDecodeError:
            raise InstallError(f"{path} is not UTF-8 text.") from None

    def parse_tables(self, kind: str = "") -> dict[str, dict[str, Any]]:
        """Return all tables, or those of one kind, by label, such as `compose.shop`."""
        try:
            document = tomllib.loads(self.text)
        except tomllib.TOMLDecodeError as error:
            raise InstallError(f"{self.path} is not valid TOML: {error}.") from None
        tables = {}
        for section, members in document.items():
            if not isinstance(members, dict) or not all(isinstance(table, dict) for table in members.values()):
                raise InstallError(f"“{section}” in {self.path} must be in a named table, such as [script.shop].")
            if kind in ("", section):
                tables.update({f"{section}.{name}": table for name, table in members.items()})
        return tables

    def merge(self, source: ConfigFile) -> None:
        """Append another file, unless this one already has exactly its tables."""
        tables = self.parse_tables()
        new_tables = source.parse_tables()
        if all(tables.get(label) == table for label, table in new_tables.items()):
            return
        for label in new_tables:
            if label in tables:
                raise InstallError(
                    f"{self.path} already has [{label}]. Edit that file, then run “install” without --config."
                )
        self._append(source.text)

    def find_project(self, directory: Path) -> str:
        """Return the label of the Compose table for a directory, or ""."""
        for label, table in self.parse_tables(JobKind.COMPOSE).items():
            if os.path.realpath(str(table.get("directory"))) == os.path.realpath(directory):
                return label
        return ""

    def add_project(self, project_name: str, values: Mapping[str, object]) -> str:
        """Append a Compose table with an unused name, and return its label. Empty values are left out."""
        name = re.sub(r"[^A-Za-z0-9_-]+", "-", project_name).strip("_-")[:MAX_NAME_LENGTH] or "app"
        tables = self.parse_tables()
        label = f"compose.{name}"
        suffix = 1
        while label in tables:
            suffix += 1
            label = f"compose.{name}-{suffix}"
        assignments = [_format_assignment(key, value) for key, value in values.items() if value]
        self._append(f"[{label}]\n" + "".join(assignments))
        return label

    def set_value(self, label: str, key_path: Sequence[str], value: object) -> None:
        """Set a key of an existing table, such as `url` or `roles.web`."""
        key = ".".join(part if BARE_KEY_PATTERN.fullmatch(part) else json.dumps(part) for part in key_path)
        expected_tables = self.parse_tables()
        table = expected_tables[label]
        for part in key_path[:-1]:
            table = table.setdefault(part, {})
        table[key_path[-1]] = value
        lines = []
        is_in_table = False
        old_assignment = ""
        for line in self.text.splitlines(keepends=True):
            if not _is_toml(old_assignment):  # an array continues on this line
                old_assignment += line
                continue
            statement = line.partition("#")[0].strip()
            is_header = statement.startswith("[")
            if is_header:
                is_in_table = statement == f"[{label}]"
            is_old_value = is_in_table and statement.partition("=")[0].strip() == key
            if is_old_value:
                old_assignment = line
            else:
                lines.append(line)
            if is_header and is_in_table:
                lines.append(_format_assignment(key, value))
        with suppress(InstallError):  # as when a dotted key conflicts with an inline table
            if ConfigFile(self.path, "".join(lines)).parse_tables() == expected_tables:
                self.text = "".join(lines)
                return
        raise InstallError(f"Could not edit [{label}]. Set “{key_path[0]}” in {self.path} yourself.")

    def list_project_directories(self) -> list[Path]:
        """Return the directories in which Compose rollbacks edit files. Links are not resolved."""
        directories = []
        for table in self.parse_tables(JobKind.COMPOSE).values():
            directory = Path(str(table.get("directory", "")))
            if not directory.is_absolute():  # invalid; the installer's access check reports that later
                continue
            directories.append(directory)
            edited_files = [table.get("env_file") or ".env"]
            if isinstance(table.get("files"), list):
                edited_files += table["files"][-1:]  # a rollback edits only the last, which overrides the others
            directories += [(directory / str(name)).parent for name in edited_files]
        return [Path(os.path.normpath(directory)) for directory in directories]

    def _append(self, text: str) -> None:
        separator = "\n" if self.text.endswith("\n") else "\n\n"
        self.text += separator + text


def _is_toml(text: str) -> bool:
    try:
        tomllib.loads(text)
    except tomllib.TOMLDecodeError:
        return False
    return True


def _format_assignment(key: str, value: object) -> str:
    return f"{key} = {_format_value(value)}\n"


def _format_value(value: object) -> str:
    if isinstance(value, dict):
        return "{ " + ", ".join(f"{key} = {_format_value(item)}" for key, item in value.items()) + " }"
    if isinstance(value, list):
        return f"[{', '.join(map(_format_value, value))}]"
    return json.dumps(value, ensure_ascii=False)  # JSON strings and arrays are valid TOML
