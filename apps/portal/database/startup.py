"""Keeps workers and management commands away from a database that has another version's schema."""

from __future__ import annotations

import logging
import sys
import time

from django.db import DatabaseError, connections

from apps.core.database_errors import log_database_error
from apps.core.schema_version import NewerDatabaseError, has_pending_migrations, require_known_migrations
from rollback_portal.distribution import format_command

logger = logging.getLogger(__name__)

POLL_SECONDS = 2.0


def wait_for_migrations() -> None:
    """Block a starting worker until `prepare` has migrated the database. Exits if the database is newer.

    If Postgres is down, the worker starts anyway, and its poller checks for a newer database later.
    """
    try:
        require_known_migrations()
        if has_pending_migrations():
            logger.warning("The database is not migrated. Waiting for `%s`.", format_command("portal prepare"))
            while has_pending_migrations():
                time.sleep(POLL_SECONDS)
    except NewerDatabaseError as error:
        sys.exit(f"{error} Nothing was started.")
    except DatabaseError as error:
        log_database_error(logger, error, "Checking the migrations at startup")
    finally:
        connections.close_all()


def exit_if_database_is_newer() -> None:
    """End a management command before it uses a database that a newer version has migrated."""
    try:
        require_known_migrations()
    except NewerDatabaseError as error:
        sys.exit(f"CommandError: {error} Nothing was changed.")  # the form that the launcher passes on
    except DatabaseError as error:  # some subcommands need no database, and the others fail by themselves
        log_database_error(logger, error, "Checking the migrations")
