"""Runs an allowed command once, after its backup command, and turns the result into an outcome."""

from __future__ import annotations

from dataclasses import replace

from rollback_portal.adapters.command.executor import CommandExecutor, CommandNotAllowedError, CommandResult
from rollback_portal.adapters.command.local_executor import LocalExecutor
from rollback_portal.adapters.command.runner_executor import BACKUP_OPERATION, RunnerExecutor, parse_result
from rollback_portal.runner.commands.allowlist import DEFINITION_CHANGED_MESSAGE, CommandSummary
from rollback_portal.sdk.contract import ActionCall, AttemptContext, ConnectionConfig, Outcome, OutcomeKind
from rollback_portal.sdk.outcomes import UNKNOWN_EFFECT_MESSAGE
from rollback_portal.sdk.runners import JobResult
from rollback_portal.sdk.shared import runner_jobs

RETRY_AFTER_SECONDS = 10.0
MIN_TIMEOUT_SECONDS = 0.1


def get_executor(access: ConnectionConfig) -> CommandExecutor:
    """Return the executor for the connection's runner, or else for the worker. Raises ProviderError."""
    return RunnerExecutor(access) if access.runner else LocalExecutor(access)


def get_approved_command(executor: CommandExecutor, call: ActionCall) -> CommandSummary:
    """Return the call's command. Raises ProviderError if it is no longer the one that was planned."""
    summary = executor.summarise(call.parameters["command"])
    planned_fingerprint = call.parameters.get("fingerprint")
    if planned_fingerprint and planned_fingerprint != summary.fingerprint:
        raise CommandNotAllowedError(DEFINITION_CHANGED_MESSAGE)
    return summary


def get_total_timeout(executor: CommandExecutor, call: ActionCall) -> float:
    """Return the combined timeout of the command and its backup, in seconds. Raises ProviderError."""
    command = call.parameters["command"]
    backup_command = executor.summarise(command).backup_command
    names = [backup_command, command] if backup_command else [command]
    return sum(executor.summarise(name).timeout_seconds + executor.overhead_seconds for name in names)


def execute(executor: CommandExecutor, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Run the call's command, preceded by its backup command if it has one. Raises ProviderError."""
    summary = get_approved_command(executor, call)
    remaining_seconds = attempt.deadline_seconds - executor.overhead_seconds
    backup_note = ""
    if summary.backup_command:
        backup_title = executor.summarise(summary.backup_command).title
        backup = executor.back_up(call, max(remaining_seconds, MIN_TIMEOUT_SECONDS), attempt)
        if isinstance(backup, Outcome):  # the backup was not started
            return backup
        if backup.interruption or backup.exit_code:
            cause = backup.interruption or _describe_exit(backup_title, backup, executor.format_output(backup.output))
            return runner_jobs.refused_outcome(f"Required backup {cause} The command was not started.")
        remaining_seconds -= backup.seconds
        backup_note = f"Backup “{backup_title}” completed. "

    result = executor.run(call, max(remaining_seconds, MIN_TIMEOUT_SECONDS), attempt)
    if isinstance(result, Outcome):  # the command was not started
        return replace(result, message=backup_note + result.message)
    return _build_outcome(summary.title, result, executor.format_output(result.output))


def classify_job_result(name: str, operation: str, result: JobResult) -> Outcome:
    """Return the outcome of an attempt to run the command `name`, from the stored result of its last job."""
    if result.status.changed_nothing and (outcome := runner_jobs.classify_unfinished_job(result)):
        return outcome
    if operation == BACKUP_OPERATION:  # only the worker that waited for the backup could start the command
        message = "The run was interrupted during the required backup. The command was not started."
        return runner_jobs.refused_outcome(message)
    return _build_outcome(name, parse_result(name, result, seconds=0), runner_jobs.build_evidence(result)["output"])


def _build_outcome(title: str, result: CommandResult, lines: list[str]) -> Outcome:
    """Map a started command to an outcome. An interrupted command is ambiguous: it may have run partially."""
    evidence = {"exit_code": result.exit_code, "output": lines}
    if result.interruption:
        message = f"{result.interruption} {UNKNOWN_EFFECT_MESSAGE}"
        return Outcome(OutcomeKind.AMBIGUOUS, message, needs_operator=True, evidence=evidence)
    is_retryable = result.kind is OutcomeKind.RETRY_LATER
    message = _describe_exit(title, result, lines)
    if result.meaning:
        message += f" {result.meaning}"
    if is_retryable or result.kind is OutcomeKind.REJECTED:
        message += " Nothing was changed."
    return Outcome(
        result.kind,
        message,
        retry_after_seconds=RETRY_AFTER_SECONDS if is_retryable else None,
        retryable=is_retryable,
        needs_operator=result.kind is not OutcomeKind.SUCCEEDED and not is_retryable,
        evidence=evidence,
    )


def _describe_exit(title: str, result: CommandResult, lines: list[str]) -> str:
    exit_code = result.exit_code or 0
    description = f"exited with code {exit_code}" if exit_code >= 0 else f"was terminated by signal {-exit_code}"
    return f"“{title}” {description}." + (f" Last output: “{lines[-1]}”." if lines else "")
