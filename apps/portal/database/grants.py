"""Privileges of the application's database role: read and write rows, but only append to the audit log."""

from __future__ import annotations

from django.conf import settings
from django.db import connections, transaction
from psycopg import sql

AUDIT_LOG_TABLE = "timeline_event"
READ_ONLY_TABLES = ("timeline_head", "django_migrations")


def grant_privileges(owner_alias: str) -> None:
    """Grant the application's role its privileges on all of the owner's tables.

    Uses one transaction, because a running application must never be able to modify the audit log, even briefly.
    """
    role = sql.Identifier(settings.DATABASES["default"]["USER"] or "portal")
    statements = [
        "GRANT USAGE ON SCHEMA public TO {role}",
        "GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO {role}",
        "GRANT USAGE, SELECT ON ALL SEQUENCES IN SCHEMA public TO {role}",
        "GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA public TO {role}",
        f"REVOKE UPDATE, DELETE, TRUNCATE ON {AUDIT_LOG_TABLE} FROM {{role}}",
    ]
    for table in READ_ONLY_TABLES:
        statements.append(f"REVOKE INSERT, UPDATE, DELETE, TRUNCATE ON {table} FROM {{role}}")

    with transaction.atomic(using=owner_alias), connections[owner_alias].cursor() as cursor:
        for statement in statements:
            query = sql.SQL(statement).format(role=role)
            cursor.execute(query.as_string(cursor.connection))
