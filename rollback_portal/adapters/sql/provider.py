"""SQL adapter: runs a script in one Postgres transaction. Until scripts are enabled, it only reads the schema."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime

from rollback_portal.adapters.sql import (
    catalogue,
    client,
    preflight,
    queries,
    row_counts,
    safety_copy,
    script_run,
    scripts,
)
from rollback_portal.sdk.account_identity.account import Account
from rollback_portal.sdk.account_identity.database_url import identify_database
from rollback_portal.sdk.capabilities.catalogue import CatalogueSnapshot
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
    Risk,
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.outcomes import always_returns_observation, always_returns_outcome
from rollback_portal.sdk.shared import migration_tables

SCRIPT_PARAMETERS = (
    Parameter("script", "SQL script", help="Separate statements with “;”. The portal adds BEGIN and COMMIT."),
    Parameter(
        "expected_rows", "Expected row count", kind="number", required=False,
        help="Total rows affected by INSERT, UPDATE, DELETE and MERGE. A mismatch rolls back the script.",
    ),
    Parameter("copy", "Required safety copy", required=False, help="The name of a copy created by “copy_tables”."),
    Parameter("no_copy_reason", "Reason for no safety copy", required=False),
    Parameter(
        "statement_seconds",
        "Statement timeout (seconds)",
        kind="number",
        required=False,
        help="How long each statement may run. Defaults to 15.",
    ),
    Parameter(
        "lock_seconds",
        "Lock timeout (seconds)",
        kind="number",
        required=False,
        help="How long a statement may wait for a lock. Defaults to 3.",
    ),
)  # fmt: skip
VERIFICATION_PARAMETERS = (
    Parameter("verification_query", "Verification query", help="A read-only statement that returns a single value."),
    Parameter("expected_value", "Expected value", help="In Postgres text format, such as 3, t or v42."),
)
DATA_LOSS_MESSAGE = "Any data the script overwrites, deletes or drops. It can only be recovered from an earlier copy."
MAX_CALL_SECONDS = 3600.0
CANCELLATION_MESSAGE = "Cancelling stops the current statement within seconds and rolls back the transaction."
UNDO_MESSAGE = "Restore the rows from the safety copy (schema rollback_copy_…), or restore the database."

RUN_SCRIPT = Action(
    name="run_script",
    title="Run a SQL script",
    parameters=SCRIPT_PARAMETERS,
    risk=Risk.DESTRUCTIVE,
    idempotency_class=IdempotencyClass.UNREPEATABLE,
    undo=UNDO_MESSAGE,
    usual_seconds=3,
    timeout_seconds=60,
    settle_seconds=2,
    call_seconds=MAX_CALL_SECONDS,
    when_cancelled=CANCELLATION_MESSAGE,
    lost=DATA_LOSS_MESSAGE,
    commands=(
        CommandLine(
            "psql [{database}] --file|-f {file}",
            "Run the SQL script[ {file}]",
            unless={"file": "*dump*|*backup*|*snapshot*|*check*|*verif*|-"},
            only={"-v": "ON_ERROR_STOP=*"},
            switches="--single-transaction -1",
            ignored_options="--host -h --port -p --username -U --dbname -d -v",
            note="The requester pastes the script, which runs in one transaction.",
            instructions="",
        ),
    ),
)
RUN_VERIFIED_SCRIPT = Action(
    name="run_verified_script",
    title="Run and verify a SQL script",
    parameters=(*SCRIPT_PARAMETERS, *VERIFICATION_PARAMETERS),
    risk=Risk.DESTRUCTIVE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo=UNDO_MESSAGE,
    usual_seconds=3,
    timeout_seconds=60,
    settle_seconds=2,
    call_seconds=MAX_CALL_SECONDS,
    when_cancelled=CANCELLATION_MESSAGE,
    lost=DATA_LOSS_MESSAGE,
)
COPY_TABLES = Action(
    name="copy_tables",
    title="Create a safety copy of tables",
    parameters=(
        Parameter("tables", "Tables", kind="list", help="For example, orders or public.orders."),
        Parameter("copy", "Copy name", help="Stored in the schema rollback_copy_<name>."),
    ),
    risk=Risk.SAFE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Drop the schema rollback_copy_<name> when it is no longer needed.",
    usual_seconds=5,
    timeout_seconds=60,
    settle_seconds=2,
    call_seconds=MAX_CALL_SECONDS,
    when_cancelled=CANCELLATION_MESSAGE,
)
QUERY = Check(
    "query",
    "Run a SQL query",
    (
        Parameter("query", "Query", help="A read-only statement that returns a single value."),
        Parameter("equals", "Expected value", required=False, help="If empty, any non-NULL value passes."),
    ),
)
COUNTS = Check(
    "counts",
    "Count rows",
    (
        Parameter("tables", "Tables", kind="list", required=False, help="For example, orders or public.orders."),
        Parameter(
            "queries",
            "Named queries",
            kind="json",
            required=False,
            help="Read-only statements that each return one number: {open orders: SELECT count(*) FROM …}.",
        ),
    ),
    counts=True,
)


class Sql(Provider):
    """Adapter for one Postgres database."""

    slug = "sql"
    name = "SQL"
    runner_kind = None  # speaks the Postgres protocol
    settings = (
        Field("user", "Role", help="Use a dedicated role with minimal privileges, not a superuser."),
        Field(
            "tls", "TLS", required=False, kind="choice", choices=client.TLS_MODES, is_destination=True,
            help="verify-full (default), require (encrypted, but the server is not verified) or disable.",
        ),
        Field("ca_certificate", "CA certificate (PEM)", required=False, kind="lines", is_destination=True),
        Field(
            "history_host", "Time Travel host (Neon)", required=False, placeholder="br-….neon.tech",
            help="The host from “neon connection-string BRANCH@TIME”. Used to compare with earlier row counts.",
            is_destination=True,
        ),
    )  # fmt: skip
    credentials = (
        Field(
            "password",
            "Password",
            source="Create a database role for the portal. Do not use a superuser or your application's role.",
            scope="Only the privileges that your scripts need. Row counts need SELECT; reading the schema, none.",
        ),
    )
    actions = (RUN_SCRIPT, RUN_VERIFIED_SCRIPT, COPY_TABLES)
    checks = (QUERY, COUNTS, *migration_tables.MIGRATION_CHECKS)
    roles = ("database", "data")
    address_schemes = client.SCHEMES
    address_example = "postgresql://db.example.com:5432/portal"
    support = "https://www.postgresql.org/support/"

    def accounts(self, access: ConnectionConfig) -> tuple[Account, ...]:
        """Identify the database, regardless of which role connects."""
        account = identify_database(access.base_url, user=access.settings.get("user", ""))
        return (account,) if account else ()

    def validate_action(self, call: ActionCall) -> Sequence[str]:
        """Return validation errors, including disabled SQL and statements that cannot run in a transaction."""
        if errors := super().validate_action(call):
            return errors
        if not client.is_enabled():
            return (client.DISABLED_MESSAGE,)
        params = call.parameters
        if call.action == COPY_TABLES.name:
            errors = [safety_copy.validate_name(params["copy"]), *safety_copy.validate_tables(params["tables"])]
            return [text for text in errors if text]
        errors = [*scripts.validate_script(params["script"]), *_validate_safeguards(call)]
        if call.action == RUN_VERIFIED_SCRIPT.name:
            query_error = scripts.validate_read_query(params["verification_query"])
            if query_error:
                return [*errors, query_error]
        return errors

    def list_queries(self, call: ActionCall) -> Sequence[str]:
        """Return the call's read queries: a script's verification query, or a check's queries."""
        params = call.parameters
        named_queries = params.get("queries") or {}
        count_queries = named_queries.values() if isinstance(named_queries, dict) else ()
        candidates = (params.get("verification_query"), params.get("query"), *count_queries)
        return [str(query) for query in candidates if query]

    def validate_check(self, call: ActionCall) -> Sequence[str]:
        """Return validation errors for a check: it needs a single read-only query, or something to count."""
        if errors := super().validate_check(call):
            return errors
        if call.action == COUNTS.name:
            return row_counts.validate_parameters(call.parameters)
        if call.action != QUERY.name:
            return ()
        error = scripts.validate_read_query(call.parameters["query"])
        return [error] if error else []

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        """Connect and check the privileges that scripts and copies need. Read-only."""
        return preflight.run_checks(access)

    @always_returns_observation
    def observe(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None = None) -> Observation:
        """Run the verification query, or look for the copy. A script without a query is unobservable."""
        if call.action == RUN_SCRIPT.name:
            text = "This script has no verification query, so its effect cannot be observed. Check the database."
            return Observation(ObservedState.UNREADABLE, text)
        observer = queries.observe_copy if call.action == COPY_TABLES.name else queries.observe_script
        return observer(access, call, attempt)

    @always_returns_outcome
    def apply(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        """Run the transaction. Any failure rolls all of it back."""
        handler = script_run.copy_tables if call.action == COPY_TABLES.name else script_run.run_script
        return handler(access, call, attempt)

    def verify(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Verification:
        """Verify by observing the database. RUN_SCRIPT has no verification query, so its COMMIT counts as success."""
        if call.action != RUN_SCRIPT.name:
            return super().verify(access, call, attempt)
        text = "The transaction was committed. Use a check step to verify the result."
        return Verification(VerificationStatus.SATISFIED, text, (("done", text),))

    @always_returns_check_result
    def run_check(self, access: ConnectionConfig, call: ActionCall) -> CheckResult:
        """Run the query, count rows or read the migration tables, in a read-only transaction."""
        if call.action == COUNTS.name:
            return row_counts.count_rows(access, call)
        if call.action == QUERY.name:
            return queries.check_query(access, call)
        return queries.check_migration(access, call)

    def read_catalogue(self, access: ConnectionConfig) -> CatalogueSnapshot:
        """Read the database's structure, even while SQL scripts are disabled. Raises ProviderError."""
        return catalogue.read_catalogue(access)

    def counted_at(self, access: ConnectionConfig, call: ActionCall, as_of: datetime) -> CheckResult | None:
        """Count rows at `as_of` using Neon's history. Return None if the connection has no history host."""
        historical_access = client.get_historical_config(access, as_of)
        return self.run_check(historical_access, call) if historical_access else None

    def call_seconds(self, access: ConnectionConfig, call: ActionCall) -> float:
        """Return the time limit in seconds: the action's maximum, or for a script the sum of its timeouts if lower."""
        max_seconds = super().call_seconds(access, call)
        if call.action == COPY_TABLES.name:
            return max_seconds
        return min(script_run.get_max_seconds(call), max_seconds)

    def preview_data_loss(self, access: ConnectionConfig, call: ActionCall) -> DestructivePreview | None:
        """Preview a script: its statement counts and the safety copy taken before it."""
        return None if call.action == COPY_TABLES.name else queries.build_preview(access, call)

    def list_lasting_effects(self, call: ActionCall) -> Sequence[str]:
        """Describe the lasting effects of the call."""
        if call.action == COPY_TABLES.name:
            return ("The copy remains in the database until its schema is dropped.",)
        return ("The portal does not undo changes made by the script.",)


def _validate_safeguards(call: ActionCall) -> list[str]:
    """Return validation errors for a script's safety copy and timeout parameters."""
    params = call.parameters
    has_copy = bool(params.get("copy"))
    has_reason = bool(params.get("no_copy_reason"))
    errors = []
    if has_copy == has_reason:  # both or neither
        errors.append("Specify either a safety copy (“copy”) or a reason for not having one (“no_copy_reason”).")
    elif has_copy:
        name_error = safety_copy.validate_name(params["copy"])
        if name_error:
            errors.append(name_error)
    for name in ("statement_seconds", "lock_seconds"):
        if params.get(name) is not None and not 0 < params[name] <= MAX_CALL_SECONDS:
            errors.append(f"“{name}” must be greater than 0 and at most {MAX_CALL_SECONDS:g}.")
    return errors
