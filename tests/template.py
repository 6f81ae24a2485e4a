"""A migrated template database, reused until a migration changes. Each test process makes a quick copy.

`python -m tests.template` creates it on the server in DATABASE_URL, as bin/test does for its cached clusters.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any

import django
from django.conf import settings
from django.db import connections

from apps.portal.database.functions import create_functions, list_missing_functions
from tests.database_cleanup import drop_database

TEMPLATE_DATABASE, STAGING_DATABASE = "test_portal_template", "test_portal_draft"
ADVISORY_LOCK_ID = 7_316  # held while the template is created


def ensure_template() -> None:
    """Create the template unless it exists. It is renamed into place when complete, so it is never partial."""
    connection: Any = connections["default"]  # the Postgres backend, which has a pool
    with connection._nodb_cursor() as cursor:
        cursor.execute("SELECT pg_advisory_lock(%s)", [ADVISORY_LOCK_ID])
        cursor.execute("SELECT 1 FROM pg_database WHERE datname = %s", [TEMPLATE_DATABASE])
        if cursor.fetchone():
            return
        db_settings = connection.settings_dict
        original_name, original_test_name = db_settings["NAME"], db_settings["TEST"]["NAME"]
        db_settings["TEST"]["NAME"] = STAGING_DATABASE
        try:
            connection.creation.create_test_db(verbosity=0, autoclobber=True, serialize=False)
            _configure_for_tests(connection)
        finally:
            disconnect(connection)
            _switch_database(connection, original_name)
            db_settings["TEST"]["NAME"] = original_test_name
        cursor.execute(f"ALTER DATABASE {STAGING_DATABASE} RENAME TO {TEMPLATE_DATABASE}")


def _configure_for_tests(connection: Any) -> None:
    """Allow test cleanup, and enforce row-level security as in a real installation.

    Tests that commit are cleaned up with TRUNCATE, which the audit log otherwise forbids. Tests run as the table owner,
    to whom row-level security applies only if forced.
    """
    with connection.cursor() as cursor:
        cursor.execute("ALTER TABLE timeline_event DISABLE TRIGGER event_is_never_truncated")
        cursor.execute("SELECT tablename::text FROM pg_policies WHERE schemaname = 'public'")
        for (table,) in cursor.fetchall():
            cursor.execute(f'ALTER TABLE "{table}" FORCE ROW LEVEL SECURITY')


def get_clone_name() -> str:
    """Return the name of this test process's own database."""
    return f"test_portal_{os.environ.get('PYTEST_XDIST_WORKER', 'alone')}"


def clone(name: str) -> None:
    """Create the database `name` from the template and point all connections at it.

    The template outlives changes to the expressions behind the database functions, so the copy gets the current ones.
    """
    ensure_template()
    connection: Any = connections["default"]
    with connection._nodb_cursor() as cursor:
        drop_database(cursor.connection, name)
        cursor.execute(f"CREATE DATABASE {name} TEMPLATE {TEMPLATE_DATABASE}")
    _switch_all_connections(name)
    create_functions("default", list_missing_functions("default"))


@contextmanager
def private_clone() -> Iterator[str]:
    """Point all connections at a new copy of the template, for a test that changes the schema. Yields its name."""
    original_name = connections["default"].settings_dict["NAME"]
    name = f"{original_name}_private"
    clone(name)
    try:
        yield name
    finally:
        _switch_all_connections(original_name)


def _switch_all_connections(name: str) -> None:
    for db_connection in connections.all():
        disconnect(db_connection)
        _switch_database(db_connection, name)


def _switch_database(connection: Any, name: str) -> None:
    settings.DATABASES[connection.alias]["NAME"] = connection.settings_dict["NAME"] = name


def disconnect(connection: Any) -> None:
    """Close a connection and its pool. Open connections prevent cloning and delay process exit."""
    connection.close()
    with suppress(AttributeError):
        connection.close_pool()


if __name__ == "__main__":
    django.setup()
    ensure_template()
