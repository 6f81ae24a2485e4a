"""SQL adapter: scripts are atomic, outcomes are accurate, and nothing runs until the operator enables it."""

import os
import re
import socket
import ssl
import threading
import time
from collections.abc import Iterator
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import certifi
import psycopg
import pytest

from apps.core.exceptions import InvalidInputError
from apps.providers.connections import lifecycle, validate
from apps.providers.registry import get_provider
from apps.timeline.audit_log import SYSTEM
from rollback_portal.adapters.sql import client, preflight
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    CallProgress,
    ConnectionConfig,
    ErrorCategory,
    ObservedState,
    OutcomeKind,
    Provider,
    Risk,
    VerificationStatus,
)
from tests.accounts.factories import OrganisationFactory
from tests.adapters.conftest import CANARY
from tests.adapters.support import databases
from tests.adapters.support.databases import (
    connect_to,
    count_lost_orders,
    get_password,
    get_user,
    reset_orders,
    scratch_database,
)
from tests.adapters.support.relay import COMMIT, Relay, write_certificate

DATABASE_NAME = f"sql_scripts_{os.getpid()}"
FIX_SQL = "UPDATE orders SET state = 'open' WHERE state = 'lost'"
VERIFICATION_QUERY = {"verification_query": "SELECT count(*) FROM orders WHERE state = 'lost'", "expected_value": "0"}
NO_COPY = {"no_copy_reason": "It only reopens orders."}


def build_script_call(text: str, **overrides: Any) -> ActionCall:
    """Return a script call without a verification query."""
    guard = {} if "copy" in overrides else NO_COPY
    return ActionCall("run_script", {"script": text, **guard, **overrides})


def build_verified_script_call(text: str, **overrides: Any) -> ActionCall:
    """Return a script call with a verification query."""
    return ActionCall("run_verified_script", {"script": text, **NO_COPY, **VERIFICATION_QUERY, **overrides})


@pytest.fixture(scope="module")
def server() -> Iterator[psycopg.Connection[Any]]:
    """A scratch database on the test server, dropped at teardown."""
    with scratch_database(DATABASE_NAME) as connection:
        yield connection


@pytest.fixture
def orders_db(server: psycopg.Connection[Any]) -> psycopg.Connection[Any]:
    """Five orders, two of them lost."""
    reset_orders(server)
    return server


@pytest.fixture
def relay() -> Iterator[Relay]:
    """A TCP proxy between the adapter and the server."""
    proxy = databases.start_relay()
    yield proxy
    proxy.close()


@pytest.fixture
def access(orders_db: Any, relay: Relay, allow_loopback: None, monkeypatch: pytest.MonkeyPatch) -> ConnectionConfig:
    """Connection config for the database, with scripts enabled."""
    monkeypatch.setenv("SQL_SCRIPTS", "on")
    url = f"postgresql://127.0.0.1:{relay.port}/{DATABASE_NAME}"
    return ConnectionConfig(url, {"user": get_user(), "tls": "disable"}, {"password": get_password()})


@pytest.fixture
def sql() -> Provider:
    """The adapter."""
    return get_provider("sql")


# --- single transaction ---


def test_script_is_committed_and_reports_rows_per_statement(
    sql: Provider, access: ConnectionConfig, attempt_context: AttemptContext, orders_db: Any, log: list[str]
) -> None:
    call = build_script_call(
        f"{FIX_SQL}; -- again; and\nDELETE FROM orders WHERE note = 'n;n' AND id = 1;", expected_rows=3
    )
    outcome = sql.apply(access, call, attempt_context)
    assert outcome.kind is OutcomeKind.SUCCEEDED, outcome.message
    assert outcome.evidence == {"statements": ["1. UPDATE 2.", "2. DELETE 1."], "rows": 3}
    assert count_lost_orders(orders_db) == 0
    assert sql.verify(access, call, attempt_context).status is VerificationStatus.SATISFIED
    assert any("COMMIT" in line for line in log)
    assert get_password() not in "".join(log) + repr(outcome)


def test_unexpected_row_count_rolls_back(
    sql: Provider, access: ConnectionConfig, attempt_context: AttemptContext, orders_db: Any
) -> None:
    outcome = sql.apply(access, build_script_call(FIX_SQL, expected_rows=3), attempt_context)
    assert outcome.kind is OutcomeKind.REJECTED
    assert "affected 2 rows; expected 3" in outcome.message
    assert count_lost_orders(orders_db) == 2


def test_error_in_last_statement_rolls_back_all(
    sql: Provider, access: ConnectionConfig, attempt_context: AttemptContext, orders_db: Any
) -> None:
    outcome = sql.apply(
        access, build_script_call(f"{FIX_SQL}; INSERT INTO orders VALUES (1, 'secret-row', 'x')"), attempt_context
    )
    assert outcome.kind is OutcomeKind.REJECTED
    assert "23505" in outcome.message  # unique_violation
    assert "(id)=(1)" not in outcome.message, "error details would leak row data"
    assert count_lost_orders(orders_db) == 2


