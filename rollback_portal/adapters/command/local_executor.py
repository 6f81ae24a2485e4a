"""Runs commands on the worker, from an allowlist file that only the installation's operator can write.

A connection names one command group in the file (its `place` setting) and authenticates with that group's key, so one
organisation cannot run commands allowed for another.
"""

from __future__ import annotations

import hashlib
import hmac
import logging
import os
import stat
import tomllib
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

from rollback_portal.adapters.command.executor import (
    CommandExecutor,
    CommandNotAllowedError,
    CommandResult,
    get_arguments,
)
from rollback_portal.runner.commands.allowlist import CommandSummary, parse_group
from rollback_portal.runner.config.tables import BASE_ENVIRONMENT, Table
from rollback_portal.runner.system import processes
from rollback_portal.runner.targets.base import ConfigurationError, JobRejectedError
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    CallProgress,
    ConnectionConfig,
    Outcome,
    OutcomeKind,
)

logger = logging.getLogger(__name__)
COMMANDS_DISABLED_MESSAGE = (
    "Commands are disabled on this installation's workers. Select a runner in the connection's settings, or ask an "
    "operator to set COMMANDS_FILE to an allowlist file."
)
GROUP_KEYS = ("key_sha256", "directory", "environment", "set", "commands")


def commands_enabled() -> bool:
    """Return True if the operator has configured an allowlist file."""
    #: COMMANDS_FILE [providers]: Lists the commands that Commands connections may run. Only the server administrator
    #: may have write access to it.
    return bool(os.environ.get("COMMANDS_FILE", "").strip())


class LocalExecutor(CommandExecutor):
    """The connection's group in COMMANDS_FILE. The constructor reads the file and raises CommandNotAllowedError."""

    overhead_seconds = processes.GRACE_SECONDS

    def __init__(self, access: ConnectionConfig) -> None:
        super().__init__(access)
        with _convert_errors():
            self.table = Table(self.group_name, _load_group_table(access), GROUP_KEYS)
            self.group = parse_group(self.table)

    def get_variables(self) -> dict[str, str]:
        """Return a command's full environment, with nothing inherited. Raises CommandNotAllowedError."""
        supplied = self.access.credentials.get("environment") or {}
        expected = self.table.get_list("environment")  # the names that the allowlist requires the connection to supply
        if unexpected := sorted(set(supplied) - set(expected)):
            raise CommandNotAllowedError(
                f"The allowlist does not permit these environment variables: {', '.join(unexpected)}."
            )
        if missing := sorted(set(expected) - set(supplied)):
            raise CommandNotAllowedError(
                f"The connection is missing required environment variables: {', '.join(missing)}."
            )
        fixed_variables = self.table.get_mapping("set")  # those whose values are in the allowlist itself
        return {**BASE_ENVIRONMENT, **fixed_variables, **supplied}

    def summarise(self, name: str) -> CommandSummary:
        """Return the summary of a command."""
        with _convert_errors():
            return self.group.summarise(name)

    def get_refusal(self, call: ActionCall) -> str:
        """Return why the call's arguments or the connection's variables are not allowed, or ""."""
        try:
            self.group.validate_call(call.parameters["command"], get_arguments(call))
            self.get_variables()
        except (JobRejectedError, CommandNotAllowedError) as error:
            return str(error)
        return ""

    def find_start_problems(self) -> Mapping[str, str]:
        """Check the connection's variables, and each executable and directory."""
        self.get_variables()
        return {name: command.get_start_problem() for name, command in self.group.commands.items()}

    def read(self, call: ActionCall, seconds: float) -> CommandResult | Outcome:
        """Run a read-only command."""
        return self._execute(call.parameters["command"], get_arguments(call), seconds, None)

    def back_up(self, call: ActionCall, seconds: float, attempt: AttemptContext) -> CommandResult | Outcome:
        """Run the backup command, unless the command itself could not run afterwards."""
        if refusal := self.get_refusal(call):
            raise CommandNotAllowedError(refusal)
        return self._execute(self.summarise(call.parameters["command"]).backup_command, {}, seconds, attempt)

    def run(self, call: ActionCall, seconds: float, attempt: AttemptContext) -> CommandResult | Outcome:
        """Run the call's command."""
        return self._execute(call.parameters["command"], get_arguments(call), seconds, attempt)

    def _execute(
        self, name: str, arguments: Mapping[str, object], seconds: float, attempt: AttemptContext | None
    ) -> CommandResult | Outcome:
        """Run a command and log its result. Return an `Outcome` instead if the command was not started."""
        with _convert_errors():
            command = self.group.get_command(name)
            argv = command.build_argv(arguments)
            variables = self.get_variables()
        if attempt and not _may_start(attempt):
            message = "The command was stopped before it started. Nothing was changed."
            return Outcome(OutcomeKind.NOT_SENT, message, retryable=True, not_started=True)

        self.log_start(argv)
        seconds = min(command.timeout_seconds, seconds)
        progress = _RedactingProgress(self, attempt.progress if attempt else CallProgress())
        secret_names = self.table.get_list("environment")  # the variables that come from the connection's credentials
        secrets = [variables[secret_name] for secret_name in secret_names]
        try:
            process = processes.run(argv, command.directory, variables, seconds, progress, secrets)
        except OSError as error:
            message = f"Could not start “{command.title}” ({error.strerror}). Nothing was changed."
            self.log(f"✕ {message}")
            return Outcome(OutcomeKind.NOT_SENT, message, needs_operator=True, not_started=True)

        kind, meaning = command.classify_exit(argv, process.exit_code, process.output)
        interruption = _describe_interruption(command.title, process, seconds)
        result = CommandResult(
            process.exit_code, process.output, process.seconds, OutcomeKind(kind), meaning, interruption
        )
        self.log_result(result)
        return result


