"""Postgres client for the SQL adapter.

The hostname is resolved once and validated, TLS verifies the certificate against the hostname, and a watchdog closes
the connection at the deadline.
"""

from __future__ import annotations

import contextlib
import os
import socket
import tempfile
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from typing import Any, NamedTuple
from urllib.parse import quote, unquote, urlsplit

import psycopg
from psycopg import pq

from rollback_portal.runner.network.local_errors import is_unroutable
from rollback_portal.sdk.api_client import require_credential
from rollback_portal.sdk.capabilities.catalogue import DatabaseUnreachableError
from rollback_portal.sdk.contract import CallProgress, ConnectionConfig, ProviderError
from rollback_portal.sdk.http_client import MisconfiguredError, NotSentError, exchange_listener
from rollback_portal.sdk.network import egress_policy
from rollback_portal.sdk.network.certificates import read_trusted_cas
from rollback_portal.sdk.outcomes import sanitise_text
from rollback_portal.sdk.redaction import extract_secrets, redact

DISPLAY_NAME = "The database"
CONNECT_TIMEOUT_SECONDS = 5
POLL_INTERVAL_SECONDS, CANCEL_TIMEOUT_SECONDS = 0.2, 3.0
IDLE_GRACE_MS = 5000
SCHEMES = ("postgresql",)
TLS_MODES = ("verify-full", "require", "disable")
DISABLED_MESSAGE = "SQL scripts are disabled on this installation. An operator can enable them with SQL_SCRIPTS=on."
AS_OF_SETTING = "as_of"  # set only by `get_historical_config`
CONNECTION_SQLSTATES = ("08", "53300", "57P0")  # prefixes: connection exception, too many connections, shutdown
Connection = psycopg.Connection[tuple[Any, ...]]


class ConnectionFailedError(NotSentError, DatabaseUnreachableError):
    """No address of the database accepted a connection."""


class LoginRejectedError(MisconfiguredError, DatabaseUnreachableError):
    """The server refused the connection after it had received the password."""


class DatabaseAddress(NamedTuple):
    """The parts of a connection URL."""

    host: str
    port: int
    database: str


def is_enabled() -> bool:
    """Return True if the operator has enabled SQL execution with SQL_SCRIPTS."""
    #: SQL_SCRIPTS [providers]: Allows SQL connections to run scripts and queries. Connection checks and schema
    #: snapshots work without it. Default: Off.
    return os.environ.get("SQL_SCRIPTS", "").strip().lower() in {"1", "true", "yes", "on"}


@dataclass
class Watchdog:
    """Background thread that shuts a connection down at `deadline` (monotonic) and sets `timed_out`.

    If `progress` requests cancellation earlier, the running statement is cancelled on every poll and the reason is
    stored in `cancel_reason`.
    """

    connection: Connection
    deadline: float
    progress: CallProgress = field(default_factory=CallProgress)
    timed_out: bool = field(default=False, init=False)
    cancel_reason: str = field(default="", init=False)

    def __post_init__(self) -> None:
        self._stop_event = threading.Event()
        threading.Thread(target=self._poll, name="database-watchdog", daemon=True).start()

    def remaining_seconds(self) -> float:
        """Return the time until the deadline, at least 0.1 seconds."""
        return max(self.deadline - time.monotonic(), 0.1)

    def stop(self) -> None:
        """Stop the watchdog and leave the connection open."""
        self._stop_event.set()

    def _poll(self) -> None:
        """Until stopped, cancel the running statement on request and shut the socket down at the deadline."""
        while True:
            seconds_left = max(self.deadline - time.monotonic(), 0)
            is_stopped = self._stop_event.wait(min(POLL_INTERVAL_SECONDS, seconds_left))
            if is_stopped:
                return
            if time.monotonic() >= self.deadline:
                self._shut_down_socket()
                return
            self.cancel_reason = self.cancel_reason or self.progress.get_stop_reason()
            if self.cancel_reason:
                with contextlib.suppress(psycopg.Error):
                    self.connection.cancel_safe(timeout=CANCEL_TIMEOUT_SECONDS)

    def _shut_down_socket(self) -> None:
        self.timed_out = True
        # shutdown() wakes a thread that is blocked on the socket; close() from another thread would not.
        with (
            contextlib.suppress(OSError, psycopg.Error),
            socket.socket(fileno=os.dup(self.connection.fileno())) as sock,
        ):
            sock.shutdown(socket.SHUT_RDWR)


@contextlib.contextmanager
def open_connection(
    access: ConnectionConfig, deadline: float, progress: CallProgress | None = None, *, requires_scripts: bool = True
) -> Iterator[tuple[Connection, Watchdog]]:
    """Yield a connection and its watchdog. On exit, any open transaction is rolled back.

    `deadline` is a time.monotonic() value; `progress` may request cancellation earlier. Raises NotSentError, and
    propagates psycopg errors from the block. With `requires_scripts`, it fails unless this installation allows
    user-supplied SQL; turn that off only for fixed, read-only queries.
    """
    if requires_scripts and not is_enabled():
        raise NotSentError(f"{DISABLED_MESSAGE} Nothing was sent.")
    connection = _connect(access, deadline)
    watchdog = Watchdog(connection, deadline, progress or CallProgress())
    try:
        yield connection, watchdog
    finally:
        watchdog.stop()
        connection.close()


