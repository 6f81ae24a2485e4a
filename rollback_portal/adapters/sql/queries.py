"""Read-only database access: observations of scripts and copies, checks and destructive previews."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager

import psycopg
from psycopg.rows import dict_row

from rollback_portal.adapters.sql import client, safety_copy, scripts
from rollback_portal.adapters.sql.called_functions import reject_volatile_functions
from rollback_portal.adapters.sql.client import Connection
from rollback_portal.adapters.sql.script_run import get_lock_key
from rollback_portal.sdk.capabilities.catalogue import DatabaseUnreachableError
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    CheckResult,
    ConnectionConfig,
    DestructivePreview,
    Observation,
    ObservedState,
    ProviderError,
)
from rollback_portal.sdk.shared import migration_tables

READ_TIMEOUT_SECONDS = 8.0


@contextmanager
def read_only_connection(
    access: ConnectionConfig, *, timeout_seconds: float = READ_TIMEOUT_SECONDS, requires_scripts: bool = True
) -> Iterator[Connection]:
    """Yield a connection in a read-only transaction. All failures are raised as ProviderError.

    With `requires_scripts`, it fails unless this installation allows user-supplied SQL.
    """
    deadline = time.monotonic() + timeout_seconds
    try:
        with client.open_connection(access, deadline, requires_scripts=requires_scripts) as (connection, _):
            # Have the server time out a second before the deadline, at which the socket is shut down.
            client.begin_read_only(connection, timeout_seconds - 1)
            yield connection
    except psycopg.Error as error:
        error_class = DatabaseUnreachableError if client.is_connection_failure(error) else ProviderError
        raise error_class(
            f"Could not query {client.describe_database(access)}: {client.format_error(access, error)}."
        ) from None


def fetch_safe_scalar(connection: Connection, query: str) -> str | None:
    """Return a query's single value. Raises ProviderError if it calls a function with side effects."""
    reject_volatile_functions(connection, query)
    return client.fetch_scalar(connection, query)


def observe_script(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    """Run the script's verification query and compare the result with the value in the plan."""
    expected = call.parameters["expected_value"]
    with read_only_connection(access) as connection:
        in_progress = attempt is not None and _has_open_transaction(connection, attempt)
        actual = fetch_safe_scalar(connection, call.parameters["verification_query"])
    text = f"The query returned “{_format_value(actual)}”; expected “{_format_value(expected)}”."
    if in_progress:
        text = f"The script is still running. {text}"
    values = {"value": actual}  # `identity` is compared to detect outside changes; `readings` is for display
    if actual == expected:
        return Observation(ObservedState.DESIRED, text, identity=values, readings=dict(values))
    return Observation(ObservedState.OTHER, text, identity=values, readings=dict(values), in_progress=in_progress)


def observe_copy(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    """Report whether this step has backed up its tables."""
    name = call.parameters["copy"]
    tables = call.parameters["tables"]
    with read_only_connection(access) as connection:
        # Check for a running backup first, so that one that commits between the two queries is not missed.
        in_progress = attempt is not None and _has_open_transaction(connection, attempt)
        copy = safety_copy.find_copy(connection, name)
    if copy and attempt and copy.marker == attempt.marker:  # tagged with this step's ID, so not left by another run
        return Observation(
            ObservedState.DESIRED, f"Copy “{name}” contains {', '.join(tables)}. {copy.created_text}.", {"missing": []}
        )
    text = f"This run has not created copy “{name}” yet." if copy else f"Copy “{name}” does not exist yet."
    return Observation(ObservedState.OTHER, text, {"missing": list(tables)}, in_progress=in_progress)


def check_query(access: ConnectionConfig, call: ActionCall) -> CheckResult:
    """Run a query and compare it with the expected value. Without one, any non-NULL value passes."""
    expected = call.parameters.get("equals")
    with read_only_connection(access) as connection:
        actual = fetch_safe_scalar(connection, call.parameters["query"])
    if expected is None:
        passed = actual is not None
        text = f"The query returned “{_format_value(actual)}”."
    else:
        passed = actual == expected
        text = f"The query returned “{_format_value(actual)}”; expected “{_format_value(expected)}”."
    mark = "done" if passed else "failed"
    return CheckResult(passed, text, readings=((mark, text),))


def check_migration(access: ConnectionConfig, call: ActionCall) -> CheckResult:
    """Check whether a migration is applied, using the tables of common migration tools. Raises ProviderError."""
    with read_only_connection(access) as connection, connection.cursor(row_factory=dict_row) as cursor:
        return migration_tables.run_migration_check(
            lambda query: cursor.execute(query.encode()).fetchall(), call.action, call.parameters
        )


def build_preview(access: ConnectionConfig, call: ActionCall) -> DestructivePreview:
    """Describe what a script can destroy and which safety copy is kept. Raises ProviderError."""
    params = call.parameters
    verb_counts = Counter(statement.verb for statement in scripts.parse_statements(params["script"]))
    statement_summary = ", ".join(f"{count} × {verb}" for verb, count in verb_counts.items())
    with read_only_connection(access) as connection:
        refusals = _list_write_blockers(connection)
        copy_text = _describe_safety_copy(connection, params.get("copy"), params.get("no_copy_reason"))

    loss_text = f"Any data the script changes or deletes in {client.describe_database(access)}: {statement_summary}."
    expected_rows = params.get("expected_rows")
    if expected_rows is not None:
        loss_text += f" The script is rolled back unless it changes exactly {expected_rows:g} rows."
    return DestructivePreview(loss_text, copy_text, refusals=refusals)


def _describe_safety_copy(connection: Connection, name: str | None, no_copy_reason: str | None) -> str:
    if not name:
        return f"None. Reason: {no_copy_reason}"
    copy = safety_copy.find_copy(connection, name)
    if copy and copy.tables and copy.is_recent:
        return f"“{name}”, containing {', '.join(copy.tables)}. {copy.created_text}."
    return f"“{name}”, which an earlier step must create. The script does not run without that copy."


def _list_write_blockers(connection: Connection) -> list[str]:
    row = connection.execute("SELECT pg_is_in_recovery(), current_setting('default_transaction_read_only')").fetchone()
    if not row:
        return []
    is_standby, read_only_setting = row
    if is_standby:
        return ["This server is a read-only standby. Connect to the primary."]
    if read_only_setting == "on":
        return ["The role is read-only (default_transaction_read_only is on)."]
    return []


def _has_open_transaction(connection: Connection, attempt: AttemptContext) -> bool:
    """Return whether an attempt of this step is still in its transaction, by testing the advisory lock it holds."""
    row = connection.execute(
        "SELECT pg_try_advisory_xact_lock_shared(hashtextextended(%s, 0))", [get_lock_key(attempt)]
    ).fetchone()
    acquired_lock = row is not None and row[0]
    return not acquired_lock


def _format_value(text: str | None) -> str:
    """Format a value for a message, truncated to 100 characters."""
    if text is None:
        return "NULL"
    return text if len(text) <= 100 else text[:99] + "…"