class _RedactingProgress(CallProgress):
    """Forwards a command's output with secrets redacted."""

    def __init__(self, executor: CommandExecutor, progress: CallProgress) -> None:
        self.executor = executor
        self.progress = progress

    def report(self, line: str) -> None:
        for redacted_line in self.executor.format_output(line):
            self.progress.report(redacted_line)

    def get_stop_reason(self) -> str:
        return self.progress.get_stop_reason()


def _describe_interruption(title: str, process: processes.ProcessResult, timeout_seconds: float) -> str:
    if process.stop_reason:
        return f"“{title}” and its child processes were terminated after {process.seconds:.0f}s. {process.stop_reason}"
    if process.timed_out:
        return f"“{title}” timed out after {timeout_seconds:.0f}s and was terminated with its child processes."
    return ""


def _may_start(attempt: AttemptContext) -> bool:
    try:
        return attempt.permit()
    except Exception:
        logger.exception("Permission check failed; not starting the command.")
        return False


@contextmanager
def _convert_errors() -> Iterator[None]:
    try:
        yield
    except (ConfigurationError, JobRejectedError) as error:
        raise CommandNotAllowedError(str(error)) from None


def _load_group_table(access: ConnectionConfig) -> dict[str, object]:
    """Return the allowlist table of the connection's command group.

    An unknown group and a wrong key raise the same CommandNotAllowedError.
    """
    if not commands_enabled():
        raise CommandNotAllowedError(COMMANDS_DISABLED_MESSAGE)
    group_name = access.settings.get("place", "")  # the stored name of the command group setting
    allowlist_path = Path(os.environ.get("COMMANDS_FILE", "").strip())
    table = _load_allowlist(allowlist_path).get(group_name)
    key = str(access.credentials.get("key", ""))
    key_digest = hashlib.sha256(key.encode()).hexdigest()
    if isinstance(table, dict):
        expected_digest = str(table.get("key_sha256", "")).lower()
        if hmac.compare_digest(key_digest, expected_digest):
            return table
    raise CommandNotAllowedError(f"Command group “{group_name}” is not in the allowlist, or the key is incorrect.")


def _load_allowlist(path: Path) -> dict[str, object]:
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
