"""Detects whether a database URL points at a connection pooler instead of Postgres itself.

The portal relies on session state: timeouts, the row-level security tenant and LISTEN. A pooler in transaction mode
would leak that state to other clients.
"""

from __future__ import annotations

import re
from contextlib import closing
from typing import NamedTuple

import psycopg
from django.db import connections
from psycopg.rows import TupleRow

SESSION_INFO_SQL = "SELECT pg_backend_pid(), current_setting('statement_timeout'), current_setting('lock_timeout')"
DISABLED_TIMEOUT_RE = re.compile(r"(?:statement|lock)[_-]timeout=0")
DIRECT_URL_ADVICE = (
    "Use the server's direct connection URL: the portal has a built-in connection pool. Neon, Supabase, "
    "DigitalOcean and RDS provide both URLs. A pooled URL often contains “pooler” or “proxy”, or uses port "
    "6432 or 6543."
)


class SessionInfo(NamedTuple):
    backend_pid: int
    statement_timeout: str
    lock_timeout: str


def detect_pooler(alias: str = "default") -> str:
    """Return why this database URL is unusable, or an empty string if it is usable or unreachable."""
    expects_timeouts = not DISABLED_TIMEOUT_RE.search(connections[alias].get_connection_params()["options"])
    try:
        with (
            closing(open_raw_connection(alias)) as first_connection,
            closing(open_raw_connection(alias)) as second_connection,
        ):
            return diagnose_sessions(
                first=_get_session_info(first_connection),
                second=_get_session_info(second_connection),
                first_again=_get_session_info(first_connection),
                expects_timeouts=expects_timeouts,
            )
    except psycopg.OperationalError as error:
        if "startup parameter" in str(error):
            return (
                f"The URL points to a connection pooler that rejects the required timeout settings. {DIRECT_URL_ADVICE}"
            )
        return ""


def diagnose_sessions(
    first: SessionInfo, second: SessionInfo, first_again: SessionInfo, *, expects_timeouts: bool
) -> str:
    """Return a problem description if the sessions show signs of a pooler, otherwise an empty string.

    With direct connections, two connections have different PIDs, and one connection keeps its PID between queries.
    """
    shares_backend = first.backend_pid == second.backend_pid
    has_switched_backend = first.backend_pid != first_again.backend_pid
    if shares_backend or has_switched_backend:
        return f"The URL points to a connection pooler that shares connections between clients. {DIRECT_URL_ADVICE}"
    has_disabled_timeout = first.statement_timeout == "0" or first.lock_timeout == "0"
    if expects_timeouts and has_disabled_timeout:
        return f"A proxy is dropping the required timeout settings (`options`). {DIRECT_URL_ADVICE}"
    return ""


def open_raw_connection(alias: str) -> psycopg.Connection[TupleRow]:
    """Open an autocommit connection that Django does not manage."""
    options = connections[alias].get_connection_params()
    # Drop Django's type adapters and cursor class, to get a plain psycopg connection.
    connect_options = {name: value for name, value in options.items() if name not in ("context", "cursor_factory")}
    return psycopg.connect(**connect_options, autocommit=True)


def _get_session_info(pg_connection: psycopg.Connection[TupleRow]) -> SessionInfo:
    [row] = pg_connection.execute(SESSION_INFO_SQL).fetchall()
    return SessionInfo(*row)
