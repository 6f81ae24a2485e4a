"""Command adapter: runs a command from the operator's allowlist, without a shell."""

from __future__ import annotations

from collections.abc import Sequence

from apps.providers.adapters.command import command_run, preflight
from apps.providers.adapters.command.allowed_commands import (
    COMMANDS_DISABLED_MESSAGE,
    MAX_TIMEOUT_SECONDS,
    commands_enabled,
    get_command_group,
)
from apps.providers.adapters.command.databases import iter_databases
from rollback_portal.sdk.account_identity.account import Account
from rollback_portal.sdk.check_support import always_returns_check_result
from rollback_portal.sdk.contract import (
    Action,
    ActionCall,
    AttemptContext,
    Check,
    CheckResult,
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
    Risk,
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.outcomes import always_returns_observation, always_returns_outcome

CHECK_TIMEOUT_SECONDS = 10.0
COMMAND_PARAMETERS = (
    Parameter("command", "Command", help="The command's name in the allowlist file."),
    Parameter(
        "arguments",
        "Arguments",
        kind="json",
        required=False,
        help='Values for the command\'s placeholders, for example {"migration": "0042"}.',
    ),
)
RUN = Action(
    name="run",
    title="Run an allowed command",
    parameters=COMMAND_PARAMETERS,
    risk=Risk.DESTRUCTIVE,
    idempotency_class=IdempotencyClass.UNREPEATABLE,
    undo="Undo the changes manually with the tool's reverse command, or restore a backup.",
    usual_seconds=10,
    gives_up_seconds=120,
    settle_seconds=2,  # if the worker dies, the command gets SIGTERM and SIGKILL a second later
    max_attempts=1,
    call_seconds=2 * MAX_TIMEOUT_SECONDS,  # the command plus its backup command
    when_cancelled="Cancelling kills the command and its child processes within seconds. Partial changes may remain.",
    changes_release=True,
    lost="Any data the command deletes. Reverting a migration drops its columns and tables, including their rows.",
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
            "place", "Command group", help="A table name in the allowlist file. Only commands in that group can run."
        ),
    )
    credentials = (
        Field(
            "key",
            "Key",
            source="Generate a random value and add its SHA-256 hash to the allowlist file as key_sha256.",
            scope="The commands of that group in the allowlist file.",
        ),
        Field(
            "environment",
            "Environment variables",
            required=False,
            kind="json",
            help='Variables required by the command group, for example {"DATABASE_URL": "…"}.',
            source="The “environment” list of the command group in the allowlist file.",
        ),
    )
    actions = (RUN,)
    checks = (READ,)
    roles = ("database", "backend")
    account_in_credentials = True
    address_schemes = ()
    support = "https://www.postgresql.org/support/"

    def accounts(self, access: ConnectionConfig) -> tuple[Account, ...]:
        """Return the command group and the databases named in its environment."""
        accounts = [Account.from_names(self.slug, place=access.settings.get("place", "")), *iter_databases(access)]
        return tuple(accounts)

    def problems(self, call: ActionCall) -> Sequence[str]:
        """Reject the call if commands are disabled or `arguments` is not an object of strings."""
        return super().problems(call) or _validate_call(call)

    def check_problems(self, call: ActionCall) -> Sequence[str]:
        """Apply the same validation to a check."""
        return super().check_problems(call) or _validate_call(call)

    def check(self, access: ConnectionConfig) -> list[Finding]:
        """Check the allowlist file, key and executables without running anything."""
        return preflight.check_connection(access)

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
        return command_run.execute(access, call, attempt)

    def verify(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Verification:
        """Report success based on the exit code alone. A later check step can verify more."""
        message = "The command succeeded. Use a check step to verify the result."
        return Verification(VerificationStatus.SATISFIED, message, (("done", message),))

    @always_returns_check_result
    def examine(self, access: ConnectionConfig, call: ActionCall) -> CheckResult:
        """Run a read-only command and compare its exit code and output with the expected values."""
        group, parameters = get_command_group(access), call.parameters
        allowed_command = group.get_command(parameters["command"])
        if not allowed_command.read_only:
            raise ProviderError(
                f"“{allowed_command.name}” cannot be used as a check because it is not marked read-only."
            )
        process_result = command_run.run_process(
            access,
            group,
            allowed_command,
            allowed_command.build_argv(parameters.get("arguments") or {}),
            CHECK_TIMEOUT_SECONDS,
        )
        if isinstance(process_result, Outcome) or process_result.timed_out:
            reason = (
                process_result.message
                if isinstance(process_result, Outcome)
                else f"“{allowed_command.title}” timed out."
            )
            raise ProviderError(reason)
        expected_code, expected_text = int(parameters.get("exit_code") or 0), parameters.get("contains") or ""
        passed = process_result.exit_code == expected_code and expected_text in process_result.output
        lines = command_run.format_output(access, process_result.output)[-5:]
        mark = "done" if passed else "failed"
        message = f"“{allowed_command.title}” exited with code {process_result.exit_code}; expected {expected_code}" + (
            f" and output containing “{expected_text}”." if expected_text else "."
        )
        return CheckResult(passed, message, ((mark, message), *((mark, line) for line in lines)))

    def call_seconds(self, access: ConnectionConfig, call: ActionCall) -> float:
        """Return the allowlist's timeout for this command plus that of its backup command."""
        try:
            return command_run.get_total_timeout(get_command_group(access), call)
        except ProviderError:
            return 0.0  # `airlock` reports why it cannot run

    def airlock(self, access: ConnectionConfig, call: ActionCall) -> DestructivePreview | None:
        """Preview the exact command line and the backup that runs before it."""
        try:
            group = get_command_group(access)
            allowed_command = group.get_command(call.parameters["command"])
            argv = allowed_command.build_argv(call.parameters.get("arguments") or {})
            group.variables(access)
        except ProviderError as error:
            return DestructivePreview(RUN.lost, "None: the command cannot run.", refusals=(str(error),))
        backup_text = (
            f"“{group.get_command(allowed_command.backup_command).title}” runs first. If the backup fails, "
            "the command does not run."
            if allowed_command.backup_command
            else ""
        )
        loss_text = f"Any data deleted by “{allowed_command.title}” ({' '.join(argv)})."
        return DestructivePreview(
            loss_text, backup_text or "None: the allowlist defines no backup command. Take a backup first."
        )

    def list_lasting_effects(self, call: ActionCall) -> Sequence[str]:
        """State that the portal does not undo a command's changes."""
        return ("The portal does not undo changes made by the command.",)


def _validate_call(call: ActionCall) -> Sequence[str]:
    if not commands_enabled():
        return (COMMANDS_DISABLED_MESSAGE,)
    arguments = call.parameters.get("arguments") or {}
    if not isinstance(arguments, dict) or not all(isinstance(value, str) for value in arguments.values()):
        return ("“arguments” must be an object with string values.",)
    return ()
