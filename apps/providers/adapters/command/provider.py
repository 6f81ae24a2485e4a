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
    Parameter("command", "Command", help="Its name in the operator's file."),
    Parameter(
        "arguments",
        "Arguments",
        kind="json",
        required=False,
        help='What stands in its holes, for example {"migration": "0042"}.',
    ),
)
RUN = Action(
    name="run",
    title="Run an allowed command",
    parameters=COMMAND_PARAMETERS,
    risk=Risk.DESTRUCTIVE,
    idempotency_class=IdempotencyClass.UNREPEATABLE,
    undo="What the command did is taken back where it was done: by its own way forward, or from a backup.",
    usual_seconds=10,
    gives_up_seconds=120,
    settle_seconds=2,  # if the worker dies, the command gets SIGTERM and SIGKILL a second later
    max_attempts=1,
    call_seconds=2 * MAX_TIMEOUT_SECONDS,  # the command plus its backup command
    when_cancelled="Cancelling ends the command within seconds, with all it has started; what it did so far may stay.",
    changes_release=True,
    lost="Whatever the command removes: a migration that is taken back drops its columns and tables with their rows.",
)
READ = Check(
    "read",
    "Ask an allowed command",
    (
        *COMMAND_PARAMETERS,
        Parameter("exit_code", "Exit code", kind="number", required=False, help="0 where left out."),
        Parameter("contains", "Text in its output", required=False),
    ),
)


class CommandRunner(Provider):
    """Runs the commands of one allowlist group, such as Drizzle, Prisma, Alembic or Django migrations."""

    slug = "command"
    name = "Commands"
    settings = (Field("place", "Place", help="The table in the operator's file. Only what stands there is run."),)
    credentials = (
        Field("key", "Key", help="The text whose SHA-256 stands in the operator's file."),
        Field(
            "environment",
            "Environment",
            required=False,
            kind="json",
            help='Variables that the place asks for, for example {"DATABASE_URL": "…"}.',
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
            ObservedState.UNREADABLE, "What this command changes cannot be read; a check can ask its tool."
        )

    @always_returns_outcome
    def apply(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        """Run the command once and wait for it to exit."""
        return command_run.execute(access, call, attempt)

    def verify(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Verification:
        """Report success based on the exit code alone. A later check step can verify more."""
        message = "The command ended with success. A check step can ask its tool for the state."
        return Verification(VerificationStatus.SATISFIED, message, (("done", message),))

    @always_returns_check_result
    def examine(self, access: ConnectionConfig, call: ActionCall) -> CheckResult:
        """Run a read-only command and compare its exit code and output with the expected values."""
        group, parameters = get_command_group(access), call.parameters
        allowed_command = group.get_command(parameters["command"])
        if not allowed_command.read_only:
            raise ProviderError(f"“{allowed_command.name}” is not marked as one that only reads, so it is no check.")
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
                else f"“{allowed_command.title}” was not done in time."
            )
            raise ProviderError(reason)
        expected_code, expected_text = int(parameters.get("exit_code") or 0), parameters.get("contains") or ""
        passed = process_result.exit_code == expected_code and expected_text in process_result.output
        lines = command_run.format_output(access, process_result.output)[-5:]
        mark = "done" if passed else "failed"
        message = f"“{allowed_command.title}” ended with {process_result.exit_code}; wanted {expected_code}" + (
            f" and “{expected_text}”." if expected_text else "."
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
            return DestructivePreview(RUN.lost, "None: the command cannot be run.", refusals=(str(error),))
        backup_text = (
            f"“{group.get_command(allowed_command.backup_command).title}” runs first; without it nothing else."
            if allowed_command.backup_command
            else ""
        )
        loss_text = f"Whatever “{allowed_command.title}” removes ({' '.join(argv)})."
        return DestructivePreview(
            loss_text, backup_text or "None: the operator's file names no command that keeps one. Keep one before."
        )

    def list_lasting_effects(self, call: ActionCall) -> Sequence[str]:
        """State that the portal does not undo a command's changes."""
        return ("What the command changed stays changed; the portal does not undo it.",)


def _validate_call(call: ActionCall) -> Sequence[str]:
    if not commands_enabled():
        return (COMMANDS_DISABLED_MESSAGE,)
    arguments = call.parameters.get("arguments") or {}
    if not isinstance(arguments, dict) or not all(isinstance(value, str) for value in arguments.values()):
        return ("“arguments” must be an object of names and texts.",)
    return ()
