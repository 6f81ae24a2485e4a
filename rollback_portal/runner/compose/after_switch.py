"""A Compose target's `after_switch` command, and the fingerprint to which approvals are bound."""

from __future__ import annotations

import hashlib
import json
import os
import re
import shlex
from dataclasses import dataclass
from pathlib import Path

from rollback_portal.runner.config.tables import Table
from rollback_portal.runner.protocol import AfterSwitchSummary
from rollback_portal.runner.system.masking import Masker
from rollback_portal.runner.targets.access import explain_unseen_path, get_executable_problem

AFTER_SWITCH_KEYS = ("after_switch", "after_switch_changes_data")
FINGERPRINT_LENGTH = 32
SYSTEM_DIRECTORIES = ("/usr", "/bin", "/sbin", "/snap")
BINARY_HEADER = b"\x7fELF"
SCRIPT_SUFFIXES = (".sh", ".bash", ".py", ".rb", ".pl", ".php", ".js", ".mjs", ".sql", ".mk")
INTERPRETER_PATTERN = re.compile(r"(?:ba|da|z)?sh|python[0-9.]*|ruby|perl|php|node|source|\.")
SHELL_WORD_PATTERN = re.compile(r"""'([^']+)'|"([^"]+)"|([^\s;&|()<>'"]+)""")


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
        """Describe the command with its scripts as they are now."""
        # Changing what is hashed would suspend every pre-approval when the runner is upgraded.
        scripts = [_hash_file(path) for path in self._list_scripts()]
        definition = json.dumps([self.argv, str(self.directory), self.changes_data, self.variable_sources, scripts])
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
        scripts = self._list_scripts()
        if _is_interpreter(executable) and arguments and not arguments[0].startswith("-"):
            scripts.append(self.directory / arguments[0])  # it may be missing
        for path in () if problem else scripts:
            try:
                os.close(os.open(path, os.O_RDONLY | os.O_NONBLOCK))
            except OSError as error:
                problem = explain_unseen_path(path, error)
        return f"{problem} Fix that, or change “after_switch” in the runner's configuration." if problem else ""

    def _list_scripts(self) -> list[Path]:
        """Return the programs and scripts that the command line names, also inside the text of `sh -c`.

        Other files, such as `.env` or a log, change with every deployment, and the system's programs with its updates.
        """
        words = []
        for argument in self.argv:
            is_path = os.path.isfile(self.directory / argument)
            words += [argument] if is_path else ["".join(groups) for groups in SHELL_WORD_PATTERN.findall(argument)]
        scripts: list[Path] = []
        directories = [self.directory]  # earlier ones stay, because a `cd` may be in a subshell
        previous_word = ""
        for word in words:
            paths = list(dict.fromkeys(directory / word for directory in directories))
            is_executed = not previous_word or _is_interpreter(previous_word)
            if previous_word == "cd":
                directories += [path for path in paths if os.path.isdir(path)]
            scripts += [
                path
                for path in paths
                if os.path.isfile(path) and _is_script(path, is_executed=is_executed and not self._is_env_file(path))
            ]
            if not word.startswith("-"):
                previous_word = word
        return scripts

    def _is_env_file(self, path: Path) -> bool:
        """Return whether the file holds variables. A command may source one, which the rollback itself edits."""
        return "env" in path.name.split(".") or os.path.normpath(path) in map(os.path.normpath, self.env_files)


def parse_after_switch(table: Table, secrets: tuple[str, ...]) -> AfterSwitchCommand | None:
    """Return the table's command, if it has one. Raises ConfigurationError."""
    changes_data = table.get_boolean("after_switch_changes_data", True)
    if table.values.get("after_switch", []) == []:  # the installer stores an empty one, so that it asks only once
        return None
    sources = [
        f"{key}.{name}={value}" for key in ("set", "secret_files") for name, value in table.get_mapping(key).items()
    ]
    directory = Path(table.get_path("directory"))
    return AfterSwitchCommand(
        argv=table.get_argv("after_switch"),
        directory=directory,
        env_files=tuple(directory / name for name in table.get_text("env_file", "").split(",") if name),
        changes_data=changes_data,
        variable_sources=tuple(sorted([*sources, *table.get_list("environment")])),
        secrets=secrets,
    )


def _is_interpreter(word: str) -> bool:
    return bool(INTERPRETER_PATTERN.fullmatch(os.path.basename(word)))


def _is_script(path: Path, *, is_executed: bool) -> bool:
    """Return whether the file is a script, wherever it is, or a binary outside the system's directories."""
    try:
        with path.open("rb") as file:
            header = file.read(len(BINARY_HEADER))
    except OSError:  # `get_start_problem` reports it
        return is_executed or path.suffix in SCRIPT_SUFFIXES
    if header == BINARY_HEADER:
        return not any(Path(os.path.realpath(path)).is_relative_to(directory) for directory in SYSTEM_DIRECTORIES)
    return is_executed or path.suffix in SCRIPT_SUFFIXES or header.startswith(b"#!")


def _hash_file(path: Path) -> str:
    """Return the file's digest, or "" if it cannot be read, which `get_start_problem` reports."""
    try:
        with path.open("rb") as file:
            return hashlib.file_digest(file, "sha256").hexdigest()
    except OSError:
        return ""
