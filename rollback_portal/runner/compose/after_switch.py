"""A Compose target's `after_switch` command, and the fingerprint to which approvals are bound."""

from __future__ import annotations

import hashlib
import json
import os
import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path

from rollback_portal.runner.compose.command_files import is_interpreter, list_named_files
from rollback_portal.runner.config.tables import Table
from rollback_portal.runner.protocol import AfterSwitchSummary
from rollback_portal.runner.system.masking import Masker
from rollback_portal.runner.targets.access import explain_unseen_path, get_executable_problem

AFTER_SWITCH_KEYS = ("after_switch", "after_switch_changes_data")
FINGERPRINT_LENGTH = 32
MIN_CACHED_FILE_BYTES = 16 * 1024 * 1024


@dataclass(frozen=True)
class AfterSwitchCommand:
    """Runs in the project's directory. `variable_sources` has the table's variables, without the secrets' values."""

    argv: tuple[str, ...]
    directory: Path
    env_files: tuple[Path, ...]
    changes_data: bool
    variable_sources: tuple[str, ...]
    secrets: tuple[str, ...]

    def summarise(self) -> AfterSwitchSummary:
        """Describe the command with its files as they are now."""
        # Changing what is hashed would suspend every pre-approval when the runner is upgraded.
        digests = [_hash_file(path) for path in self._list_bound_files()]
        definition = json.dumps([self.argv, str(self.directory), self.changes_data, self.variable_sources, digests])
        masker = Masker(self.secrets)
        argv = [masker.sanitise(argument) for argument in self.argv]
        return AfterSwitchSummary(
            command=argv[-1]
            if argv[:-1] == ["/bin/sh", "-c"]
            else shlex.join(argv),  # without a second level of quotes
            changes_data=self.changes_data,
            fingerprint=hashlib.sha256(definition.encode()).hexdigest()[:FINGERPRINT_LENGTH],
        )

    def get_start_problem(self) -> str:
        """Return why the command could not run, or why its scripts cannot be bound to an approval, or ""."""
        executable, *arguments = self.argv
        problem = get_executable_problem(executable)
        scripts = self._list_bound_files()
        if is_interpreter(executable) and arguments and not arguments[0].startswith("-"):
            scripts.append(self.directory / arguments[0])  # it may be missing
        for path in () if problem else scripts:
            try:
                os.close(os.open(path, os.O_RDONLY | os.O_NONBLOCK))
            except OSError as error:
                problem = explain_unseen_path(path, error)
        return f"{problem} Fix that, or change “after_switch” in the runner's configuration." if problem else ""

    def list_notes(self) -> Iterator[tuple[str, str]]:
        """Yield the plan's notes on which of the named files an approval covers, each a level and a text."""
        bound = dict.fromkeys(map(self._format_path, self._list_bound_files()))
        exempt = {
            name: f"{name} ({file.exemption})"
            for file in list_named_files(self.argv, self.directory, self.env_files)
            if (name := self._format_path(file.path)) not in bound
        }
        covered = f"its command line and the content of {', '.join(bound)}" if bound else "only its command line"
        text = f"An approval of the after_switch command covers {covered}."
        yield "ok", f"{text} Named, but not covered: {', '.join(exempt.values())}." if exempt else text

    def _list_bound_files(self) -> list[Path]:
        files = list_named_files(self.argv, self.directory, self.env_files)
        return [file.path for file in files if not file.exemption]

    def _format_path(self, path: Path) -> str:
        return os.path.normpath(path).removeprefix(f"{self.directory}/")


def parse_after_switch(table: Table, secrets: tuple[str, ...]) -> AfterSwitchCommand | None:
    """Return the table's command, if it has one. Raises ConfigurationError."""
    changes_data = table.get_boolean("after_switch_changes_data", True)
    if table.values.get("after_switch", []) == []:  # the installer stores an empty one, so that it asks only once
        return None
    sources = [
        f"{key}.{name}={value}" for key in ("set", "secret_files") for name, value in table.get_mapping(key).items()
    ]
    directory = Path(table.get_path("directory"))
    env_files = [*table.get_text("env_file", "").split(","), *table.get_mapping("secret_files").values()]
    return AfterSwitchCommand(
        argv=table.get_argv("after_switch"),
        directory=directory,
        env_files=tuple(directory / name for name in env_files if name),
        changes_data=changes_data,
        variable_sources=tuple(sorted([*sources, *table.get_list("environment")])),
        secrets=secrets,
    )


def _hash_file(path: Path) -> str:
    """Return the file's digest, or "" if it cannot be read, which `get_start_problem` reports."""
    try:
        status = path.stat()
        # Every poll reports the fingerprint, so a large file such as a dump is read only after it has changed.
        read_digest = _read_digest if status.st_size >= MIN_CACHED_FILE_BYTES else _read_digest.__wrapped__
        return read_digest(path, (status.st_ino, status.st_size, status.st_ctime_ns))
    except OSError:
        return ""


@lru_cache(maxsize=32)
def _read_digest(path: Path, _version: tuple[int, ...]) -> str:
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()
