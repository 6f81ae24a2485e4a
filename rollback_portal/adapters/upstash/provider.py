"""Upstash Redis adapter: deletes keys by prefix or flushes the database through the REST API."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime

from rollback_portal.adapters.upstash import backups, deletion, key_counts, preflight
from rollback_portal.adapters.upstash.client import run_read_command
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
    ManualProcedure,
    Observation,
    ObservedState,
    Outcome,
    Parameter,
    Provider,
    Reversibility,
    Risk,
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.outcomes import always_returns_observation, always_returns_outcome, rejected_outcome

CONNECTION_OPTIONS = "-h -p -u -a --user --pass"  # of redis-cli
DELETE_PREFIX = Action(
    name="delete_prefix",
    title="Delete cached keys by prefix",
    parameters=(Parameter("prefix", "Prefix", help="Deletes all keys that start with this prefix, such as cart:"),),
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Deleted keys cannot be restored. The application repopulates its cache.",
    usual_seconds=3,
    timeout_seconds=120,
    settle_seconds=0.5,
    max_attempts=20,
    reversibility=Reversibility.NEVER,
    commands=tuple(
        CommandLine(
            f"redis-cli {listing} {{prefix}}* | xargs redis-cli unlink|del",
            "Delete the cached keys with the prefix[ {prefix}]",
            unless={"prefix": "*[*?]*"},
            switches="--tls --no-run-if-empty -r",
            ignored_options=CONNECTION_OPTIONS,
        )
        for listing in ("--scan --pattern", "keys")
    ),
)
FLUSH = Action(
    name="flush",
    title="Flush the entire cache",
    parameters=(),
    risk=Risk.DESTRUCTIVE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Data can only be recovered from an earlier backup. Restore the backup in the Upstash console.",
    usual_seconds=3,
    timeout_seconds=60,
    settle_seconds=0.5,
    reversibility=Reversibility.NEVER,
    interruptible=False,
    lost="All data in the Redis database, including sessions, counters, queues, locks and caches.",
    commands=(
        CommandLine(
            "redis-cli flushdb|flushall [async|sync]",
            "Flush the Redis database",
            switches="--tls",
            ignored_options=CONNECTION_OPTIONS,
            instructions="Run {command}. This deletes all keys in the database.",
        ),
    ),
)
BACKUP = Action(
    name="backup",
    title="Back up the cache",
    parameters=(Parameter("name", "Backup name", help="Letters, digits, “.”, “_” and “-”. For example, pre-INC-42."),),
    risk=Risk.SAFE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Delete the backup in the Upstash console when it is no longer needed.",
    usual_seconds=60,
    timeout_seconds=900,
    settle_seconds=5,
    keeps_copy=True,
)
KEY_COUNT = Check(
    "key_count",
    "Count keys",
    (
        Parameter("prefix", "Prefix", required=False, help="Leave empty to count all keys."),
        Parameter("at_most", "Maximum", kind="number", required=False),
        Parameter("at_least", "Minimum", kind="number", required=False),
    ),
)


class Upstash(Provider):
    """Adapter for one Upstash Redis database."""

    slug = "upstash"
    name = "Upstash"
    address_example = "https://example-12345.upstash.io"
    settings = (
        Field("database_id", "Database ID", required=False, help="Used for backups. Detected from the token if empty."),
    )
    credentials = (
        Field(
            "rest_token",
            "REST token",
            source="Upstash console → your database → REST API.",
            scope="The standard token. A read-only token cannot list or delete keys.",
        ),
        Field(
            "management_email",
            "Account email",
            required=False,
            kind="email",
            help="Required for backups.",
            source="The email address of your Upstash account.",
        ),
        Field(
            "management_key",
            "Management API key",
            required=False,
            help="Required for backups.",
            source="Upstash console → Account → Management API.",
            scope="Access to the database's backups.",
        ),
    )
    actions = (DELETE_PREFIX, FLUSH, BACKUP)
    checks = (KEY_COUNT,)
    roles = ("cache",)
    support = "https://upstash.com/docs/common/help/support"

    def validate_action(self, call: ActionCall) -> Sequence[str]:
        """Extend the base validation to reject a prefix that is empty or matches every key."""
        if errors := super().validate_action(call):
            return errors
        if call.action == BACKUP.name:
            name_error = backups.validate_name(call.parameters["name"])
            return [name_error] if name_error else []
        prefix = call.parameters.get("prefix")
        if prefix is None:
            return ()
        if not prefix.strip("*? "):
            return (f"“{prefix}” matches every key. Use “flush” to delete all data in the database.",)
        if prefix.endswith("*"):
            return (f"Invalid prefix “{prefix}”: remove the trailing “*”.",)
        if prefix != prefix.strip():
            return (f"Invalid prefix “{prefix}”: remove leading and trailing spaces.",)
        return ()

    def validate_check(self, call: ActionCall) -> Sequence[str]:
        """Reject a key count check that has no bounds."""
        if errors := super().validate_check(call):
            return errors
        if call.parameters.get("at_most") is None and call.parameters.get("at_least") is None:
            return ("Specify “at_most”, “at_least” or both.",)
        return ()

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        """Authenticate and check that the token can scan keys. Read-only."""
        return preflight.run_checks(access)

    def get_manual_procedure(self, access: ConnectionConfig, call: ActionCall) -> ManualProcedure | None:
        if call.action != BACKUP.name:
            return None
        instructions = (
            f"In the Upstash console, open the database at {access.base_url}, then its Backups tab.",
            f"Select Backup & Export → Backup, and name it `{call.parameters['name']}`.",
            "Wait until the backup has completed.",
        )
        return ManualProcedure(instructions, "https://console.upstash.com/redis")

    def adapt_to_manual_step(self, call: ActionCall, manual_call: ActionCall) -> ActionCall | None:
        """Keep the call: a backup is manual only without a management key, and a flush then looks for none."""
        return call

    @always_returns_observation
    def observe(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None = None) -> Observation:
        """Report whether the action has taken effect: the backup exists, or no keys are left to delete.

        A change in `identity` counts as outside interference, so the fluctuating key count goes in `readings` instead.
        """
        if call.action == FLUSH.name:
            size = int(run_read_command(access, "DBSIZE"))
            state = ObservedState.OTHER if size else ObservedState.DESIRED
            return Observation(
                state, f"The database contains {size} keys.", identity={"keys": "all"}, readings={"keys": size}
            )
        if call.action == BACKUP.name:
            return backups.observe_backup(access, call.parameters["name"], attempt)
        prefix = call.parameters["prefix"]
        count, is_complete = key_counts.count_keys(access, prefix)
        if count:
            count_text = str(count) if is_complete else f"at least {count}"
            text = f"Found {count_text} keys with prefix “{prefix}”."
        else:
            text = f"No keys with prefix “{prefix}”."
        state = ObservedState.OTHER if count else ObservedState.DESIRED
        return Observation(state, text, identity={"prefix": prefix}, readings={"keys": count})

    @always_returns_outcome
    def apply(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        """Delete the keys and confirm that they are gone, or create a backup."""
        if call.action == BACKUP.name:
            return backups.create_backup(access, attempt, call.parameters["name"])
        if call.action == FLUSH.name:
            if backups.is_configured(access):
                backup_error = backups.check_run_backup(access, attempt)
                if backup_error:
                    return rejected_outcome(f"{backup_error} Nothing was changed.")
            return deletion.flush_database(access, attempt)
        return deletion.delete_by_prefix(access, attempt, call.parameters["prefix"])

    def verify(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Verification:
        """Verify a backup or a key deletion. A deletion passes as soon as the keys can be counted.

        `apply` rescans before it succeeds, so any keys present now are from the cache refilling.
        """
        if call.action == BACKUP.name:
            return super().verify(access, call, attempt)
        observation = self.observe(access, call, attempt)
        if observation.state is ObservedState.UNREADABLE:
            return Verification(VerificationStatus.NOT_YET, observation.summary, cause=observation.cause)
        if observation.state is ObservedState.DESIRED:
            text = observation.summary
        else:
            text = f"The keys were deleted. {observation.readings['keys']} new keys have been written since."
        return Verification(VerificationStatus.SATISFIED, text, readings=(("done", text),))

    @always_returns_check_result
    def run_check(self, access: ConnectionConfig, call: ActionCall) -> CheckResult:
        """Compare the key count with its bounds. If the scan times out, the count is only a lower bound."""
        return key_counts.check_key_count(access, call)

    def preview_data_loss(self, access: ConnectionConfig, call: ActionCall) -> DestructivePreview | None:
        """Preview a flush: the number of keys lost and the backup that could restore them."""
        if call.action != FLUSH.name:
            return None
        size = int(run_read_command(access, "DBSIZE"))
        loss_text = f"All {size} keys in the Redis database."
        safety_copy = backups.describe_safety_copy(access)
        latest_backup = backups.find_latest(access) if backups.is_configured(access) else None
        if latest_backup is None:
            return DestructivePreview(loss_text, safety_copy)
        return DestructivePreview(
            loss_text, safety_copy, lost_from=latest_backup.created_at, lost_until=datetime.now(UTC)
        )

    def list_lasting_effects(self, call: ActionCall) -> Sequence[str]:
        """List the caveats of deleting keys."""
        if call.action == BACKUP.name:
            return ()
        return (
            "Undoing the rollback does not restore deleted keys.",
            "Browser, CDN and in-process caches are not cleared.",
        )