def test_failed_verification_query_rolls_back(
    sql: Provider, access: ConnectionConfig, attempt_context: AttemptContext, orders_db: Any
) -> None:
    # The script fixes only one of the two lost orders, so the verification query still counts one.
    outcome = sql.apply(
        access, build_verified_script_call("UPDATE orders SET state = 'open' WHERE id = 4"), attempt_context
    )
    assert outcome.kind is OutcomeKind.REJECTED
    assert "verification query returned “1”; expected “0”" in outcome.message
    assert count_lost_orders(orders_db) == 2


def test_script_with_query_is_observable_before_and_after(
    sql: Provider, access: ConnectionConfig, attempt_context: AttemptContext, orders_db: Any
) -> None:
    call = build_verified_script_call(FIX_SQL)
    before = sql.observe(access, call)
    assert (before.state, dict(before.identity)) == (ObservedState.OTHER, {"value": "2"})
    assert sql.apply(access, call, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert sql.observe(access, call, attempt_context).state is ObservedState.DESIRED
    assert sql.verify(access, call, attempt_context).status is VerificationStatus.SATISFIED


def test_script_without_query_is_unreadable(sql: Provider, access: ConnectionConfig) -> None:
    assert sql.observe(access, build_script_call(FIX_SQL)).state is ObservedState.UNREADABLE


@pytest.mark.parametrize("delivered", [True, False], ids=["committed", "never arrived"])
def test_lost_commit_response_is_ambiguous_until_observed(
    delivered: bool,
    sql: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    relay: Relay,
    orders_db: Any,
) -> None:
    call = build_verified_script_call(FIX_SQL)
    # The proxy drops the connection at COMMIT, after or before forwarding it.
    relay.cut_at, relay.deliver = COMMIT, delivered
    outcome = sql.apply(access, call, attempt_context)
    assert outcome.kind is OutcomeKind.AMBIGUOUS, outcome.message
    assert "Check the provider's state" in outcome.message
    # Restore the connection.
    relay.cut_at = b""
    relay.swallowing.clear()
    assert sql.observe(access, call, attempt_context).state is (
        ObservedState.DESIRED if delivered else ObservedState.OTHER
    )
    assert count_lost_orders(orders_db) == (0 if delivered else 2)


def test_disconnect_before_commit_changes_nothing(
    sql: Provider, access: ConnectionConfig, attempt_context: AttemptContext, relay: Relay, orders_db: Any
) -> None:
    # The proxy drops the connection when it sees this statement.
    relay.cut_at = b"UPDATE orders"
    outcome = sql.apply(access, build_script_call(FIX_SQL), attempt_context)
    assert outcome.kind is OutcomeKind.RETRY_LATER
    assert "Nothing was changed" in outcome.message
    assert count_lost_orders(orders_db) == 2


def test_lock_timeout_rolls_back_and_retries_later(
    sql: Provider, access: ConnectionConfig, attempt_context: AttemptContext, orders_db: Any
) -> None:
    with connect_to(DATABASE_NAME) as other_session, other_session.transaction():
        other_session.execute("UPDATE orders SET note = 'mine' WHERE id = 5")
        outcome = sql.apply(access, build_script_call(FIX_SQL, lock_seconds=0.1), attempt_context)
    # 55P03 is lock_not_available.
    assert (outcome.kind, "55P03" in outcome.message) == (OutcomeKind.RETRY_LATER, True), outcome.message
    assert count_lost_orders(orders_db) == 2


def test_statement_timeout_rolls_back_and_retries_later(
    sql: Provider, access: ConnectionConfig, attempt_context: AttemptContext, orders_db: Any
) -> None:
    outcome = sql.apply(
        access, build_script_call(f"{FIX_SQL}; SELECT pg_sleep(9)", statement_seconds=0.1), attempt_context
    )
    # 57014 is query_canceled.
    assert (outcome.kind, "57014" in outcome.message) == (OutcomeKind.RETRY_LATER, True), outcome.message
    assert count_lost_orders(orders_db) == 2


def test_unresponsive_server_is_abandoned_at_deadline(
    sql: Provider, access: ConnectionConfig, attempt_context: AttemptContext, orders_db: Any
) -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        url = f"postgresql://127.0.0.1:{listener.getsockname()[1]}/{DATABASE_NAME}"
        outcome = sql.apply(
            replace(access, base_url=url), build_script_call(FIX_SQL), replace(attempt_context, deadline_seconds=1.0)
        )
    assert outcome.kind is OutcomeKind.NOT_SENT


@pytest.mark.parametrize(
    ("stall_at", "kind"),
    [(b"UPDATE orders", OutcomeKind.RETRY_LATER), (COMMIT, OutcomeKind.AMBIGUOUS)],
    ids=["work", "commit"],
)
def test_stalled_connection_is_abandoned_at_deadline(
    stall_at: bytes,
    kind: OutcomeKind,
    sql: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    relay: Relay,
    orders_db: Any,
) -> None:
    # The proxy stops responding at this statement. A forwarded COMMIT still takes effect.
    relay.cut_at, relay.hold = stall_at, True
    outcome = sql.apply(access, build_script_call(FIX_SQL), replace(attempt_context, deadline_seconds=0.4))
    assert (outcome.kind, "timed out" in outcome.message) == (kind, True), outcome.message
    assert count_lost_orders(orders_db) == (0 if stall_at == COMMIT else 2)


def test_attempts_of_same_step_never_run_concurrently(
    sql: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    second_attempt: AttemptContext,
    orders_db: Any,
) -> None:
    call = build_verified_script_call(FIX_SQL)
    with connect_to(DATABASE_NAME) as other_session, other_session.transaction():
        # Lock a row, so that the first attempt blocks while the second one starts.
        other_session.execute("UPDATE orders SET note = 'mine' WHERE id = 5")
        blocked_thread = threading.Thread(
            target=sql.apply, args=(access, with_long_lock_timeout(call), attempt_context)
        )
        blocked_thread.start()
        wait_for_lock(orders_db)
        assert sql.observe(access, call, second_attempt).in_progress
        outcome = sql.apply(access, call, second_attempt)
        assert outcome.kind is OutcomeKind.RETRY_LATER
        assert "earlier attempt" in outcome.message
    blocked_thread.join()
    assert count_lost_orders(orders_db) == 0
    assert not sql.observe(access, call, second_attempt).in_progress


def with_long_lock_timeout(call: ActionCall) -> ActionCall:
    """Return the call with a lock timeout as long as an attempt allows."""
    return replace(call, parameters={**call.parameters, "lock_seconds": 4})


def wait_for_lock(connection: psycopg.Connection[Any]) -> None:
    """Wait until the script waits for the row."""
    for _ in range(200):
        waiting = connection.execute(
            "SELECT 1 FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND datname = %s", [DATABASE_NAME]
        )
        if waiting.fetchone():
            return
        time.sleep(0.02)
    raise AssertionError("the script never waited for the row lock")


@pytest.mark.parametrize("permits", [[False], [True, False]], ids=["before BEGIN", "before COMMIT"])
def test_revoked_permit_rolls_back(
    permits: list[bool], sql: Provider, access: ConnectionConfig, attempt_context: AttemptContext, orders_db: Any
) -> None:
    permit_results = iter(permits)
    outcome = sql.apply(
        access, build_script_call(FIX_SQL), replace(attempt_context, permit=lambda: next(permit_results))
    )
    assert outcome.kind is OutcomeKind.NOT_SENT
    assert count_lost_orders(orders_db) == 2


def test_timeouts_apply_within_script(
    sql: Provider, access: ConnectionConfig, attempt_context: AttemptContext, orders_db: Any
) -> None:
    text = "CREATE TABLE timeouts AS SELECT current_setting('statement_timeout') s, current_setting('lock_timeout') l"
    assert (
        sql.apply(access, build_script_call(text, statement_seconds=2, lock_seconds=1), attempt_context).kind
        is OutcomeKind.SUCCEEDED
    )
    assert orders_db.execute("SELECT s, l FROM timeouts").fetchone() == ("2s", "1s")


# --- safety copies and the destructive preview ---

COPY_CALL = ActionCall("copy_tables", {"tables": ["orders"], "copy": "RB-7"})


def test_table_copy_is_complete_and_idempotent(
    sql: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    second_attempt: AttemptContext,
    orders_db: Any,
) -> None:
    assert sql.action("copy_tables").risk is Risk.SAFE
    assert sql.observe(access, COPY_CALL).state is ObservedState.OTHER
    outcome = sql.apply(access, COPY_CALL, attempt_context)
    assert outcome.kind is OutcomeKind.SUCCEEDED, outcome.message
    assert "orders: 5 rows." in outcome.message
    assert sql.verify(access, COPY_CALL, attempt_context).status is VerificationStatus.SATISFIED
    orders_db.execute("DELETE FROM orders")
    assert "already exists" in sql.apply(access, COPY_CALL, second_attempt).message
    assert orders_db.execute('SELECT count(*) FROM "rollback_copy_rb-7".orders').fetchone() == (5,)


def test_new_copy_preserves_copy_from_earlier_run(
    sql: Provider, access: ConnectionConfig, attempt_context: AttemptContext, orders_db: Any
) -> None:
    assert sql.apply(access, COPY_CALL, attempt_context).kind is OutcomeKind.SUCCEEDED
    orders_db.execute("INSERT INTO orders VALUES (6, 'open', 'written since')")
    later = replace(attempt_context, idempotency_key="idem-2", marker="rp-marker-2")
    assert sql.observe(access, COPY_CALL).state is ObservedState.OTHER
    assert sql.observe(access, COPY_CALL, later).state is ObservedState.OTHER
    outcome = sql.apply(access, COPY_CALL, later)
    assert outcome.kind is OutcomeKind.SUCCEEDED, outcome.message
    assert sql.verify(access, COPY_CALL, later).status is VerificationStatus.SATISFIED
    schema_query = "SELECT nspname FROM pg_namespace WHERE nspname LIKE 'rollback_copy_rb-7%' ORDER BY 1"
    new, old = [name for (name,) in orders_db.execute(schema_query).fetchall()]
    assert f"Renamed the previous copy to {old}." in outcome.message
    assert [orders_db.execute(f'SELECT count(*) FROM "{schema}".orders').fetchone() for schema in (new, old)] == [
        (6,),
        (5,),
    ]


def test_existing_copy_of_other_tables_is_not_replaced(
    sql: Provider, access: ConnectionConfig, attempt_context: AttemptContext, orders_db: Any
) -> None:
    orders_db.execute("CREATE TABLE invoices (id int)")
    assert sql.apply(access, COPY_CALL, attempt_context).kind is OutcomeKind.SUCCEEDED
    other_call = ActionCall("copy_tables", {"tables": ["invoices"], "copy": "RB-7"})
    rejection = sql.apply(access, other_call, replace(attempt_context, marker="rp-marker-2"))
    assert rejection.kind is OutcomeKind.REJECTED
    assert "already exists and does not include invoices" in rejection.message


def test_copy_with_missing_table_creates_nothing(
    sql: Provider, access: ConnectionConfig, attempt_context: AttemptContext, orders_db: Any
) -> None:
    call = ActionCall("copy_tables", {"tables": ["orders", "nowhere"], "copy": "RB-7"})
    assert sql.apply(access, call, attempt_context).kind is OutcomeKind.REJECTED
    assert orders_db.execute("SELECT 1 FROM pg_namespace WHERE nspname = 'rollback_copy_rb-7'").fetchone() is None


def test_script_requires_its_safety_copy(
    sql: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    second_attempt: AttemptContext,
    orders_db: Any,
) -> None:
    call = build_script_call("DELETE FROM orders", copy="RB-7")
    # airlock() returns the preview that approvers see before a destructive action.
    preview = sql.preview_data_loss(access, call)
    assert preview is not None
    assert "does not run without that copy" in preview.safety_copy
    rejection = sql.apply(access, call, attempt_context)
    assert rejection.kind is OutcomeKind.REJECTED
    assert "does not exist" in rejection.message
    assert sql.apply(access, COPY_CALL, attempt_context).kind is OutcomeKind.SUCCEEDED
    updated_preview = sql.preview_data_loss(access, call)
    assert updated_preview is not None
    # The trailing "2" is the first digit of the year.
    assert updated_preview.safety_copy.startswith(
        "“RB-7”, containing orders. Safety copy by the Rollback Portal, made 2"
    )
    assert sql.apply(access, call, second_attempt).kind is OutcomeKind.SUCCEEDED
    assert orders_db.execute("SELECT count(*) FROM orders").fetchone() == (0,)


def test_script_rejects_copy_from_earlier_run(
    sql: Provider, access: ConnectionConfig, attempt_context: AttemptContext, orders_db: Any
) -> None:
    assert sql.apply(access, COPY_CALL, replace(attempt_context, run="3fa9c1d2e4b6")).kind is OutcomeKind.SUCCEEDED
    later = replace(attempt_context, run="77b0aa51c9f0", idempotency_key="idem-2", marker="rp-marker-2")
    outcome = sql.apply(access, build_script_call("DELETE FROM orders", copy="RB-7"), later)
    assert outcome.kind is OutcomeKind.REJECTED
    assert "belongs to another run" in outcome.message
    assert sql.apply(access, COPY_CALL, later).kind is OutcomeKind.SUCCEEDED
    assert sql.apply(access, build_script_call("DELETE FROM orders", copy="RB-7"), later).kind is OutcomeKind.SUCCEEDED


@pytest.mark.parametrize("schema_comment", ["Safety copy by the Rollback Portal, made 2026-03-01 03:10 UTC", ""])
def test_script_rejects_stale_copy(
    schema_comment: str,
    sql: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    second_attempt: AttemptContext,
    orders_db: Any,
) -> None:
    assert sql.apply(access, COPY_CALL, attempt_context).kind is OutcomeKind.SUCCEEDED
    # The copy's age is read from its schema comment: here an old date, or none at all.
    orders_db.execute(f"COMMENT ON SCHEMA \"rollback_copy_rb-7\" IS '{schema_comment}'")
    call = build_script_call("DELETE FROM orders", copy="RB-7")
    preview = sql.preview_data_loss(access, call)
    assert preview is not None
    assert "which an earlier step must create" in preview.safety_copy
    rejection = sql.apply(access, call, second_attempt)
    assert rejection.kind is OutcomeKind.REJECTED
    assert "“RB-7” is too old" in rejection.message
    assert orders_db.execute("SELECT count(*) FROM orders").fetchone() == (5,)


def test_preview_counts_statements_by_type(sql: Provider, access: ConnectionConfig) -> None:
    # airlock() returns the preview for approvers; it is None for a call that destroys nothing.
    preview = sql.preview_data_loss(
        access, build_script_call(f"{FIX_SQL}; {FIX_SQL}; DROP TABLE orders", expected_rows=4)
    )
    assert preview is not None
    assert "2 × UPDATE, 1 × DROP" in preview.loses
    assert "rolled back unless it changes exactly 4 rows" in preview.loses
    assert preview.safety_copy == "None. Reason: It only reopens orders."
    assert sql.preview_data_loss(access, COPY_CALL) is None


def test_read_only_role_is_reported_in_preview_and_preflight(
    sql: Provider, access: ConnectionConfig, orders_db: Any
) -> None:
    orders_db.execute(f"ALTER DATABASE {DATABASE_NAME} SET default_transaction_read_only = on")
    try:
        preview = sql.preview_data_loss(access, build_script_call(FIX_SQL))
        levels = {finding.code: finding.level for finding in sql.check_connection(access)}
    finally:
        orders_db.execute(f"ALTER DATABASE {DATABASE_NAME} RESET default_transaction_read_only")
    assert preview is not None
    assert preview.refusals
    assert levels["rights"] == "error"


# --- forbidden statements ---

FORBIDDEN_SCRIPTS = {
    "COMMIT; DELETE FROM orders": "COMMIT is not allowed",
    "/* a; /* nested */ */ begin": "BEGIN is not allowed",
    "SELECT 1; ROLLBACK TO x": "Statement 2: ROLLBACK",
    "PREPARE TRANSACTION 'x'": "PREPARE is not allowed",
    "CREATE INDEX CONCURRENTLY i ON orders (id)": "inside a transaction",
    "VACUUM": "inside a transaction",
    "DROP DATABASE app": "inside a transaction",
    "COPY orders FROM PROGRAM 'id'": "COPY is not allowed",
    "SET statement_timeout = 0": "affects the whole session",
    "SET LOCAL lock_timeout = 0": "Set timeouts in the action's parameters",
    "\\! id": "psql meta-commands",
    "SELECT 'open": "has an unclosed",
    "SELECT $a$ x": "has an unclosed",
    "SELECT 1 /* x": "comment",
    "-- nothing": "no statements",
    "DELETE FROM orders \x00 WHERE id = 1": "NUL",
}


@pytest.mark.parametrize("text", FORBIDDEN_SCRIPTS, ids=FORBIDDEN_SCRIPTS.get)
def test_script_that_escapes_transaction_is_rejected_before_connecting(
    text: str, sql: Provider, access: ConnectionConfig, attempt_context: AttemptContext, relay: Relay
) -> None:
    (problem,) = sql.validate_action(build_script_call(text))
    assert FORBIDDEN_SCRIPTS[text] in problem
    assert sql.apply(access, build_script_call(text), attempt_context).kind is OutcomeKind.REJECTED
    assert relay.connections == 0


ALLOWED_SCRIPTS = [
    "SELECT 'COMMIT; it''s'; SELECT E'\\'; COMMIT'",
    "DO $x$ BEGIN PERFORM 1; END $x$",
    'SELECT 1 AS "a;b"; SELECT $$;$$',
    "CREATE FUNCTION f() RETURNS int BEGIN ATOMIC SELECT 1; SELECT CASE WHEN true THEN 2 END; END; SELECT f()",
    "SET LOCAL search_path = public; SELECT 1",
    "SELECT 10 % 3; SELECT '%s'",
]


@pytest.mark.parametrize("text", ALLOWED_SCRIPTS, ids=range(len(ALLOWED_SCRIPTS)))
def test_statement_splitting_matches_postgres(
    text: str, sql: Provider, access: ConnectionConfig, attempt_context: AttemptContext
) -> None:
    assert sql.validate_action(build_script_call(text)) == []
    outcome = sql.apply(access, build_script_call(text), attempt_context)
    assert outcome.kind is OutcomeKind.SUCCEEDED, outcome.message


def test_procedure_that_commits_is_rejected_by_server(
    sql: Provider, access: ConnectionConfig, attempt_context: AttemptContext, orders_db: Any
) -> None:
    orders_db.execute("CREATE PROCEDURE sly() LANGUAGE plpgsql AS 'BEGIN COMMIT; END'")
    outcome = sql.apply(access, build_script_call(f"{FIX_SQL}; CALL sly()"), attempt_context)
    assert outcome.kind is OutcomeKind.REJECTED
    assert count_lost_orders(orders_db) == 2


@pytest.mark.parametrize("guards", [{}, {"copy": "a", "no_copy_reason": "b"}, {"copy": "a b"}], ids=str)
def test_script_requires_either_copy_or_reason(guards: dict[str, str], sql: Provider, access: ConnectionConfig) -> None:
    assert sql.validate_action(ActionCall("run_script", {"script": FIX_SQL, **guards}))


@pytest.mark.parametrize("table", ["a.b.c", "orders; drop", '"x"', ""])
def test_table_name_must_be_plain_identifier(table: str, sql: Provider, access: ConnectionConfig) -> None:
    assert sql.validate_action(ActionCall("copy_tables", {"tables": [table], "copy": "x"}))


@pytest.mark.parametrize("query", ["DELETE FROM orders", "SELECT 1; SELECT 2", ""])
def test_query_must_be_single_read_only_statement(query: str, sql: Provider, access: ConnectionConfig) -> None:
    # `verification_query` is the verification query; `holds` is None when a check cannot be evaluated.
    assert sql.validate_action(build_verified_script_call(FIX_SQL, verification_query=query))
    assert sql.run_check(access, ActionCall("query", {"query": query})).passed is None


# --- checks ----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("query", "equals", "holds"),
    [
        ("SELECT count(*) FROM orders", "5", True),
        ("SELECT count(*) FROM orders", "4", False),
        ("SELECT max(note) FROM orders WHERE id > 9", None, False),
        ("SELECT true", "t", True),
        ("SELECT id FROM orders", "1", None),
        ("WITH gone AS (DELETE FROM orders RETURNING 1) SELECT count(*) FROM gone", "5", None),
    ],
)
def test_query_check_compares_value_and_cannot_write(
    query: str, equals: str | None, holds: bool | None, sql: Provider, access: ConnectionConfig, orders_db: Any
) -> None:
    """`holds` is None (unknown) for a query that returns several rows or tries to write."""
    parameters = {"query": query} if equals is None else {"query": query, "equals": equals}
    assert sql.run_check(access, ActionCall("query", parameters)).passed is holds
    assert orders_db.execute("SELECT count(*) FROM orders").fetchone() == (5,)


