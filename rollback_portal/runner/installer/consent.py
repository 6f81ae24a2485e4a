"""Asks the yes-or-no questions about what the portal may do with a project, and stores the answers in runner.toml."""

from __future__ import annotations

import shlex
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import TextIO

from rollback_portal.runner.installer.config_file import ConfigFile
from rollback_portal.runner.installer.host import InstallError
from rollback_portal.runner.installer.planning import InstallRequest
from rollback_portal.runner.installer.schema_consent import UNCHANGED
from rollback_portal.runner.installer.terminal import open_terminal
from rollback_portal.runner.protocol import INSTALL_COMMAND, READ_LOGS_KEY, JobKind
from rollback_portal.runner.recovery_protocol import ALLOW_RESTART_KEY


@dataclass(frozen=True)
class Consent:
    """`action` stands between "The portal may" and a project or a database. `feature` is a plural."""

    key: str
    action: str
    feature: str
    explanation: str


LOGS = Consent(
    READ_LOGS_KEY,
    "read the logs of",
    "Container logs",
    "When a release fails, the portal can show the application's recent log lines to users who may propose a rollback "
    "there. It reads them only on request, never from a data store, and does not keep them.\n"
    "Logs can hold secrets and personal data. The runner masks the project's variables, but misses fragments of them, "
    "other secrets and all personal data.",
)
RESTART = Consent(
    ALLOW_RESTART_KEY,
    "start or restart the containers of",
    "Starts and restarts",
    "After the usual approval, the portal can start or restart an existing container of the application, a data store "
    "or a proxy. That never recreates a container or starts a job.",
)


def record_answer(
    config: ConfigFile,
    request: InstallRequest,
    consent: Consent,
    is_allowed: bool | None,
    list_choices: Callable[[str], Mapping[str, object]] = lambda label: {f"[{label}]": True},
) -> list[str]:
    """Apply an option's answer, or else ask about each project without a stored one. Raises InstallError.

    `list_choices` maps each subject to ask about to the value that a yes stores. Return the labels that got a yes.
    """
    tables = config.parse_tables(JobKind.COMPOSE)
    labels = [config.find_project(request.compose_directory)] if request.compose_directory else list(tables)
    name = consent.key.replace("_", "-")
    if is_allowed and len(labels) != 1:
        raise InstallError(f"--{name} applies to one Compose project. Add --compose DIR. {UNCHANGED}")
    allowed_labels = []
    for label in labels:
        if is_allowed is None and consent.key in tables[label]:
            continue
        subject = "" if is_allowed is False else None
        if is_allowed:
            choices = list_choices(label)
            print(consent.explanation)
            [subject] = choices
        elif is_allowed is None and (terminal := open_terminal()):
            with terminal:
                choices = list_choices(label)
                subject = _ask(consent, list(choices), terminal)
        if subject is not None:
            config.set_value(label, [consent.key], choices[subject] if subject else False)
        option = f" --compose {shlex.quote(str(tables[label].get('directory')))}" if len(tables) > 1 else ""
        if subject:
            allowed_labels.append(label)
            print(f"The portal may {consent.action} {subject}. To undo this, run “install --no-{name}{option}”.")
        else:
            print(f"{consent.feature} are off for [{label}]. To turn them on, run: {INSTALL_COMMAND} --{name}{option}")
    return allowed_labels


def _ask(consent: Consent, subjects: list[str], terminal: TextIO) -> str | None:
    """Return the first subject that is allowed, "" if all are declined, or None without a question or an answer."""
    if not subjects:
        return None
    print(consent.explanation)
    for subject in subjects:
        while True:
            print(f"May the portal {consent.action} {subject}? [y/N]: ", end="", flush=True)
            line = terminal.readline()
            if not line:
                return None
            answer = line.strip().lower()
            if answer in ("y", "yes"):
                return subject
            if answer in ("", "n", "no"):
                break
            print("Enter y or n.")
    return ""
