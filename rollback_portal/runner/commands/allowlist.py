"""The command allowlist: its parser, and the rules that apply wherever a command runs, on a worker or on a runner."""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from rollback_portal.runner.commands import psql_scripts, tools
from rollback_portal.runner.commands.denylist import get_denial_reason
from rollback_portal.runner.commands.tools import PARTIAL_CHANGE_MESSAGE, TOOLS, ExitClassification, ExitKind, Tool
from rollback_portal.runner.config.tables import Table
from rollback_portal.runner.targets.access import get_directory_problem, get_executable_problem
from rollback_portal.runner.targets.base import ConfigurationError, JobRejectedError

COMMAND_KEYS = ("title", "tool", "argv", "directory", "timeout_seconds", "reads", "copy_first", "arguments")
DEFAULT_TIMEOUT_SECONDS = 15.0
MAX_ARGUMENT_LENGTH = 200
FINGERPRINT_LENGTH = 16
DEFINITION_CHANGED_MESSAGE = "The command's definition changed after the plan was created. Create a new plan."
_PLACEHOLDER_RE = re.compile(r"\{(\w+)\}")


def fill_placeholders(argv: Sequence[str], arguments: Mapping[str, str]) -> list[str]:
    """Return `argv` with the given values in its placeholders. Validates nothing."""
    return [_PLACEHOLDER_RE.sub(lambda match: arguments.get(match[1], match[0]), arg) for arg in argv]


def format_unknown_command(name: str, allowed_names: Sequence[str]) -> str:
    """Return the message for a command that is not in the allowlist."""
    return f"Command “{name}” is not in the allowlist. Allowed commands: {', '.join(allowed_names) or 'none'}."


def _is_valid_argument(value: object, pattern: str) -> bool:
    """Return True for a short, printable string that matches `pattern` and cannot be mistaken for an option."""
    if not isinstance(value, str):
        return False
    if len(value) > MAX_ARGUMENT_LENGTH or not value.isprintable():
        return False
    if value.startswith("-"):
        return False
    return re.fullmatch(pattern, value) is not None


@dataclass(frozen=True)
class CommandSummary:
    """What planning needs to know about a command. `fingerprint` changes with anything that affects how it runs."""

    title: str
    argv: Sequence[str]
    timeout_seconds: float
    read_only: bool
    backup_command: str
    fingerprint: str


@dataclass(frozen=True)
class Command:
    """An allowed command line with placeholders, each restricted by a regex."""

    name: str
    title: str
    tool: Tool
    argv: tuple[str, ...]
    directory: str
    timeout_seconds: float
    read_only: bool
    backup_command: str
    patterns: Mapping[str, str]
    variables: tuple[str, ...]  # the group's fixed variables, NAME=value

    def build_argv(self, arguments: Mapping[str, Any]) -> list[str]:
        """Return argv with the placeholders filled in. Raises JobRejectedError."""
        missing_or_unexpected = set(arguments).symmetric_difference(self.patterns)
        if missing_or_unexpected:
            expected = sorted(self.patterns) or "no arguments"
            raise JobRejectedError(
                f"Missing or unexpected arguments for “{self.name}”: {sorted(missing_or_unexpected)}. "
                f"Expected {expected}."
            )
        for name, pattern in self.patterns.items():
            if not _is_valid_argument(arguments[name], pattern):
                raise JobRejectedError(
                    f"Argument “{name}” of “{self.name}” must match {pattern} and must not start with “-”."
                )
        argv = fill_placeholders(self.argv, arguments)
        if problem := get_denial_reason(self.tool, argv, self.variables):
            raise JobRejectedError(f"“{self.name}” cannot run with these arguments: {problem}")
        return argv

    def classify_exit(self, argv: Sequence[str], exit_code: int, output: str) -> ExitClassification:
        """Classify the command's exit code and output. For psql, also reads the SQL scripts that `argv` names."""
        # psql exits with 1 on its own fatal error and 3 on a script error. Both normally roll the transaction back.
        is_psql_failure = self.tool.name == "psql" and exit_code in (1, 3)
        if is_psql_failure and psql_scripts.may_commit_partially(argv, self.directory):
            return ExitClassification(
                ExitKind.AMBIGUOUS, f"The script manages its own transactions. {PARTIAL_CHANGE_MESSAGE}"
            )
        return tools.classify_exit(self.tool, exit_code, output)

    def get_start_problem(self) -> str:
        """Return why the command could not be started on this machine, or ""."""
        problem = get_executable_problem(self.argv[0]) or get_directory_problem(self.directory)
        return f"“{self.name}”: {problem}" if problem else ""


