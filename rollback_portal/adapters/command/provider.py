"""Command adapter: runs a command from the operator's allowlist, without a shell."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from rollback_portal.adapters.command import command_run
from rollback_portal.adapters.command.databases import iter_databases
from rollback_portal.adapters.command.executor import format_command_line
from rollback_portal.adapters.command.local_executor import COMMANDS_DISABLED_MESSAGE, commands_enabled
from rollback_portal.sdk.account_identity.account import Account
from rollback_portal.sdk.check_support import always_returns_check_result
from rollback_portal.sdk.contract import (
    Action,
    ActionCall,
    AttemptContext,
    Check,
    CheckResult,
    CommandLine,
    ConnectionConfig,
    DestructivePreview,
    Field,
    Finding,
    IdempotencyClass,
    Observation,
    ObservedState,
    Outcome,
    Parameter,
    Provider,
    ProviderError,
    ResolvedParameters,
    Risk,
    ValueFormat,
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.http_client import NotSentError
from rollback_portal.sdk.outcomes import always_returns_observation, always_returns_outcome, not_sent_outcome
from rollback_portal.sdk.runners import MAX_JOB_SECONDS, JobKind, JobResult
from rollback_portal.sdk.shared.runner_jobs import refused_outcome

CHECK_TIMEOUT_SECONDS = 10.0
MAX_CHECK_OUTPUT_LINES = 5
COMMAND_PARAMETERS = (
    Parameter("command", "Command", help="The command's name in the allowlist file."),
    Parameter(
        "arguments",
        "Arguments",
        kind="json",
        required=False,
        help='Values for the command\'s placeholders, for example {"migration": "0042"}.',
        value_format=ValueFormat.ARGUMENT,
    ),
)
FINGERPRINT = Parameter(
    "fingerprint",
    "Definition",
    required=False,
    help="Leave blank. The plan records the command's fingerprint so that only the approved definition runs.",
)
PACKAGE_SCRIPT = CommandLine(
    "npm|pnpm|yarn|bun [run] {script}",
    "Run the allowed command[ {command}]",
    values={"command": "{script:slug}"},
    only={"script": "*db*rollback*|*db*revert*|*migrat*"},
    unless={
        "script": "*status*|*list*|*check*|test*|*[:_-]test*|*generate*|*create*|*plan*|*preview*|*dry*|*show*|*print*"
        "|*simul*|*valid*|*verif*|*[./]*"
    },
    runs_script=True,
    note="The operator must add a command with this name to the allowlist.",
    instructions="",
)
RUN = Action(
    name="run",
    title="Run an allowed command",
    parameters=(*COMMAND_PARAMETERS, FINGERPRINT),
    risk=Risk.DESTRUCTIVE,
    idempotency_class=IdempotencyClass.UNREPEATABLE,
    undo="Undo the changes manually with the tool's reverse command, or restore a backup.",
    usual_seconds=10,
    timeout_seconds=120,
    settle_seconds=2,  # if the worker dies, the command gets SIGTERM and SIGKILL a second later
    max_attempts=1,
    call_seconds=2 * MAX_JOB_SECONDS,  # the command plus its backup command
    when_cancelled="Cancelling kills the command and its child processes within seconds. Partial changes may remain.",
    changes_release=True,
    lost="Any data the command deletes. Reverting a migration drops its columns and tables, including their rows.",
    commands=(
        PACKAGE_SCRIPT,
        replace(PACKAGE_SCRIPT, only={"script": "*rollback*|*revert*|*cache*clear*|*clear*cache*"}, role="backend"),
    ),
)
READ = Check(
    "read",
    "Run a read-only command",
    (
        *COMMAND_PARAMETERS,
        Parameter("exit_code", "Exit code", kind="number", required=False, help="Defaults to 0."),
        Parameter("contains", "Output contains", required=False),
    ),
)


class CommandRunner(Provider):
    """Runs the commands of one allowlist group, such as Drizzle, Prisma, Alembic or Django migrations."""

    slug = "command"
    name = "Commands"
    settings = (
        Field(
            "place",
            "Command group",
            help="A table name in the allowlist file, or the NAME of a [command.NAME] table on the runner. Only "
            "commands in that group can run.",
            is_destination=True,
            alias="group",
        ),
    )
    credentials = (
        Field(
            "key",
            "Key",
            help="Required only without a runner.",
            local_only=True,
            source="Generate a random value and add its SHA-256 hash to the allowlist file as key_sha256.",
            scope="The commands of that group in the allowlist file.",
        ),
        Field(
            "environment",
            "Environment variables",
            required=False,
            kind="json",
            help='Variables required by the group, for example {"DATABASE_URL": "…"}. Not used with a runner.',
            source="The “environment” list of the command group in the allowlist file.",
        ),
    )
    actions = (RUN,)
    checks = (READ,)
    roles = ("database", "backend")
    account_in_credentials = True
    address_schemes = ()
    support = "The team that maintains the command group"
    runner_kind = JobKind.COMMAND

    def accounts(self, access: ConnectionConfig) -> tuple[Account, ...]:
        """Identify what this connection acts on, so that connections with the same target can be detected.

        The "place" setting names the section of the allowlist whose commands the connection may run. A connection
        without a remote runner also acts on the databases that its environment variables name.
        """
        if access.runner:
            runner_group = f"{access.runner.runner_id} {access.settings.get('place')}"
            return (Account.from_names(self.slug, place=runner_group),)
        group_account = Account.from_names(self.slug, place=access.settings.get("place", ""))
        return (group_account, *iter_databases(access))

    def get_runner_requirement(self) -> str:
        """Require a runner unless the operator has configured an allowlist file for the workers."""
        return "" if commands_enabled() else COMMANDS_DISABLED_MESSAGE

    def validate_action(self, call: ActionCall) -> Sequence[str]:
        """Reject the call if `arguments` is not an object of strings."""
        return super().validate_action(call) or _validate_call(call)

    def validate_check(self, call: ActionCall) -> Sequence[str]:
        """Apply the same validation to a check."""
        return super().validate_check(call) or _validate_call(call)

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        """Check the allowlist file, key and executables without running anything."""
        try:
            return command_run.get_executor(access).check()
        except ProviderError as error:
            return [Finding.from_error(error, "sign-in")]

    def resolve_parameters(self, access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
        """Record the fingerprint of the command's definition in the plan."""
        summary = command_run.get_executor(access).summarise(call.parameters["command"])
        return ResolvedParameters({FINGERPRINT.name: summary.fingerprint})

    @always_returns_observation
    def observe(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None = None) -> Observation:
        """Always report unreadable, because a command's effects cannot be observed."""
        return Observation(
            ObservedState.UNREADABLE,
            "The portal cannot observe this command's changes. Use a check step to query the tool.",
        )

    @always_returns_outcome
    def apply(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        """Run the command once and wait for it to exit."""
        try:
            return command_run.execute(command_run.get_executor(access), call, attempt)
        except NotSentError as error:
            return replace(not_sent_outcome(error), not_started=True)
        except ProviderError as error:  # an executor raises only before it starts a command
            return refused_outcome(f"{error} The command was not started.")

    def classify_job_result(self, call: ActionCall, operation: str, result: JobResult) -> Outcome:
        """Return the outcome of a command, or of its backup, that ended on a runner."""
        return command_run.classify_job_result(call.parameters["command"], operation, result)

    def verify(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Verification:
        """Report success based on the exit code alone. A later check step can verify more."""
        message = "The command succeeded. Use a check step to verify the result."
        return Verification(VerificationStatus.SATISFIED, message, (("done", message),))

    @always_returns_check_result
    def run_check(self, access: ConnectionConfig, call: ActionCall) -> CheckResult:
        """Run a read-only command and compare its exit code and output with the expected values."""
        executor = command_run.get_executor(access)
        parameters = call.parameters
        summary = executor.summarise(parameters["command"])
        if not summary.read_only:
            raise ProviderError(
                f"“{parameters['command']}” cannot be used as a check because it is not marked read-only."
            )
        result = executor.read(call, CHECK_TIMEOUT_SECONDS)
        if isinstance(result, Outcome):  # the command was not started
            raise ProviderError(result.message, cause=result.cause)
        if result.interruption:
            raise ProviderError(result.interruption)

        expected_code = int(parameters.get("exit_code") or 0)
        expected_text = parameters.get("contains") or ""
        passed = result.exit_code == expected_code and expected_text in result.output
        lines = executor.format_output(result.output)[-MAX_CHECK_OUTPUT_LINES:]
        mark = "done" if passed else "failed"
        output_clause = f" and output containing “{expected_text}”" if expected_text else ""
        message = f"“{summary.title}” exited with code {result.exit_code}; expected {expected_code}{output_clause}."
        readings = tuple((mark, text) for text in [message, *lines])
        return CheckResult(passed, message, readings)

    def call_seconds(self, access: ConnectionConfig, call: ActionCall) -> float:
        """Return the allowlist's timeout for this command plus that of its backup command."""
        try:
            return command_run.get_total_timeout(command_run.get_executor(access), call)
        except ProviderError:
            return 0.0  # `preview_data_loss` reports why it cannot run

    def preview_data_loss(self, access: ConnectionConfig, call: ActionCall) -> DestructivePreview | None:
        """Preview the exact command line and the backup that runs before it, or say why the command cannot run."""
        try:
            executor = command_run.get_executor(access)
            summary = command_run.get_approved_command(executor, call)
            refusal = executor.get_refusal(call)  # empty if the command may run
            backup = executor.summarise(summary.backup_command) if summary.backup_command else None
        except ProviderError as error:
            refusal = str(error)
        if refusal:
            generic_loss = RUN.lost  # the action's standard data loss warning
            backup_text = "None: the command cannot run."
            return DestructivePreview(generic_loss, backup_text, refusals=(refusal,))

        loss = f"Any data deleted by “{summary.title}” ({format_command_line(summary, call)})."
        if backup:
            backup_text = f"“{backup.title}” runs first. If the backup fails, the command does not run."
        else:
            backup_text = "None: the allowlist defines no backup command. Take a backup first."
        return DestructivePreview(loss, backup_text)

    def list_lasting_effects(self, call: ActionCall) -> Sequence[str]:
        """State that the portal does not undo a command's changes."""
        return ("The portal does not undo changes made by the command.",)


def _validate_call(call: ActionCall) -> Sequence[str]:
    arguments = call.parameters.get("arguments") or {}
    if not isinstance(arguments, dict) or not all(isinstance(value, str) for value in arguments.values()):
        return ("“arguments” must be an object with string values.",)
    return ()
