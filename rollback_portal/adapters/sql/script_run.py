"""Run a script atomically in one transaction and report reliably whether it committed."""

from __future__ import annotations

import logging
import time
from collections.abc import Callable
from dataclasses import dataclass, field

import psycopg

from rollback_portal.adapters.sql import client, safety_copy, scripts
from rollback_portal.adapters.sql.client import Connection, Watchdog
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    ErrorCategory,
    Outcome,
    OutcomeKind,
    ProviderError,
)
from rollback_portal.sdk.http_client import NotSentError
from rollback_portal.sdk.outcomes import UNKNOWN_EFFECT_MESSAGE, rejected_outcome

logger = logging.getLogger(__name__)
DEFAULT_STATEMENT_SECONDS, DEFAULT_LOCK_SECONDS = 15.0, 3.0
RETRY_AFTER_SECONDS = 5.0
ROLLED_BACK_MESSAGE = "The transaction was rolled back. Nothing was changed."
# Lock not available, deadlock, serialization failure, and statement timeout or cancellation.
TRANSIENT_SQLSTATES = frozenset({"55P03", "40P01", "40001", "57014"})
CATEGORY_BY_SQLSTATE = {
    "42501": ErrorCategory.PERMISSION,  # insufficient_privilege
    "53100": ErrorCategory.QUOTA,  # disk_full
    "53400": ErrorCategory.QUOTA,  # configuration_limit_exceeded
}


@dataclass
class TransactionState:
    """Progress of one script execution, including whether its COMMIT has been sent."""

    result_lines: list[str] = field(default_factory=list)
    rows_changed: int = 0
    commit_sent: bool = False


class TransactionAbortedError(Exception):
    """Raised to roll the transaction back. Carries the outcome of the attempt."""

    def __init__(self, outcome: Outcome) -> None:
        super().__init__()
        self.outcome = outcome


TransactionBody = Callable[[Connection, Watchdog, TransactionState], None]


