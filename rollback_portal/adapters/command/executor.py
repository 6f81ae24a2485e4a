"""The interface between the adapter and the machine that holds a command group: the worker or a runner."""

from __future__ import annotations

import re
from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any
from urllib.parse import urlsplit

from rollback_portal.runner.commands.allowlist import CommandSummary, fill_placeholders
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Finding,
    Outcome,
    OutcomeKind,
    ProviderError,
)
from rollback_portal.sdk.http_client import exchange_listener
from rollback_portal.sdk.outcomes import sanitise_text
from rollback_portal.sdk.redaction import MASK, extract_secrets, redact

MAX_OUTPUT_LINES = 60
_URL_CREDENTIALS_RE = re.compile(r"(?<=://)([^/\s:@]*):[^/\s@]+@")


class CommandNotAllowedError(ProviderError):
    """The allowlist does not permit the command, or cannot be trusted. The message gives the reason."""


@dataclass(frozen=True)
class CommandResult:
    """A command that was started. `interruption` is set if it has no exit of its own, and starts with its title."""

    exit_code: int | None
    output: str
    seconds: float
    kind: OutcomeKind = OutcomeKind.AMBIGUOUS
    meaning: str = ""
    interruption: str = ""


class CommandExecutor(ABC):
    """Runs the commands of one connection. Its methods raise ProviderError only before anything is started.

    `back_up` and `run` check the attempt's `permit`, and return an `Outcome` if the command was not started.
    """

    overhead_seconds: float  # the time to start and stop one command

    def __init__(self, access: ConnectionConfig) -> None:
        self.access = access
        self.group_name = access.settings.get("place", "")

    @abstractmethod
    def summarise(self, name: str) -> CommandSummary:
        """Return the summary of a command."""

    @abstractmethod
    def get_refusal(self, call: ActionCall) -> str:
        """Return why the allowlist rules out the call's arguments, or ""."""

    @abstractmethod
    def find_start_problems(self) -> Mapping[str, str]:
        """Return for each command why it could not be started, or "". Runs none of them."""

    @abstractmethod
    def read(self, call: ActionCall, seconds: float) -> CommandResult | Outcome:
        """Run a read-only command."""

    @abstractmethod
    def back_up(self, call: ActionCall, seconds: float, attempt: AttemptContext) -> CommandResult | Outcome:
        """Run the backup command of the call's command."""

    @abstractmethod
    def run(self, call: ActionCall, seconds: float, attempt: AttemptContext) -> CommandResult | Outcome:
        """Run the call's command."""

    def check(self) -> list[Finding]:
        """Return the findings of the connection check."""
        problems_by_command = self.find_start_problems()
        command_list = ", ".join(problems_by_command) or "none"
        message = f"Command group “{self.group_name}” found. Allowed commands: {command_list}."
        findings = [Finding("ok", message, "sign-in")]
        for name, problem in problems_by_command.items():
            if problem:
                findings.append(Finding("error", problem, name))
            else:
                title = self.summarise(name).title
                message = f"The executable and directory of “{name}” ({title}) were found. The command was not run."
                findings.append(Finding("ok", message, name))
        return findings

    def format_output(self, output: str) -> list[str]:
        """Return the last non-blank lines of the output, with secrets redacted and each line sanitised for the log."""
        secrets = self._collect_secrets()
        lines = [line for line in output.splitlines() if line.strip()]
        formatted_lines = []
        for line in lines[-MAX_OUTPUT_LINES:]:
            redacted = redact(line, secrets)
            without_url_passwords = _URL_CREDENTIALS_RE.sub(rf"\1:{MASK}@", redacted)
            formatted_lines.append(sanitise_text(without_url_passwords))
        return formatted_lines

    def log(self, line: str) -> None:
        """Append a redacted line to the step's log."""
        if listener := exchange_listener.get():
            listener(redact(line, self._collect_secrets()))

    def log_start(self, argv: Sequence[str]) -> None:
        """Log a command line."""
        self.log(f"→ {' '.join(argv)}")

    def log_result(self, result: CommandResult) -> None:
        """Log the end of a command's output, and its exit code."""
        for line in self.format_output(result.output):
            self.log(f"  {line}")
        has_exit_code = result.exit_code is not None
        self.log(
            f"← exit code {result.exit_code} in {result.seconds:.1f}s" if has_exit_code else f"✕ {result.interruption}"
        )

    def _collect_secrets(self) -> tuple[str, ...]:
        """Return the connection's secrets, including passwords embedded in its URLs."""
        passwords = []
        for value in (self.access.credentials.get("environment") or {}).values():
            with suppress(ValueError):  # not a URL
                passwords.append(urlsplit(str(value)).password)
        return extract_secrets([dict(self.access.credentials), passwords])


def get_arguments(call: ActionCall) -> dict[str, Any]:
    """Return the values for the placeholders of the call's command."""
    return dict(call.parameters.get("arguments") or {})


def format_command_line(summary: CommandSummary, call: ActionCall) -> str:
    """Return the call's command line, for display."""
    return " ".join(fill_placeholders(summary.argv, get_arguments(call)))
