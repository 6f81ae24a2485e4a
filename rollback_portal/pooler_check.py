"""Detects whether a database URL points at a connection pooler instead of Postgres itself.

The portal relies on session state: timeouts, the row-level security tenant and LISTEN. A pooler in transaction mode
would leak that state to other clients.
"""

from __future__ import annotations

from contextlib import closing
from typing import Any

import psycopg
from django.db import connections

SESSION_INFO_SQL = "SELECT pg_backend_pid(), current_setting('statement_timeout'), current_setting('lock_timeout')"
DIRECT_URL_ADVICE = (
    "Give the direct address of the server, without the pooler: the portal keeps a pool of its own. Neon, Supabase, "
    "DigitalOcean and RDS show both; a pooler's often has “pooler” or “proxy” in its name, or port 6432 or 6543."
)


def detect_pooler(alias: str = "default") -> str:
    """Return why this database URL is unusable, or an empty string if it is usable or unreachable."""
    expects_timeouts = "statement_timeout" in str(connections[alias].get_connection_params())
    try:
        with (
            closing(open_raw_connection(alias)) as first_connection,
            closing(open_raw_connection(alias)) as second_connection,
        ):
            return diagnose_sessions(
                _get_session_info(first_connection),
                _get_session_info(second_connection),
                _get_session_info(first_connection),
                expects_timeouts=expects_timeouts,
            )
    except psycopg.OperationalError as error:
        if "startup parameter" in str(error):
            return f"A pooler answers there, which refuses the time limits that the portal needs. {DIRECT_URL_ADVICE}"
        return ""


def diagnose_sessions(
    first_session: Any, second_session: Any, first_session_again: Any, *, expects_timeouts: bool
) -> str:
    """Diagnose pooling from the session info of two open connections, the first queried twice. Pure."""
    if first_session[0] == second_session[0] or first_session[0] != first_session_again[0]:
        return f"A pooler answers there, which gives one connection to several users by turns. {DIRECT_URL_ADVICE}"
    if expects_timeouts and "0" in first_session[1:]:
        return f"Something in between drops the time limits that the portal asks for (`options`). {DIRECT_URL_ADVICE}"
    return ""


def open_raw_connection(alias: str) -> psycopg.Connection[Any]:
    """Open an autocommit connection that Django does not manage."""
    options = connections[alias].get_connection_params()
    connect_options = {name: value for name, value in options.items() if name not in ("context", "cursor_factory")}
    return psycopg.connect(**connect_options, autocommit=True)


def _get_session_info(pg_connection: psycopg.Connection[Any]) -> Any:
    return pg_connection.execute(SESSION_INFO_SQL).fetchone()
