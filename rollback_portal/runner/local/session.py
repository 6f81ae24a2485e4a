"""Gives a local command the user and the environment variables of the runner's service."""

from __future__ import annotations

import os
import pwd
import re
from pathlib import Path

from rollback_portal.runner.config.loading import declares_kind
from rollback_portal.runner.protocol import STANDARD_INSTALLATION, JobKind
from rollback_portal.runner.system.processes import IMPORT_ROOT
from rollback_portal.runner.system.service_user import switch_user
from rollback_portal.runner.system.state import StateError

# `NAME=value` in a systemd environment file. Quotes and backslashes can continue a value on the next line.
ASSIGNMENT_RE = re.compile(
    r"""^[ \t]*(?P<name>\w+)[ \t]*=[ \t]*"""
    r"""(?:'(?P<single_quoted>[^']*)'|"(?P<double_quoted>(?:\\.|[^"\\])*)"|(?P<bare>(?:\\.|[^\n\\])*))""",
    re.MULTILINE | re.DOTALL | re.ASCII,
)


def become_service_user(state_directory: Path, config_path: Path) -> None:
    """Load the service's variables, then drop from root to the owner of the state directory. Raises StateError."""
    try:
        directory_status = state_directory.stat()
    except FileNotFoundError:
        raise StateError(f"{state_directory} does not exist. Give the runner's directory with --state-dir.") from None
    if os.geteuid() not in (0, directory_status.st_uid):
        raise StateError(f"{state_directory} belongs to another user. Run this command with sudo.")

    # Usually only root can read this file. Skipping it is safe: the configuration reports any missing variable later.
    environment_file = config_path.with_name("runner.env")
    if os.access(environment_file, os.R_OK):
        os.environ.update(read_environment_file(environment_file))
    os.umask(0o022)  # systemd's default
    if os.geteuid() != directory_status.st_uid:  # running as root
        has_compose_target = declares_kind(config_path, JobKind.COMPOSE)
        switch_user(directory_status.st_uid, _get_owner_group(directory_status), keep_file_access=has_compose_target)
    if not os.access(IMPORT_ROOT, os.R_OK):  # the runner's own code, which it imports to supervise each subprocess
        raise StateError(
            f"The runner's user cannot read {IMPORT_ROOT}. Use the installed copy, normally "
            f"{STANDARD_INSTALLATION.program}."
        )


def _get_owner_group(directory_status: os.stat_result) -> int:
    """Prefer the owner's primary group, because `chown USER` leaves a directory in the group root."""
    try:
        return pwd.getpwuid(directory_status.st_uid).pw_gid
    except KeyError:  # a numeric user, as in a container
        return directory_status.st_gid


def read_environment_file(path: Path) -> dict[str, str]:
    """Return the variables in a systemd `EnvironmentFile`. Lines without an assignment are ignored."""
    text = path.read_text(encoding="utf-8-sig", errors="surrogateescape")
    return {match["name"]: _parse_value(match) for match in ASSIGNMENT_RE.finditer(text)}


def _parse_value(assignment: re.Match[str]) -> str:
    if assignment["single_quoted"] is not None:
        return assignment["single_quoted"]
    if assignment["double_quoted"] is not None:
        return re.sub(r'\\(?:\n|(["\\`$]))', r"\1", assignment["double_quoted"])
    return re.sub(r"\\(?:\n|(.))", r"\1", assignment["bare"].rstrip())
