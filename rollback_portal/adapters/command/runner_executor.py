"""Runs commands on the connection's runner, which holds the allowlist and the secrets."""

from __future__ import annotations

import time
from collections.abc import Mapping
from dataclasses import replace

from rollback_portal.adapters.command.executor import (
    CommandExecutor,
    CommandNotAllowedError,
    CommandResult,
    format_command_line,
    get_arguments,
)
from rollback_portal.runner.commands.allowlist import CommandSummary, format_unknown_command
from rollback_portal.runner.commands.tools import ExitKind
from rollback_portal.sdk.contract import ActionCall, AttemptContext, ConnectionConfig, Outcome, OutcomeKind
from rollback_portal.sdk.http_client import InvalidResponseError
from rollback_portal.sdk.outcomes import sanitise_text
from rollback_portal.sdk.runners import MAX_JOB_SECONDS, Job, JobKind, JobResult, JobStatus
from rollback_portal.sdk.shared import runner_jobs

CHECK_TIMEOUT_SECONDS = 10.0
BACKUP_OPERATION = "backup"


class RunnerExecutor(CommandExecutor):
    """A `[command.NAME]` table on a runner. The constructor reads the runner's inventory and raises ProviderError.

    Argument patterns are evaluated only on the runner, because a regex from outside could stall the portal.
    """

    overhead_seconds = 15.0

    def __init__(self, access: ConnectionConfig) -> None:
        super().__init__(access)
        self.runner = runner_jobs.get_runner(access)
        commands = runner_jobs.describe_target(access, JobKind.COMMAND, self.group_name).get("commands")
        self.commands: Mapping[str, object] = commands if isinstance(commands, dict) else {}
        self.backup_receipt = ""

    def summarise(self, name: str) -> CommandSummary:
        """Return the summary of a command from the inventory, even if the runner is offline."""
        if name not in self.commands:
            raise CommandNotAllowedError(format_unknown_command(name, [*map(sanitise_text, self.commands)]))
        return _parse_summary(self.commands[name])

    def get_refusal(self, call: ActionCall) -> str:
        """Ask the runner. If it does not respond, it still validates the arguments before it runs the command."""
        result = self.runner.run(self._build_job("preflight", call, CHECK_TIMEOUT_SECONDS))
        return result.message if result.status is JobStatus.REJECTED else ""

    def find_start_problems(self) -> Mapping[str, str]:
        """Ask the runner to check each executable and directory."""
        job = Job(
            JobKind.COMMAND, self.group_name, operation="check", read_only=True, timeout_seconds=CHECK_TIMEOUT_SECONDS
        )
        problems = runner_jobs.read_from_runner(self.access, job).get("problems")
        if not isinstance(problems, dict):
            raise InvalidResponseError("The runner returned a malformed check result.")
        return {name: sanitise_text(problem) for name, problem in problems.items()}

    def read(self, call: ActionCall, seconds: float) -> CommandResult | Outcome:
        """Run a read-only command."""
        return self._execute(call, self._build_job("read", call, seconds), None)

    def back_up(self, call: ActionCall, seconds: float, attempt: AttemptContext) -> CommandResult | Outcome:
        """Run the backup command, and keep the receipt that the runner requires for the command itself."""
        backup_call = replace(call, parameters={"command": self.summarise(call.parameters["command"]).backup_command})
        job = self._build_job(BACKUP_OPERATION, call, seconds, fingerprint=self._get_fingerprint(call))
        return self._execute(backup_call, job, attempt)

    def run(self, call: ActionCall, seconds: float, attempt: AttemptContext) -> CommandResult | Outcome:
        """Run the call's command."""
        job = self._build_job(
            "run", call, seconds, fingerprint=self._get_fingerprint(call), backup_receipt=self.backup_receipt
        )
        return self._execute(call, job, attempt)

    def _get_fingerprint(self, call: ActionCall) -> str:
        return str(call.parameters.get("fingerprint") or self.summarise(call.parameters["command"]).fingerprint)

    def _build_job(self, operation: str, call: ActionCall, seconds: float, **extra_arguments: str) -> Job:
        arguments = {"command": call.parameters["command"], "arguments": get_arguments(call), **extra_arguments}
        read_only = operation in ("preflight", "read")
        return Job(JobKind.COMMAND, self.group_name, operation, arguments, read_only, min(seconds, MAX_JOB_SECONDS))

    def _execute(self, call: ActionCall, job: Job, attempt: AttemptContext | None) -> CommandResult | Outcome:
        """Run the job on the runner and log its result. Return an `Outcome` instead if it was not started."""
        summary = self.summarise(call.parameters["command"])
        self.log_start([format_command_line(summary, call)])
        started_at = time.monotonic()
        timeout_seconds = min(job.timeout_seconds, summary.timeout_seconds)
        job_result = self.runner.run(replace(job, timeout_seconds=timeout_seconds), attempt)
        if job_result.status.changed_nothing:  # the runner rejected the job or never started it
            outcome = runner_jobs.classify_unfinished_job(job_result)
            if outcome:  # only narrows the type: such a job always has one
                self.log(f"✕ {outcome.message}")
                return outcome

        # A backup job returns a receipt, which the runner requires for the command that follows.
        self.backup_receipt = str(job_result.data.get("backup_receipt", ""))
        result = parse_result(summary.title, job_result, time.monotonic() - started_at)
        self.log_result(result)
        return result


def parse_result(title: str, result: JobResult, seconds: float) -> CommandResult:
    """Convert a runner's job result. The command counts as interrupted unless the runner reported how it exited."""
    exit_kind = result.data.get("exit_kind")  # the runner's verdict on the exit code, such as "succeeded"
    has_exited = result.status is JobStatus.FINISHED and result.exit_code is not None
    if not has_exited or exit_kind not in list(ExitKind):
        interruption = f"“{title}” reported no exit code. {result.message}".strip()
        return CommandResult(exit_code=None, output=result.output, seconds=seconds, interruption=interruption)
    exit_code_meaning = sanitise_text(result.data.get("meaning"))
    outcome_kind = OutcomeKind(str(exit_kind))  # the two enums share their values
    return CommandResult(result.exit_code, result.output, seconds, outcome_kind, exit_code_meaning)


def _parse_summary(values: object) -> CommandSummary:
    """Validate a runner's description of one of its allowed commands. Raises InvalidResponseError."""
    entry = values if isinstance(values, dict) else {}
    title = entry.get("title")
    argv = entry.get("argv")
    seconds = entry.get("timeout_seconds")
    read_only = entry.get("read_only") is True
    backup = entry.get("backup_command")
    fingerprint = entry.get("fingerprint")

    message = "The runner's description of the command is malformed."
    if not isinstance(argv, list) or not isinstance(seconds, int | float):
        raise InvalidResponseError(message)
    has_valid_texts = all(isinstance(text, str) for text in (title, backup, fingerprint, *argv))
    has_valid_timeout = 0 < seconds <= MAX_JOB_SECONDS
    if not has_valid_texts or not has_valid_timeout:
        raise InvalidResponseError(message)
    return CommandSummary(sanitise_text(title), argv, seconds, read_only, str(backup), str(fingerprint))
