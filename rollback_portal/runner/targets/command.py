"""Allowlisted commands, such as database migrations, with the secrets that they need."""

from __future__ import annotations

import secrets
from collections.abc import Mapping
from dataclasses import asdict, dataclass, replace
from functools import partial

from rollback_portal.runner.commands.allowlist import DEFINITION_CHANGED_MESSAGE, Command, CommandGroup, parse_group
from rollback_portal.runner.config.tables import ENVIRONMENT_KEYS, ProcessEnvironment, Table
from rollback_portal.runner.protocol import Job, JobResult, JobStatus
from rollback_portal.runner.system.masking import Masker
from rollback_portal.runner.targets.access import AccessKind, AccessProblem
from rollback_portal.runner.targets.base import JobContext, JobRejectedError, PreparedJob

CHECK_TIMEOUT_SECONDS = 10.0
RECEIPT_FILE = "backup-receipt"  # proves that a backup has just succeeded; valid for one command
ARGUMENT_TYPES: Mapping[str, Mapping[str, type]] = {
    "check": {},
    "preflight": {"command": str, "arguments": dict},
    "read": {"command": str, "arguments": dict},
    "backup": {"command": str, "arguments": dict, "fingerprint": str},
    "run": {"command": str, "arguments": dict, "fingerprint": str, "backup_receipt": str},
}


@dataclass(frozen=True)
class CommandTarget:
    """A `[command.NAME]` table.

    A backup and its command are separate jobs, so that the portal permits each of them. The command needs the receipt
    that its backup returned, so the portal cannot skip the backup.
    """

    group: CommandGroup
    environment: ProcessEnvironment
    secrets: tuple[str, ...]

    def describe(self) -> dict[str, object]:
        """Return the summary of each command, with secrets masked in its command line."""
        masker = Masker(self.secrets)
        commands = {}
        for name in self.group.commands:
            summary = self.group.summarise(name)
            masked_argv = [masker.mask(arg) for arg in summary.argv]
            commands[name] = asdict(replace(summary, argv=masked_argv))
        return {"commands": commands}

    def prepare(self, job: Job) -> PreparedJob:
        """Validate a job and return it ready to execute. Raises JobRejectedError."""
        argument_types = {name: type(value) for name, value in job.arguments.items()}
        if argument_types != ARGUMENT_TYPES.get(job.operation):
            raise JobRejectedError("Command groups do not support this operation or its arguments.")
        if job.operation == "check":
            return PreparedJob(self._check, read_only=True, timeout_seconds=CHECK_TIMEOUT_SECONDS)

        command = self.group.get_command(job.arguments["command"])
        arguments = job.arguments["arguments"]
        self.group.validate_call(command.name, arguments)
        if job.operation == "preflight":  # consists only of the validation above
            success = JobResult(JobStatus.FINISHED, exit_code=0)
            return PreparedJob(lambda context: success, read_only=True, timeout_seconds=CHECK_TIMEOUT_SECONDS)
        if job.operation == "read":
            if not command.read_only:
                raise JobRejectedError(f"“{command.name}” is not marked read-only.")
            execute = partial(self._execute, command, arguments)
            return PreparedJob(execute, read_only=True, timeout_seconds=command.timeout_seconds)

        # "backup" and "run" make changes, so the command's definition must be the one that was planned.
        if job.arguments["fingerprint"] != self.group.summarise(command.name).fingerprint:
            raise JobRejectedError(DEFINITION_CHANGED_MESSAGE)
        if job.operation == "backup":
            backup = self.group.get_command(command.backup_command)
            execute = partial(self._back_up, command, backup)
            return PreparedJob(execute, read_only=False, timeout_seconds=backup.timeout_seconds)
        execute = partial(self._run, command, arguments, job.arguments["backup_receipt"])
        return PreparedJob(execute, read_only=False, timeout_seconds=command.timeout_seconds)

    def list_access_problems(self, context: JobContext) -> list[AccessProblem]:
        """Test each command's executable and directory, without running it."""
        messages = [command.get_start_problem() for command in self.group.commands.values()]
        return [AccessProblem(AccessKind.EXECUTABLE, message) for message in messages if message]

    def _check(self, context: JobContext) -> JobResult:
        problems = {name: context.mask(command.get_start_problem()) for name, command in self.group.commands.items()}
        return JobResult(JobStatus.FINISHED, exit_code=0, data={"problems": problems})

    def _back_up(self, command: Command, backup: Command, context: JobContext) -> JobResult:
        """Run the backup. If it succeeds, store and return a single-use receipt that allows `command` to run."""
        receipt_path = context.state_directory / RECEIPT_FILE
        receipt_path.unlink(missing_ok=True)
        result = self._execute(backup, {}, context)
        if result.status is not JobStatus.FINISHED or result.exit_code != 0:
            return result
        receipt = secrets.token_hex(16)
        receipt_path.write_text(f"{receipt} {command.name}", encoding="utf-8")
        return replace(result, data={**result.data, "backup_receipt": receipt})

    def _run(self, command: Command, arguments: Mapping[str, object], receipt: str, context: JobContext) -> JobResult:
        """Run the command. If it requires a backup, first verify and consume that backup's receipt."""
        if command.backup_command:
            receipt_path = context.state_directory / RECEIPT_FILE
            stored_receipt = receipt_path.read_text(encoding="utf-8") if receipt_path.exists() else None
            if stored_receipt != f"{receipt} {command.name}":
                raise JobRejectedError(f"“{command.title}” runs only after its backup command has succeeded.")
            receipt_path.unlink()
        return self._execute(command, arguments, context)

    def _execute(self, command: Command, arguments: Mapping[str, object], context: JobContext) -> JobResult:
        """Run the command. If it exits by itself, add what its exit code means to the result."""
        argv = command.build_argv(arguments)
        result = context.run(argv, command.directory, self.environment.variables)
        if result.status is not JobStatus.FINISHED or result.exit_code is None:
            return result
        kind, meaning = command.classify_exit(argv, result.exit_code, result.output)
        return replace(result, data={"exit_kind": kind.value, "meaning": meaning})


def parse_target(name: str, table: Mapping[str, object]) -> CommandTarget:
    """Build the target from its table. Raises ConfigurationError."""
    values = Table(f"command.{name}", table, ("directory", "commands", *ENVIRONMENT_KEYS))
    group = parse_group(values)
    environment = values.get_environment()
    return CommandTarget(group, environment, environment.secrets)
