"""The command allowlist, loaded from a file that only the installation's operator can write.

A connection names one command group in the file (its `place` setting) and authenticates with that group's key, so one
organisation cannot run commands allowed for another.
"""

from __future__ import annotations

import hashlib
import hmac
import os
import re
import stat
import tomllib
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from apps.providers.adapters.command.denylist import get_denial_reason
from apps.providers.adapters.command.tools import TOOLS, Tool
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError

COMMANDS_DISABLED_MESSAGE = (
    "Commands are disabled on this installation. An operator can enable them by setting COMMANDS_FILE to an "
    "allowlist file."
)
MAX_TIMEOUT_SECONDS = 3600.0
MAX_ARGUMENT_LENGTH = 200
DEFAULT_PATH = "/usr/local/bin:/usr/bin:/bin"
_PLACEHOLDER_RE = re.compile(r"\{(\w+)\}")


class CommandNotAllowedError(ProviderError):
    """The allowlist does not permit the command, or cannot be trusted. The message gives the reason."""


@dataclass(frozen=True)
class Command:
    """An allowed command line with placeholders, each restricted by a regex."""

    name: str
    title: str
    tool: Tool
    argv: tuple[str, ...]
    directory: str
    timeout_seconds: float
    read_only: bool = False
    backup_command: str = ""
    patterns: Mapping[str, str] = field(default_factory=dict)
    variables: tuple[str, ...] = ()  # the group's fixed variables, NAME=value

    def build_argv(self, arguments: Mapping[str, Any]) -> list[str]:
        """Return argv with the placeholders filled in. Raises CommandNotAllowedError."""
        if mismatched := set(arguments) ^ set(self.patterns):
            raise CommandNotAllowedError(
                f"Missing or unexpected arguments for “{self.name}”: {sorted(mismatched)}. Expected "
                f"{sorted(self.patterns) or 'no arguments'}."
            )
        for name, pattern in self.patterns.items():
            value = arguments[name]
            is_well_formed = isinstance(value, str) and len(value) <= MAX_ARGUMENT_LENGTH and value.isprintable()
            if not is_well_formed or value.startswith("-") or not re.fullmatch(pattern, value):
                raise CommandNotAllowedError(
                    f"Argument “{name}” of “{self.name}” must match {pattern} and must not start with “-”."
                )
        argv = [_PLACEHOLDER_RE.sub(lambda placeholder: arguments[placeholder[1]], arg) for arg in self.argv]
        if problem := get_denial_reason(self.tool, argv, self.variables):
            raise CommandNotAllowedError(f"“{self.name}” cannot run with these arguments: {problem}")
        return argv


@dataclass(frozen=True)
class CommandGroup:
    """A group of allowed commands, with its fixed variables and those that the connection must supply."""

    name: str
    key_sha256: str
    commands: Mapping[str, Command]
    environment: tuple[str, ...] = ()
    fixed_variables: Mapping[str, str] = field(default_factory=dict)

    def get_command(self, name: str) -> Command:
        """Return the command with this name. Raises CommandNotAllowedError."""
        if name not in self.commands:
            raise CommandNotAllowedError(
                f"Command “{name}” is not in the allowlist. Allowed commands: {', '.join(self.commands) or 'none'}."
            )
        return self.commands[name]

    def variables(self, access: ConnectionConfig) -> dict[str, str]:
        """Return a command's full environment, with nothing inherited. Raises CommandNotAllowedError."""
        supplied = access.credentials.get("environment") or {}
        if unexpected := sorted(set(supplied) - set(self.environment)):
            raise CommandNotAllowedError(
                f"The allowlist does not permit these environment variables: {', '.join(unexpected)}."
            )
        if missing := sorted(set(self.environment) - set(supplied)):
            raise CommandNotAllowedError(
                f"The connection is missing required environment variables: {', '.join(missing)}."
            )
        return {"PATH": DEFAULT_PATH, "LANG": "C.UTF-8", **self.fixed_variables, **supplied}


def commands_enabled() -> bool:
    """Return True if the operator has configured an allowlist file."""
    return bool(os.environ.get("COMMANDS_FILE", "").strip())


def get_command_group(access: ConnectionConfig) -> CommandGroup:
    """Return the command group that the connection may use.

    Raises CommandNotAllowedError, with the same message for an unknown group and a wrong key.
    """
    if not commands_enabled():
        raise CommandNotAllowedError(COMMANDS_DISABLED_MESSAGE)
    name = access.settings.get("place", "")
    table = _load_allowlist(Path(os.environ.get("COMMANDS_FILE", "").strip())).get(name)
    key_digest = hashlib.sha256(str(access.credentials.get("key", "")).encode()).hexdigest()
    if not isinstance(table, dict) or not hmac.compare_digest(key_digest, str(table.get("key_sha256", "")).lower()):
        raise CommandNotAllowedError(f"Command group “{name}” is not in the allowlist, or the key is incorrect.")
    return _parse_group(name, table)