def test_preflight_reports_user_permissions_and_tls(sql: Provider, access: ConnectionConfig, orders_db: Any) -> None:
    findings = {finding.code: finding for finding in sql.check_connection(access)}
    assert findings["sign-in"].message.startswith(f"Connected to {DATABASE_NAME} on 127.0.0.1:")
    assert findings["rights"].level == "ok"
    assert findings["tls"].level == "warning"
    assert findings["sign-in"].message.endswith(f"as {get_user()} (Postgres {get_server_version(orders_db)}).")


def get_server_version(connection: Any) -> str:
    row = connection.execute("SHOW server_version").fetchone()
    return str(row[0])


@pytest.mark.parametrize(("days", "level"), [(1, "warning"), (90, "ok")])
def test_preflight_warns_of_expiring_password(days: int, level: str) -> None:
    (finding,) = preflight.check_password_expiry(datetime.now(UTC) + timedelta(days=days))
    assert (finding.level, finding.code) == (level, "expiry")
    assert preflight.check_password_expiry(None) == []


def test_password_expiry_is_reported_in_utc() -> None:
    (finding,) = preflight.check_password_expiry(datetime.fromisoformat("2036-03-02T09:00:00+11:00"))
    assert "until 2036-03-01 22:00 UTC" in finding.message
    assert finding.expires_at == datetime(2036, 3, 1, 22, tzinfo=UTC)