def run_script(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Execute the call's statements, check the safeguards and commit."""

    def execute(connection: Connection, watchdog: Watchdog, state: TransactionState) -> None:
        if copy_name := call.parameters.get("copy"):
            _require_safety_copy(connection, copy_name, attempt.run)
        _execute_statements(connection, watchdog, state, call)

    return run_in_transaction(access, attempt, execute)


def run_in_transaction(access: ConnectionConfig, attempt: AttemptContext, body: TransactionBody) -> Outcome:
    """Run `body` in a transaction, commit, and return the outcome.

    An advisory lock ensures that only one attempt of the step has a transaction open.
    """
    state = TransactionState()
    try:
        deadline = time.monotonic() + attempt.deadline_seconds
        with client.open_connection(access, deadline, attempt.progress) as (connection, watchdog):
            try:
                _begin_with_lock(connection, attempt)
                body(connection, watchdog, state)
                _commit(access, connection, state, attempt)
            except (psycopg.Error, TransactionAbortedError) as error:
                return _build_failure_outcome(access, state, watchdog, error)
    except NotSentError as error:
        return Outcome(OutcomeKind.NOT_SENT, str(error), retryable=True)
    summary = " ".join(state.result_lines)
    client.log(access, f"← committed: {summary}")
    evidence = {"statements": state.result_lines, "rows": state.rows_changed}
    return Outcome(
        OutcomeKind.SUCCEEDED, f"Committed in {client.describe_database(access)}: {summary}", evidence=evidence
    )


def copy_tables(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Copy the call's tables, unless an earlier attempt of the step already did."""
    name = call.parameters["copy"]
    tables = call.parameters["tables"]

    def execute(connection: Connection, watchdog: Watchdog, state: TransactionState) -> None:
        existing_copy = safety_copy.find_copy(connection, name)
        if existing_copy and existing_copy.marker == attempt.marker:  # the marker identifies this step
            state.result_lines.append(f"Copy “{name}” already exists.")
        else:
            state.result_lines += safety_copy.create_copy(
                connection, name, tables, attempt, watchdog.remaining_seconds()
            )

    return run_in_transaction(access, attempt, execute)


def get_lock_key(attempt: AttemptContext) -> str:
    """Return the key of the advisory lock that an attempt holds while its transaction is open."""
    return f"rollback-portal {attempt.idempotency_key}"


def _begin_with_lock(connection: Connection, attempt: AttemptContext) -> None:
    """Check that the attempt may still proceed, then begin the transaction and take the step's advisory lock."""
    _require_permit(attempt)
    connection.execute("BEGIN")
    client.abort_on_disconnect(connection)
    client.set_timeouts(connection, statement=DEFAULT_LOCK_SECONDS, lock=DEFAULT_LOCK_SECONDS)
    row = connection.execute(
        "SELECT pg_try_advisory_xact_lock(hashtextextended(%s, 0))", [get_lock_key(attempt)]
    ).fetchone()
    acquired_lock = row is not None and row[0]
    if not acquired_lock:
        text = "An earlier attempt of this step still has an open transaction. This attempt made no changes."
        raise TransactionAbortedError(
            Outcome(OutcomeKind.RETRY_LATER, text, retry_after_seconds=RETRY_AFTER_SECONDS, retryable=True)
        )


def _execute_statements(connection: Connection, watchdog: Watchdog, state: TransactionState, call: ActionCall) -> None:
    """Execute the script's statements, record their results in `state`, then check the plan's expectations."""
    params = call.parameters
    statement_seconds = float(params.get("statement_seconds") or DEFAULT_STATEMENT_SECONDS)
    lock_seconds = float(params.get("lock_seconds") or DEFAULT_LOCK_SECONDS)
    statements = scripts.parse_statements(params["script"])
    for number, statement in enumerate(statements, 1):
        watchdog.progress.report(f"Statement {number} of {len(statements)}: {statement.verb}")
        client.set_timeouts(
            connection,
            statement=min(statement_seconds, watchdog.remaining_seconds()),
            lock=min(lock_seconds, watchdog.remaining_seconds()),
        )
        result = client.execute_statement(connection, statement.text)
        command_tag = (result.command_status or b"").decode()  # such as "DELETE 3"
        state.result_lines.append(f"{number}. {command_tag or statement.verb}.")
        command, _, _ = command_tag.partition(" ")
        if command.lower() in scripts.WRITE_COMMANDS:
            state.rows_changed += result.command_tuples or 0
    _check_expectations(connection, state, call)


def _require_safety_copy(connection: Connection, name: str, run: str) -> None:
    """Abort the transaction unless the named copy exists, is recent and was created by this run."""
    copy = safety_copy.find_copy(connection, name)
    if copy is None or not copy.tables:
        reason = "does not exist"
    elif not copy.is_recent or not copy.belongs_to_run(run):
        problem = "belongs to another run" if copy.is_recent else "is too old"
        created_text = copy.created_text or "creation time unknown"
        reason = f"{problem} ({created_text})"
    else:
        return
    text = f"The script was not run because safety copy “{name}” {reason}. Nothing was changed. Create the copy first."
    raise TransactionAbortedError(rejected_outcome(text))


def get_max_seconds(call: ActionCall) -> float:
    """Return the longest that the script may take, allowing each statement its lock timeout and statement timeout.

    Returns 0 if the step sets no statement timeout. Callers then apply their default limit.
    """
    statement_seconds = float(call.parameters.get("statement_seconds") or 0)
    lock_seconds = float(call.parameters.get("lock_seconds") or DEFAULT_LOCK_SECONDS)
    if not statement_seconds:
        return 0.0
    statements = scripts.parse_statements(call.parameters["script"])
    return (statement_seconds + lock_seconds) * len(statements)


def _check_expectations(connection: Connection, state: TransactionState, call: ActionCall) -> None:
    """Check the row count and the verification query against the plan before committing."""
    expected_rows = call.parameters.get("expected_rows")
    if expected_rows is not None and state.rows_changed != expected_rows:
        text = f"The script affected {state.rows_changed} rows; expected {expected_rows:g}. {ROLLED_BACK_MESSAGE}"
        raise TransactionAbortedError(
            Outcome(OutcomeKind.REJECTED, text, needs_operator=True, evidence={"statements": state.result_lines})
        )

    if query := call.parameters.get("verification_query"):
        try:
            value = client.fetch_scalar(connection, query)
        except ProviderError as error:
            raise TransactionAbortedError(rejected_outcome(f"{error} {ROLLED_BACK_MESSAGE}"))
        expected = call.parameters["expected_value"]
        if value != expected:
            text = f"The verification query returned “{value}”; expected “{expected}”. {ROLLED_BACK_MESSAGE}"
            raise TransactionAbortedError(rejected_outcome(text, needs_operator=True))


def _commit(access: ConnectionConfig, connection: Connection, state: TransactionState, attempt: AttemptContext) -> None:
    _require_permit(attempt)
    client.log(access, "→ COMMIT")
    state.commit_sent = True
    status = connection.execute("COMMIT").statusmessage
    if status != "COMMIT":  # Postgres answers ROLLBACK if the transaction had already failed
        text = f"The database returned {status} instead of COMMIT. {ROLLED_BACK_MESSAGE}"
        raise TransactionAbortedError(rejected_outcome(text, needs_operator=True))


def _require_permit(attempt: AttemptContext) -> None:
    """Abort the transaction if the attempt must stop, such as after a freeze, or if that cannot be determined."""
    try:
        permitted = attempt.permit()
    except Exception:
        logger.exception("Permission check failed; aborting the script.")
        permitted = False
    if not permitted:
        text = f"The script was stopped before COMMIT. {ROLLED_BACK_MESSAGE}"
        raise TransactionAbortedError(Outcome(OutcomeKind.NOT_SENT, text, retryable=True))


def _build_failure_outcome(
    access: ConnectionConfig,
    state: TransactionState,
    watchdog: Watchdog,
    error: psycopg.Error | TransactionAbortedError,
) -> Outcome:
    """Log a failed or aborted transaction and return its outcome.

    - NOT_SENT: cancelled before COMMIT, so nothing changed.
    - AMBIGUOUS: COMMIT got no response, so the changes may have been saved.
    - RETRY_LATER: a transient error or a lost connection rolled it back.
    - REJECTED: any other database error.
    """
    if isinstance(error, TransactionAbortedError):
        client.log(access, f"✕ {error.outcome.message}")
        return error.outcome
    if watchdog.cancel_reason and not state.commit_sent:
        text = f"The script was stopped. {watchdog.cancel_reason} {ROLLED_BACK_MESSAGE}"
        client.log(access, f"✕ {text}")
        return Outcome(OutcomeKind.NOT_SENT, text, retryable=True)

    error_text = "timed out" if watchdog.timed_out else client.format_error(access, error)
    sqlstate = error.sqlstate or ""
    # SQLSTATE classes 08 (connection exception) and 57P (such as a server shutdown) mean the session was lost.
    server_responded = bool(sqlstate) and not sqlstate.startswith(("08", "57P"))
    if state.commit_sent and not server_responded:
        text = (
            f"COMMIT was sent to {client.describe_database(access)}, but no response was received "
            f"({error_text}). {UNKNOWN_EFFECT_MESSAGE}"
        )
        client.log(access, f"✕ {text}")
        return Outcome(OutcomeKind.AMBIGUOUS, text, retryable=True, evidence={"statements": state.result_lines})

    failure_point = "at COMMIT" if state.commit_sent else f"after {len(state.result_lines)} statements"
    text = (
        f"The script failed in {client.describe_database(access)} {failure_point}: {error_text}. {ROLLED_BACK_MESSAGE}"
    )
    client.log(access, f"✕ {text}")
    if sqlstate in TRANSIENT_SQLSTATES or not server_responded:
        return Outcome(OutcomeKind.RETRY_LATER, text, retry_after_seconds=RETRY_AFTER_SECONDS, retryable=True)
    return rejected_outcome(text, error_text=error_text, category=CATEGORY_BY_SQLSTATE.get(sqlstate))