def _load_allowlist(path: Path) -> dict[str, Any]:
    """Parse the file. Raises CommandNotAllowedError if it is unreadable or group- or world-writable."""
    try:
        if not path.is_absolute():
            raise CommandNotAllowedError("COMMANDS_FILE must be an absolute path.")
        if path.stat().st_mode & (stat.S_IWGRP | stat.S_IWOTH):
            raise CommandNotAllowedError("The allowlist file is writable by other users. Restrict it with chmod go-w.")
        return tomllib.loads(path.read_text())
    except OSError as error:
        raise CommandNotAllowedError(f"Could not read the allowlist file ({error.strerror}).") from None
    except (tomllib.TOMLDecodeError, UnicodeDecodeError) as error:
        raise CommandNotAllowedError(f"The allowlist file is not valid TOML ({error}).") from None


def _parse_group(name: str, table: Mapping[str, Any]) -> CommandGroup:
    _validate_keys(f"command group “{name}”", table, {"key_sha256", "directory", "environment", "set", "commands"})
    fixed_variables = dict(table.get("set", {}))
    variables = tuple(f"{name}={value}" for name, value in fixed_variables.items())
    commands = {
        command_name: _parse_command(command_name, command_table, table.get("directory", ""), variables)
        for command_name, command_table in table.get("commands", {}).items()
    }
    for command in commands.values():
        if command.backup_command and command.backup_command not in commands:
            raise CommandNotAllowedError(
                f"Backup command “{command.backup_command}” for “{command.name}” is not in the allowlist."
            )
    return CommandGroup(name, table["key_sha256"], commands, tuple(table.get("environment", ())), fixed_variables)


def _parse_command(name: str, table: Mapping[str, Any], directory: str, variables: tuple[str, ...]) -> Command:
    label = f"command “{name}”"
    _validate_keys(
        label, table, {"title", "tool", "argv", "directory", "timeout_seconds", "reads", "copy_first", "arguments"}
    )
    argv, tool = tuple(table.get("argv", ())), TOOLS.get(table.get("tool", "other"))
    working_directory = table.get("directory", directory)
    if tool is None:
        raise CommandNotAllowedError(f"Unknown tool for {label}. Supported tools: {', '.join(TOOLS)}.")
    if not argv or not all(isinstance(arg, str) and arg for arg in argv) or not os.path.isabs(argv[0]):
        raise CommandNotAllowedError(
            f"Invalid “argv” for {label}: expected a list of strings starting with an absolute path."
        )
    if not os.path.isabs(working_directory):
        raise CommandNotAllowedError(f"Invalid “directory” for {label}: expected an absolute path.")
    timeout_seconds = float(table.get("timeout_seconds", 15))
    if not 0 < timeout_seconds <= MAX_TIMEOUT_SECONDS:
        raise CommandNotAllowedError(
            f"Invalid “timeout_seconds” for {label}: expected a value between 0 and {MAX_TIMEOUT_SECONDS:g}."
        )
    patterns = dict(table.get("arguments", {}))
    placeholders = {placeholder for arg in argv for placeholder in _PLACEHOLDER_RE.findall(arg)}
    if placeholders != set(patterns) or _PLACEHOLDER_RE.search(argv[0]):
        raise CommandNotAllowedError(
            f"Invalid “arguments” for {label}: expected exactly one pattern per {{placeholder}}, and no "
            "placeholder in the executable."
        )
    if problem := get_denial_reason(tool, argv, variables):
        raise CommandNotAllowedError(f"The {label} is not allowed: {problem}")
    return Command(
        name=name,
        title=table.get("title", name),
        tool=tool,
        argv=argv,
        directory=working_directory,
        timeout_seconds=timeout_seconds,
        read_only=bool(table.get("reads")),
        backup_command=table.get("copy_first", ""),
        patterns=patterns,
        variables=variables,
    )


def _validate_keys(label: str, table: Any, allowed_keys: set[str]) -> None:
    if not isinstance(table, dict):
        raise CommandNotAllowedError(f"Invalid {label} in the allowlist file: expected a TOML table.")
    if unknown_keys := sorted(set(table) - allowed_keys):
        raise CommandNotAllowedError(f"Unknown keys for {label} in the allowlist file: {', '.join(unknown_keys)}.")
