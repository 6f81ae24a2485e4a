"""Postgres advisory locks that are held until the transaction ends."""

from django.db import connection


def advisory_lock(name: str, *, shared: bool = False) -> None:
    """Wait for the lock. Shared holders do not block each other."""
    function = "pg_advisory_xact_lock_shared" if shared else "pg_advisory_xact_lock"
    with connection.cursor() as cursor:
        cursor.execute(f"SELECT {function}(hashtextextended(%s, 0))", [name])
