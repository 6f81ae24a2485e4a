"""Asks whether the portal may read a project's container logs, and stores the answer in runner.toml."""

from __future__ import annotations

import shlex
from typing import TextIO

from rollback_portal.runner.installer.config_file import ConfigFile
from rollback_portal.runner.installer.host import InstallError
from rollback_portal.runner.installer.planning import InstallRequest
from rollback_portal.runner.installer.schema_consent import UNCHANGED
from rollback_portal.runner.installer.terminal import open_terminal
from rollback_portal.runner.protocol import INSTALL_COMMAND, READ_LOGS_KEY, JobKind

EXPLANATION = (
    "When a release fails, the portal can show the application's recent log lines to users who may propose a rollback "
    "there. It reads them only on request, never from a data store, and does not keep them.\n"
    "Logs can hold secrets and personal data. The runner masks the project's variables, but misses fragments of them, "
    "other secrets and all personal data."
)


def record_log_consent(config: ConfigFile, request: InstallRequest) -> None:
    """Apply the request's option, or else ask about each project that has no stored answer. Raises InstallError."""
    tables = config.parse_tables(JobKind.COMPOSE)
    labels = [config.find_project(request.compose_directory)] if request.compose_directory else list(tables)
    if request.allows_logs and len(labels) != 1:
        raise InstallError(f"--read-logs applies to one Compose project. Add --compose DIR. {UNCHANGED}")
    for label in labels:
        is_allowed = request.allows_logs
        if is_allowed is None and READ_LOGS_KEY in tables[label]:
            continue
        if is_allowed:
            print(EXPLANATION)
        elif is_allowed is None and (terminal := open_terminal()):
            with terminal:
                is_allowed = _ask(label, terminal)
        if is_allowed is not None:
            config.set_value(label, [READ_LOGS_KEY], is_allowed)
        option = f" --compose {shlex.quote(str(tables[label].get('directory')))}" if len(tables) > 1 else ""
        if is_allowed:
            print(f"The portal may read the logs of [{label}]. To undo this, run “install --no-read-logs{option}”.")
        else:
            print(f"Container logs are off for [{label}]. To turn them on, run: {INSTALL_COMMAND} --read-logs{option}")


def _ask(label: str, terminal: TextIO) -> bool | None:
    """Return the answer, or None if there was none."""
    print(EXPLANATION)
    while True:
        print(f"May the portal read the logs of [{label}]? [y/N]: ", end="", flush=True)
        line = terminal.readline()
        if not line:
            return None
        answer = line.strip().lower()
        if answer in ("", "n", "no", "y", "yes"):
            return answer in ("y", "yes")
        print("Enter y or n.")