def test_preflight_tells_a_refused_login_from_an_unreachable_server(sql: Provider, access: ConnectionConfig) -> None:
    (refused,) = sql.check_connection(replace(access, credentials={"password": "outdated"}))
    with socket.socket() as closed_socket:
        closed_socket.bind(("127.0.0.1", 0))
        url = f"postgresql://127.0.0.1:{closed_socket.getsockname()[1]}/{DATABASE_NAME}"
        (unreachable,) = sql.check_connection(replace(access, base_url=url))
    assert (refused.category, unreachable.category) == (ErrorCategory.REJECTED, ErrorCategory.UNREACHABLE)


# --- disabled by default; URL validation ---


@pytest.mark.parametrize("env_value", ["", "off", "0"])
def test_nothing_is_sent_while_scripts_are_disabled(
    env_value: str,
    sql: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    relay: Relay,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setenv("SQL_SCRIPTS", env_value)
    for call in (build_script_call(FIX_SQL), build_verified_script_call(FIX_SQL), COPY_CALL):
        assert "SQL scripts are disabled" in sql.validate_action(call)[0]
        assert sql.apply(access, call, attempt_context).kind is OutcomeKind.REJECTED
    assert sql.run_check(access, ActionCall("query", {"query": "SELECT 1"})).passed is None
    assert relay.connections == 0


def test_private_address_is_rejected_on_save_and_on_use(
    sql: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    relay: Relay,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.delenv("OUTBOUND_ALLOW")
    with pytest.raises(InvalidInputError, match="Address not allowed"):
        validate.clean_base_url(access.base_url, sql.address_schemes)
    outcome = sql.apply(access, build_script_call(FIX_SQL), attempt_context)
    assert outcome.kind is OutcomeKind.NOT_SENT
    assert "Address not allowed" in outcome.message
    assert "Address not allowed" in sql.check_connection(access)[0].message
    assert relay.connections == 0


@pytest.mark.parametrize(
    "url",
    ["http://db.example/app", "postgresql://u:p@db.example/app", "postgresql:///app", "postgresql://db.example:0/app"],
)
def test_malformed_database_url_is_rejected(url: str, sql: Provider) -> None:
    with pytest.raises(InvalidInputError):
        validate.clean_base_url(url, sql.address_schemes)


INTERNAL_HOSTS = [
    "127.0.0.1",
    "localhost",
    "169.254.169.254",
    "[::1]",
    "[::ffff:127.0.0.1]",
    "10.0.0.5",
    "0x7f.1",
    "2130706433",
]


@pytest.mark.parametrize("host", INTERNAL_HOSTS)
def test_internal_address_is_blocked_in_any_notation(
    host: str,
    sql: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    relay: Relay,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.delenv("OUTBOUND_ALLOW")
    url = f"postgresql://{host}:{relay.port}/{DATABASE_NAME}"
    with pytest.raises(InvalidInputError, match="Address not allowed"):
        validate.clean_base_url(url, sql.address_schemes)
    outcome = sql.apply(replace(access, base_url=url), build_script_call(FIX_SQL), attempt_context)
    assert (outcome.kind, relay.connections) == (OutcomeKind.NOT_SENT, 0)


def test_connection_uses_validated_address_despite_libpq_environment(
    sql: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    relay: Relay,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    # libpq would choose the target from these variables; the adapter passes it the validated address instead.
    for name, value in {
        "PGHOSTADDR": "10.0.0.5",
        "PGHOST": "elsewhere.example",
        "PGPORT": "1",
        "PGDATABASE": "x",
    }.items():
        monkeypatch.setenv(name, value)
    hostname_access = replace(access, base_url=f"postgresql://localhost:{relay.port}/{DATABASE_NAME}")
    outcome = sql.apply(hostname_access, build_script_call(FIX_SQL), attempt_context)
    assert (outcome.kind, relay.connections) == (OutcomeKind.SUCCEEDED, 1), outcome.message


def test_url_without_database_is_not_contacted(
    sql: Provider, access: ConnectionConfig, attempt_context: AttemptContext
) -> None:
    outcome = sql.apply(replace(access, base_url="postgresql://127.0.0.1"), build_script_call(FIX_SQL), attempt_context)
    assert outcome.kind is OutcomeKind.NOT_SENT
    assert "127.0.0.1:5432/name" in outcome.message


@pytest.mark.django_db
def test_connection_can_be_saved(access: ConnectionConfig) -> None:
    connection = lifecycle.add_connection(
        OrganisationFactory(),
        by=SYSTEM,
        name="Shop",
        provider="sql",
        base_url=access.base_url,
        settings=access.settings,
        credentials=access.credentials,
    )
    assert connection.base_url == access.base_url


def test_server_without_tls_is_rejected_when_tls_is_required(
    sql: Provider, access: ConnectionConfig, attempt_context: AttemptContext
) -> None:
    outcome = sql.apply(replace(access, settings={"user": get_user()}), build_script_call(FIX_SQL), attempt_context)
    assert outcome.kind is OutcomeKind.NOT_SENT


TLS_CASES = [
    ("verify-full", "127.0.0.1", True, OutcomeKind.SUCCEEDED),
    ("verify-full", "127.0.0.2", True, OutcomeKind.NOT_SENT),
    ("verify-full", "127.0.0.1", False, OutcomeKind.NOT_SENT),
    ("require", "127.0.0.2", False, OutcomeKind.SUCCEEDED),
]


@pytest.mark.parametrize(("mode", "certificate_host", "trusted", "kind"), TLS_CASES)
def test_certificate_is_verified_against_requested_host(
    mode: str,
    certificate_host: str,
    trusted: bool,
    kind: OutcomeKind,
    sql: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    relay: Relay,
    tmp_path: Path,
) -> None:
    file = write_certificate(tmp_path, certificate_host)
    relay.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    relay.tls.load_cert_chain(file)
    tls_settings = {"user": get_user(), "tls": mode, **({"ca_certificate": file.read_text()} if trusted else {})}
    outcome = sql.apply(replace(access, settings=tls_settings), build_script_call(FIX_SQL), attempt_context)
    assert outcome.kind is kind, outcome.message
    assert "certificate" in outcome.message or kind is OutcomeKind.SUCCEEDED


def test_ca_setting_takes_a_bundle_of_several_certificates(
    sql: Provider, access: ConnectionConfig, attempt_context: AttemptContext, relay: Relay, tmp_path: Path
) -> None:
    """A regional RDS bundle has about 4,600 characters."""
    file = write_certificate(tmp_path, "127.0.0.1")
    relay.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    relay.tls.load_cert_chain(file)
    pem_re = re.compile(r"-+BEGIN CERTIFICATE.*?END CERTIFICATE-+\n", re.DOTALL)
    bundle = ""
    for public_certificate in pem_re.findall(certifi.contents()):
        if len(bundle) < 4600:
            bundle += public_certificate
    bundle += pem_re.findall(file.read_text())[0]
    form_values = {"user": get_user(), "ca_certificate": bundle.replace("\n", "\r\n")}
    tls_settings = validate.clean_fields(sql.settings, form_values, "settings")
    outcome = sql.apply(replace(access, settings=tls_settings), build_script_call(FIX_SQL), attempt_context)
    assert outcome.kind is OutcomeKind.SUCCEEDED, outcome.message


def test_password_echoed_by_server_is_masked(
    sql: Provider, access: ConnectionConfig, attempt_context: AttemptContext, log: list[str]
) -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=echo_password, args=(listener,), daemon=True).start()
        url = f"postgresql://127.0.0.1:{listener.getsockname()[1]}/{DATABASE_NAME}"
        echo_access = replace(access, base_url=url, credentials={"password": CANARY})
        outcome = sql.apply(echo_access, build_script_call(FIX_SQL), attempt_context)
    assert outcome.kind is OutcomeKind.NOT_SENT
    assert "I got •••" in outcome.message
    assert CANARY not in repr(outcome) + "".join(log)


def echo_password(listener: socket.socket) -> None:
    """Request a cleartext password and echo it in the error response, as a misbehaving server might."""
    client, _ = listener.accept()
    client.recv(65536)
    # Postgres's AuthenticationCleartextPassword message; the reply has a five-byte header.
    client.sendall(b"R\x00\x00\x00\x08\x00\x00\x00\x03")
    received_password = client.recv(65536)[5:].rstrip(b"\x00")
    text = b"SFATAL\x00C28P01\x00MI got " + received_password + b"\x00\x00"
    client.sendall(b"E" + (len(text) + 4).to_bytes(4, "big") + text)
    client.close()


def test_cancelled_script_is_aborted_and_rolled_back(
    sql: Provider, access: ConnectionConfig, orders_db: psycopg.Connection[Any]
) -> None:
    class CancellingProgress(CallProgress):
        last_message = ""

        def report(self, line: str) -> None:
            self.last_message = line

        def get_stop_reason(self) -> str:
            return "The rollback was cancelled." if self.last_message.startswith("Statement 2 of 2") else ""

    progress = CancellingProgress()
    call = build_script_call(f"{FIX_SQL}; SELECT pg_sleep(600)", statement_seconds=60)
    outcome = sql.apply(
        access,
        call,
        AttemptContext("idem-1", "attempt-1", "marker", "reason", deadline_seconds=60.0, progress=progress),
    )
    assert outcome.kind is OutcomeKind.NOT_SENT
    assert outcome.message.startswith(
        "The script was stopped. The rollback was cancelled. The transaction was rolled back."
    )
    assert count_lost_orders(orders_db) == 2


def test_session_settings_do_not_leak_past_transaction(orders_db: psycopg.Connection[Any]) -> None:
    """Poolers reuse the connection: PgBouncer in transaction mode, and those of Supabase and Neon."""
    settings = "SELECT name, setting FROM pg_settings WHERE source = 'session' ORDER BY name"
    before = orders_db.execute(settings).fetchall()
    orders_db.execute("BEGIN")
    client.abort_on_disconnect(orders_db)
    client.set_timeouts(orders_db, statement=1, lock=1)
    assert ("client_connection_check_interval", "1000") in orders_db.execute(settings).fetchall()
    orders_db.execute("COMMIT")
    assert orders_db.execute(settings).fetchall() == before


def test_call_deadline_derives_from_script_timeouts(sql: Provider, access: ConnectionConfig) -> None:
    # 0 asks for no extra time; otherwise each statement gets its statement and lock timeouts.
    assert sql.call_seconds(access, build_script_call(FIX_SQL)) == 0
    assert sql.call_seconds(
        access, build_script_call(f"{FIX_SQL}; {FIX_SQL}", statement_seconds=600, lock_seconds=10)
    ) == 2 * (600 + 10)