@dataclass(frozen=True)
class CommandGroup:
    """The allowed commands of one table. `secret_sources` says where their secrets come from, without the values."""

    commands: Mapping[str, Command]
    secret_sources: tuple[str, ...]

    def get_command(self, name: str) -> Command:
        """Return the command with this name. Raises JobRejectedError."""
        if name not in self.commands:
            raise JobRejectedError(format_unknown_command(name, list(self.commands)))
        return self.commands[name]

    def validate_call(self, name: str, arguments: Mapping[str, object]) -> None:
        """Raise JobRejectedError unless the command and its backup command may run with these arguments."""
        command = self.get_command(name)
        command.build_argv(arguments)  # called only for its validation
        if command.backup_command:  # it runs first, and takes no arguments
            self.get_command(command.backup_command).build_argv({})

    def summarise(self, name: str) -> CommandSummary:
        """Return the summary of a command. Raises JobRejectedError."""
        command = self.get_command(name)
        names_to_run = (command.backup_command, name)  # the first is empty if the command needs no backup
        commands_to_run = [self.commands[command_name] for command_name in names_to_run if command_name]
        return CommandSummary(
            command.title,
            command.argv,
            command.timeout_seconds,
            command.read_only,
            command.backup_command,
            self._compute_fingerprint(commands_to_run),
        )

    def _compute_fingerprint(self, commands: Sequence[Command]) -> str:
        """Hash the commands and the sources of their secrets, so that a rollback plan can detect later edits."""
        # Titles are blanked, so that editing one does not invalidate a plan.
        definitions = [{**vars(command), "title": "", "tool": command.tool.name} for command in commands]
        canonical_json = json.dumps([definitions, self.secret_sources], sort_keys=True)
        return hashlib.sha256(canonical_json.encode()).hexdigest()[:FINGERPRINT_LENGTH]


def parse_group(table: Table) -> CommandGroup:
    """Build a command group from its TOML table. Raises ConfigurationError."""
    command_tables = table.values.get("commands", {})
    if not isinstance(command_tables, Mapping):
        raise table.build_error("commands", "a table of commands")
    fixed_variables = table.get_mapping("set")  # environment variables with literal values
    variables = tuple(sorted(f"{name}={value}" for name, value in fixed_variables.items()))
    directory = table.get_text("directory", "")

    commands = {}
    for name, values in command_tables.items():
        command_table = Table(f"{table.label}.commands.{name}", values, COMMAND_KEYS)
        commands[name] = _parse_command(name, command_table, directory, variables)
    for command in commands.values():
        if command.backup_command and command.backup_command not in commands:
            raise ConfigurationError(
                f"Backup command “{command.backup_command}” for “{command.name}” is not in the allowlist."
            )

    # Record where the secrets come from, not their values: files, and variables in the runner's own environment.
    secret_files = [f"{name}={path}" for name, path in table.get_mapping("secret_files").items()]
    secret_sources = sorted([*table.get_list("environment"), *secret_files])
    return CommandGroup(commands, tuple(secret_sources))


def _parse_command(name: str, table: Table, directory: str, variables: tuple[str, ...]) -> Command:
    """Build a command from its TOML table and its group's directory and variables. Raises ConfigurationError."""
    argv = table.get_argv("argv")
    tool = TOOLS.get(table.get_text("tool", "other"))
    if tool is None:
        raise table.build_error("tool", f"one of: {', '.join(TOOLS)}")
    patterns = table.get_mapping("arguments")  # a regular expression for the value of each placeholder
    placeholders = {placeholder for arg in argv for placeholder in _PLACEHOLDER_RE.findall(arg)}
    executable = argv[0]
    if placeholders != set(patterns) or _PLACEHOLDER_RE.search(executable):
        raise table.build_error("arguments", "one pattern per {placeholder}, with no placeholder in the executable")
    arguments_table = Table(f"{table.label}.arguments", patterns, keys=placeholders)

    read_only = table.values.get("reads", False)
    if not isinstance(read_only, bool):
        raise table.build_error("reads", "true or false")
    if problem := get_denial_reason(tool, argv, variables):
        raise ConfigurationError(f"The command “{name}” is not allowed: {problem}")
    return Command(
        name=name,
        title=table.get_text("title", name),
        tool=tool,
        argv=argv,
        directory=table.get_path("directory", directory),
        timeout_seconds=table.get_seconds("timeout_seconds", DEFAULT_TIMEOUT_SECONDS),
        read_only=read_only,
        backup_command=table.get_text("copy_first", ""),  # the name of a command to run before this one
        # get_pattern() rejects an invalid regular expression.
        patterns={placeholder: arguments_table.get_pattern(placeholder, "").pattern for placeholder in patterns},
        variables=variables,
    )
