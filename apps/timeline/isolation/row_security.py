"""Postgres row-level security: a request reads and writes only the rows of its organisation.

This is defence in depth behind the composite foreign keys, for queries that forget to filter by organisation. It is
active for the duration of one request by a signed-in person or API client. Workers, management commands and the hub
serve all organisations and are not restricted. Nor is the table owner (migrations, backups); `doctor` warns if the
application owns the tables.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any
from uuid import UUID

from django.db import DatabaseError, connection
from psycopg.pq import TransactionStatus

from apps.core.database_errors import log_database_error

logger = logging.getLogger(__name__)

TENANT_SETTING = "app.organisation"  # read by the policy that the `EnableRowLevelSecurity` migration operation creates


def set_tenant(organisation_id: UUID) -> None:
    """Restrict this connection to the rows of one organisation until `clear_tenant` is called."""
    _apply_setting(str(organisation_id))


def clear_tenant() -> None:
    """Lift the restriction from this connection. Runs no query if no tenant is set.

    If Postgres has dropped the connection, it is closed without raising, so the response is unaffected.
    """
    if not _get_current_tenant():
        return
    try:
        _apply_setting("")
    except DatabaseError as error:
        log_database_error(logger, error, "Resetting row-level security")
        connection.close()


@contextmanager
def unrestricted() -> Iterator[None]:
    """Suspend row-level security's tenant filter for a cross-organisation action, such as a global freeze."""
    pg_connection = connection.connection
    previous_tenant = _get_current_tenant()
    clear_tenant()
    try:
        yield
    finally:
        # The tenant is a setting of the Postgres session, so restore it only if that session is still in use.
        is_same_connection = pg_connection is connection.connection
        if previous_tenant and is_same_connection and not pg_connection.closed:
            _restore_tenant(pg_connection, previous_tenant)


def release_connection() -> None:
    """Return this thread's connection to the pool before a slow outside call. The next query takes another.

    Does nothing inside a transaction, or while a tenant is set: a new connection would lack that tenant restriction.
    """
    if not connection.in_atomic_block and not _get_current_tenant():
        connection.close()


def reset_pooled_connection(pg_connection: Any) -> None:
    """Clear the tenant of a psycopg connection that returns to the pool; its next user may be unrestricted."""
    # `tenant_id` is our own attribute on the psycopg connection. It holds the current tenant ID.
    if vars(pg_connection).get("tenant_id"):
        pg_connection.execute(f"RESET {TENANT_SETTING}")
        pg_connection.commit()
        pg_connection.tenant_id = ""


def _restore_tenant(pg_connection: Any, previous_tenant: str) -> None:
    """Restrict the connection to `previous_tenant` again."""
    if pg_connection.info.transaction_status == TransactionStatus.INERROR:
        # A failed transaction accepts no SQL, but its rollback will restore the setting. Update only our cached copy.
        pg_connection.tenant_id = previous_tenant
    else:
        _apply_setting(previous_tenant)


def _get_current_tenant() -> str:
    """Return the organisation id that the current connection is restricted to, or an empty string."""
    pg_connection = connection.connection
    return str(vars(pg_connection).get("tenant_id", "")) if pg_connection is not None else ""


def _apply_setting(tenant_id: str) -> None:
    """Set the tenant for the session, bypassing Django's cursor so that it is not counted as a page query."""
    connection.ensure_connection()
    pg_connection = connection.connection
    with connection.wrap_database_errors:
        pg_connection.execute(f"SELECT set_config('{TENANT_SETTING}', %s, false)", [tenant_id])
    pg_connection.tenant_id = tenant_id
