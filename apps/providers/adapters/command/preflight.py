"""Connection check: the allowed commands could be started. Runs none of them."""

from __future__ import annotations

import os
from pathlib import Path

from apps.providers.adapters.command.allowed_commands import Command, get_command_group
from rollback_portal.sdk.contract import ConnectionConfig, Finding, ProviderError


def check_connection(access: ConnectionConfig) -> list[Finding]:
    """Return one finding per check. Never raises."""
    try:
        group = get_command_group(access)
        group.variables(access)
    except ProviderError as error:
        return [Finding("error", str(error), "sign-in")]
    command_names = ", ".join(group.commands) or "none"
    findings = [Finding("ok", f"Command group “{group.name}” found. Allowed commands: {command_names}.", "sign-in")]
    return findings + [finding for command in group.commands.values() for finding in _check_executable(command)]


def _check_executable(command: Command) -> list[Finding]:
    executable = Path(command.argv[0])
    if not executable.is_file() or not os.access(executable, os.X_OK):
        return [Finding("error", f"“{command.name}”: {executable} is missing or not executable.", command.name)]
    if not Path(command.directory).is_dir():
        return [Finding("error", f"“{command.name}”: directory {command.directory} not found.", command.name)]
    return [Finding("ok", f"“{command.name}” ({command.title}) is ready to run.", command.name)]
