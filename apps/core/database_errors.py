"""Distinguishes a database outage from an error that retrying will not fix, and logs each accordingly."""

from __future__ import annotations

import logging

import psycopg
from django.db import InterfaceError, OperationalError

# SQLSTATE prefixes: connection exception; server shutdown, startup or terminated session; too many connections.
CONNECTION_SQLSTATES = ("08", "57P", "53300")
# Postgres ends a session whose transaction seems to have lasted too long, as it does after a forward clock jump.
SESSION_TIMEOUT_SQLSTATES = ("25P03", "25P04")


def is_connection_error(error: BaseException) -> bool:
    """Return True if a Django or psycopg error means that a connection was lost or could not be opened.

    OperationalError alone does not: it also covers statement timeouts, deadlocks and a full disk.
    """
    driver_error = error if isinstance(error, psycopg.Error) else error.__cause__
    sqlstate: str | None = getattr(driver_error, "sqlstate", None)
    if sqlstate in SESSION_TIMEOUT_SQLSTATES:  # psycopg raises these as InternalError
        return True
    if not isinstance(error, OperationalError | InterfaceError | psycopg.OperationalError | psycopg.InterfaceError):
        return False
    # Client-side failures (connection refused, socket closed, pool timeout) have no SQLSTATE.
    return sqlstate is None or sqlstate.startswith(CONNECTION_SQLSTATES)


def log_database_error(logger: logging.Logger, error: BaseException, operation: str) -> None:
    """Log an outage as a one-line warning, since it repeats on every retry, and anything else with its traceback."""
    if is_connection_error(error):
        first_line, _, _ = str(error).partition("\n")
        logger.warning("%s failed: no connection to Postgres (%s).", operation, first_line)
    else:
        logger.error("%s failed.", operation, exc_info=error)
