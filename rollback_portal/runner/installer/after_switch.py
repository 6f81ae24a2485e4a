"""Asks for an `after_switch` command where a Compose project needs one, and stores the answer in runner.toml."""

from __future__ import annotations

import json
import os
import re
import shlex
from collections.abc import Callable
from typing import TextIO

from rollback_portal.runner.compose.after_switch_suggestion import Suggestion
from rollback_portal.runner.installer.config_file import ConfigFile
from rollback_portal.runner.installer.host import InstallError
from rollback_portal.runner.installer.planning import InstallRequest
from rollback_portal.runner.installer.schema_consent import UNCHANGED
from rollback_portal.runner.installer.terminal import open_terminal
from rollback_portal.runner.protocol import STANDARD_INSTALLATION, JobKind
from rollback_portal.stored_json import parse_stored

SUGGESTED, NONE = "suggested", "none"
SCRIPT_CALL_PATTERN = re.compile(r"\.?/[\w./ =-]+")  # needs no shell, so the access test can check the script
DATA_QUESTION = (
    "Unless you declare that it changes no data, a person must accept that risk before every rollback, so none is "
    "automatic. Static files and caches are not data.\nDoes it leave your data unchanged? [y/N]: "
)


def configure_after_switch(config: ConfigFile, request: InstallRequest, run_suggestion: Callable[[str], str]) -> None:
    """Apply the request's options, or else ask about each project that has no stored answer. Raises InstallError.

    `run_suggestion` returns the output of `check --suggest-after-switch` for a table's label.
    """
    tables = config.parse_tables(JobKind.COMPOSE)
    labels = [config.find_project(request.compose_directory)] if request.compose_directory else list(tables)
    if (request.after_switch or request.after_switch_changes_data is not None) and len(labels) != 1:
        raise InstallError(f"The --after-switch options apply to one Compose project. Add --compose DIR. {UNCHANGED}")
    for label in labels:
        directory = str(tables[label].get("directory"))
        answer, changes_data = request.after_switch, request.after_switch_changes_data
        if answer == SUGGESTED:
            answer = " && ".join(_suggest(label, run_suggestion).commands)
            if not answer:
                raise InstallError(f"There is no command to suggest. Pass your own to --after-switch. {UNCHANGED}")
        elif not answer and "after_switch" not in tables[label]:
            suggestion = _suggest(label, run_suggestion)
            if suggestion.reasons and (terminal := open_terminal()):
                with terminal:
                    answer = _ask_command(suggestion, terminal)
                    if answer not in ("", NONE) and changes_data is None:
                        print(DATA_QUESTION, end="", flush=True)
                        changes_data = terminal.readline().strip().lower() not in ("y", "yes")
            if suggestion.reasons and answer in ("", NONE):
                print(
                    "Without a command, a rollback can leave the site broken. To set one, run: sudo python3 "
                    f"{STANDARD_INSTALLATION.program} install --compose {shlex.quote(directory)} "
                    f"--after-switch {SUGGESTED if suggestion.commands else 'COMMAND'}"
                )
        _store(config, label, _build_argv(answer, directory) if answer else None, changes_data)


def _store(config: ConfigFile, label: str, argv: list[str] | None, changes_data: bool | None) -> None:
    """Save the answers. None keeps the current one, and an empty command records that the team wants none."""
    table = config.parse_tables()[label]
    if argv is None and changes_data is None:
        return
    # A declaration was made for one command, and does not pass to the next.
    if changes_data is None and argv != table.get("after_switch") and "after_switch_changes_data" in table:
        changes_data = True
    if changes_data is not None:
        config.set_value(label, ["after_switch_changes_data"], changes_data)
    if argv is not None:
        config.set_value(label, ["after_switch"], argv)
    table = config.parse_tables()[label]
    if not table.get("after_switch"):
        print(f"[{label}] runs no command after a switch.")
    elif table.get("after_switch_changes_data") is False:
        print(f"[{label}] runs its after_switch command in every rollback, which is declared to change no data.")
    else:
        print(
            f"[{label}] runs its after_switch command in every rollback, as a risk to accept. If it changes no data, "
            "run “install” again with --no-after-switch-changes-data."
        )


def _suggest(label: str, run_suggestion: Callable[[str], str]) -> Suggestion:
    """Inspect the project, and print the suggestion if it needs a command."""
    report = run_suggestion(label)
    try:
        suggestion = parse_stored(Suggestion, json.loads(report.rpartition("\n")[2]))
    except (ValueError, TypeError):
        print(f"Warning: Could not check whether [{label}] needs a command after a switch. {report}")
        return Suggestion()
    if suggestion.reasons:
        print(f"[{label}] needs a command that runs after its containers are switched:")
        print("\n".join(f"  {reason}" for reason in suggestion.reasons))
        if suggestion.commands:
            print(f"Suggested command:\n  {' && '.join(suggestion.commands)}")
        for warning in suggestion.warnings:
            print(f"Warning: {warning}")
    return suggestion


def _ask_command(suggestion: Suggestion, terminal: TextIO) -> str:
    """Return a shell command, NONE, or "" if there was no answer. Enter alone never accepts a migration."""
    suggested = " && ".join(suggestion.commands)
    is_default = suggested and not suggestion.runs_migrations
    acceptance = "Press Enter to use it. Otherwise, enter" if is_default else "Enter y to use it,"
    while True:
        print(f"{acceptance if suggested else 'Enter'} your own command, or n for none: ", end="", flush=True)
        line = terminal.readline()
        answer = line.strip()
        if not line:
            return ""
        if answer.lower() in ("n", "no", NONE):
            return NONE
        if answer.lower() not in ("", "y", "yes"):
            return answer
        if suggested and (answer or is_default):
            return suggested


def _build_argv(command: str, directory: str) -> list[str]:
    if command == NONE:
        return []
    if SCRIPT_CALL_PATTERN.fullmatch(command):
        executable, *arguments = command.split()
        return [os.path.normpath(os.path.join(directory, executable)), *arguments]
    return ["/bin/sh", "-c", command]
