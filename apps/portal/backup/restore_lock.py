"""The advisory lock that `restore` holds. It outlives the schema, so any process can tell that a restore is running."""

from __future__ import annotations

import logging
from collections.abc import Iterator
from contextlib import closing, contextmanager

from django.core.management.base import CommandError
from django.db import DatabaseError, InterfaceError, connection
from psycopg.errors import LockNotAvailable

from apps.core.database_errors import log_database_error
from apps.portal.database.pooler_check import open_raw_connection

logger = logging.getLogger(__name__)


@contextmanager
def hold_restore_lock() -> Iterator[None]:
    """Hold the lock on a dedicated connection. Raises CommandError if another restore holds it."""
    with closing(open_raw_connection("default")) as lock_connection:
        try:
            # Wait up to lock_timeout instead of only trying, because `is_restore_running` takes the lock briefly.
            lock_connection.execute("SELECT pg_advisory_lock(hashtext('restore'))")
        except LockNotAvailable:
            raise CommandError("Another restore is running. Nothing was changed.") from None
        yield


def is_restore_running() -> bool:
    """Return True if a restore holds the lock, or False if none does or Postgres cannot be queried."""
    try:
        with connection.cursor() as cursor:
            cursor.execute("SELECT NOT pg_try_advisory_xact_lock_shared(hashtext('restore'))")
            return bool(cursor.fetchone()[0])
    except (DatabaseError, InterfaceError) as error:
        log_database_error(logger, error, "Checking for a running restore")
        return False
