"""Counts the 5xx responses and failed database writes of this web process.

The counts are kept in memory, because the database may be unable to store them.
"""

from __future__ import annotations

import time

from prometheus_client import Counter, disable_created_metrics

RECENT_SECONDS = 30.0
WRITE_ERROR_REASONS = {"53100": "disk_full", "25006": "read_only", "58030": "io_error"}  # by SQLSTATE

disable_created_metrics()  # type: ignore[no-untyped-call]
SERVER_ERRORS = Counter("portal_http_server_errors", "5xx responses of this process.", registry=None)
WRITE_ERRORS = Counter(
    "portal_database_write_errors", "Requests that could not write to Postgres.", ["reason"], registry=None
)
for _reason in WRITE_ERROR_REASONS.values():
    WRITE_ERRORS.labels(_reason)  # Prometheus sees no increase in a series that starts at 1

_last_write_error = {"at": float("-inf")}


def count_write_error(error: BaseException | None) -> str:
    """Count the error if Postgres could not store a write. Return the reason, or "" for any other error."""
    driver_error = getattr(error, "__cause__", None)  # Django wraps psycopg's error
    sqlstate = getattr(driver_error, "sqlstate", "")
    reason = WRITE_ERROR_REASONS.get(sqlstate, "")
    if reason:
        WRITE_ERRORS.labels(reason).inc()
        _last_write_error["at"] = time.monotonic()
    return reason


def has_recent_write_error() -> bool:
    return time.monotonic() - _last_write_error["at"] < RECENT_SECONDS