def get_historical_config(access: ConnectionConfig, point_in_time: datetime) -> ConnectionConfig | None:
    """Return a config that reads a Neon database as it was at `point_in_time`, or None if `history_host` is not set."""
    host = access.settings.get("history_host", "").strip()
    if not host:
        return None
    address = _parse_url(access)
    timestamp = point_in_time.astimezone(UTC).isoformat(timespec="seconds").replace("+00:00", "Z")
    settings = {**access.settings, AS_OF_SETTING: f"neon_timestamp:{timestamp}"}
    return replace(access, base_url=f"postgresql://{host}:{address.port}/{quote(address.database)}", settings=settings)


def describe_database(access: ConnectionConfig) -> str:
    """Return the database name, host and port for display, without the user or credentials."""
    address = _parse_url(access)
    return f"{address.database} on {address.host}:{address.port}"


def format_error(access: ConnectionConfig, error: psycopg.Error) -> str:
    """Return Postgres's primary message and SQLSTATE, redacted. Details are omitted as they quote row data."""
    lines = str(error).strip().splitlines()
    message = ""
    if lines:
        message = error.diag.message_primary or lines[0]
    redacted_message = redact(message or type(error).__name__, extract_secrets(access.credentials))
    code = f" ({error.sqlstate})" if error.sqlstate else ""
    return sanitise_text(redacted_message) + code


def is_connection_failure(error: psycopg.Error) -> bool:
    """Return whether an open connection was lost, or was refused by the server behind a pooler."""
    if error.sqlstate is None:
        return isinstance(error, psycopg.OperationalError)
    return error.sqlstate.startswith(CONNECTION_SQLSTATES)


def log(access: ConnectionConfig, line: str) -> None:
    """Append a line to the step log. SQL text is never logged, because it may contain row data."""
    if listener := exchange_listener.get():
        listener(redact(line, extract_secrets(access.credentials)))


def _parse_url(access: ConnectionConfig) -> DatabaseAddress:
    """Parse the connection's URL. Raises MisconfiguredError if it is invalid."""
    try:
        host, port = egress_policy.parse_host_and_port(access.base_url, SCHEMES)
    except egress_policy.AddressNotAllowedError as error:
        raise MisconfiguredError(f"Could not connect to the database: {error} Nothing was changed.")
    database = unquote(urlsplit(access.base_url).path.strip("/"))
    if not database or "/" in database or not database.isprintable():
        raise MisconfiguredError(f"The URL must end with a database name: postgresql://{host}:{port}/name.")
    return DatabaseAddress(host, port, database)


def _connect(access: ConnectionConfig, deadline: float) -> Connection:
    """Try each IP address of the host in turn. Raises NotSentError, or its permanent subclass MisconfiguredError."""
    host, port, database = _parse_url(access)
    password = require_credential(access, "password", DISPLAY_NAME)
    log(access, f"→ connecting to {host}:{port}")
    try:
        addresses = egress_policy.resolve(host, port)
    except (egress_policy.AddressNotAllowedError, egress_policy.UnknownHostError) as resolve_error:
        raise NotSentError(f"Could not connect to the database: {resolve_error} Nothing was changed.")

    error_text = "timed out"
    error_class: type[NotSentError] = NotSentError
    for address in addresses:
        if time.monotonic() >= deadline:
            break
        seconds_available = min(CONNECT_TIMEOUT_SECONDS, deadline - time.monotonic())
        timeout = max(int(seconds_available), 1)  # whole seconds, and never 0, which would disable the timeout
        target = {"host": host, "port": port, "dbname": database, "hostaddr": str(address), "connect_timeout": timeout}
        try:
            return _connect_to_target(access, target, password)
        except psycopg.Error as error:
            error_text = format_error(access, error)
            # libpq gives no SQLSTATE here, so treat any failure after the password was sent as a rejected login.
            if error.pgconn and error.pgconn.used_password:
                error_class = LoginRejectedError
            elif error_class is NotSentError and not is_unroutable(str(address), port):  # libpq hides the errno
                error_class = ConnectionFailedError
        except (OSError, ValueError) as error:
            error_text = sanitise_text(redact(str(error), extract_secrets(access.credentials)))

    log(access, f"✕ {error_text}")
    # A point-in-time connection passes its timestamp as a startup parameter, which poolers reject.
    if access.settings.get(AS_OF_SETTING) and "startup parameter" in error_text:
        error_text += "; the history host must be a direct connection, not a connection pooler"
    raise error_class(f"Could not connect to database {describe_database(access)} ({error_text}). Nothing was changed.")


def _connect_to_target(access: ConnectionConfig, target: dict[str, Any], password: str) -> Connection:
    """Connect to one resolved IP address, ignoring this host's own client certificate and password file."""
    tls_mode = access.settings.get("tls") or "verify-full"
    if tls_mode not in TLS_MODES:
        raise MisconfiguredError(
            f"Invalid TLS mode “{sanitise_text(tls_mode)}”: expected one of {', '.join(TLS_MODES)}. Nothing was sent."
        )
    ca_pem = access.settings.get("ca_certificate", "")
    with _ca_bundle_path(ca_pem) if tls_mode == "verify-full" else contextlib.nullcontext("") as ca_path:
        return psycopg.connect(
            **target,
            user=access.settings.get("user", ""),
            password=password,
            autocommit=True,
            prepare_threshold=None,  # disables prepared statements
            application_name="rollback-portal",
            sslmode=tls_mode,
            sslrootcert=ca_path,
            gssencmode="disable",  # GSSAPI encryption would take precedence over TLS
            sslcert="",
            sslkey="",
            options=access.settings.get(AS_OF_SETTING, ""),  # set only to read a past state of a Neon database
            passfile=os.devnull,
            keepalives_idle=5,
            client_encoding="utf8",
        )


@contextlib.contextmanager
def _ca_bundle_path(pem: str) -> Iterator[str]:
    """Yield the path of the CA bundle: the connection's own, or SSL_CERT_FILE, or the public and system CAs."""
    # Unlike for HTTP, the file replaces the other CAs: operators use it to restrict which servers get the password.
    if not pem.strip() and (ca_file := os.environ.get("SSL_CERT_FILE")):
        yield ca_file
        return
    with tempfile.NamedTemporaryFile(suffix=".pem") as file:
        file.write(pem.encode() if pem.strip() else read_trusted_cas())
        file.flush()
        yield file.name


def abort_on_disconnect(connection: Connection) -> None:
    """Make the server abort a statement within a second of a client disconnect (Postgres 14 and later).

    The setting is local to the transaction, because a pooler reuses the connection afterwards.
    """
    setting_name = "client_connection_check_interval"
    # Selecting from pg_settings does nothing on older servers. Platforms without support reject the value, so a
    # savepoint keeps that error from aborting the transaction.
    with contextlib.suppress(psycopg.errors.InvalidParameterValue), connection.transaction():
        connection.execute("SELECT set_config(name, '1s', true) FROM pg_settings WHERE name = %s", [setting_name])


def begin_read_only(connection: Connection, timeout_seconds: float) -> None:
    """Begin a READ ONLY transaction with the given statement timeout."""
    connection.execute("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")
    set_timeouts(connection, statement=timeout_seconds, lock=min(timeout_seconds, 2.0))


def set_timeouts(connection: Connection, *, statement: float, lock: float) -> None:
    """Set the statement and lock timeouts, in seconds, for the current transaction only."""
    statement_ms = int(statement * 1000)
    lock_ms = int(lock * 1000)
    idle_ms = statement_ms + IDLE_GRACE_MS
    # standard_conforming_strings makes the server treat backslashes in strings as the portal's script parser does.
    connection.execute(
        "SELECT set_config('statement_timeout', %s, true), set_config('lock_timeout', %s, true),"
        " set_config('idle_in_transaction_session_timeout', %s, true),"
        " set_config('standard_conforming_strings', 'on', true)",
        [f"{max(statement_ms, 1)}ms", f"{max(lock_ms, 1)}ms", f"{idle_ms}ms"],  # 0 would disable a timeout
    )


def execute_statement(connection: Connection, statement: str) -> pq.abc.PGresult:
    """Execute a statement with the extended protocol, which rejects multiple statements. Raises psycopg.Error."""
    result = connection.pgconn.exec_params(statement.encode(), None)
    if result.status in (pq.ExecStatus.COMMAND_OK, pq.ExecStatus.TUPLES_OK, pq.ExecStatus.EMPTY_QUERY):
        return result
    is_connected = connection.pgconn.status == pq.ConnStatus.OK
    if result.status == pq.ExecStatus.FATAL_ERROR and is_connected:  # libpq's status for an ordinary SQL error
        raise psycopg.errors.error_from_result(result)
    raise psycopg.OperationalError("connection closed")


def fetch_scalar(connection: Connection, query: str) -> str | None:
    """Return a query's single value as Postgres text, or None for NULL.

    Raises ProviderError unless the result has exactly one row and one column.
    """
    result = execute_statement(connection, query)
    if result.ntuples != 1 or result.nfields != 1:
        shape = f"{result.ntuples} rows and {result.nfields} columns"
        raise ProviderError(f"The query returned {shape}; expected one row and one column.")
    value = result.get_value(0, 0)
    return None if value is None else value.decode(errors="replace")
