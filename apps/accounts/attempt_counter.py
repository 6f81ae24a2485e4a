"""Counts tries in Postgres, in the table of the cache, each with one statement: none is lost when many come at once.

Django's cache reads a number and writes it back, and what others counted in between is forgotten.
"""

from __future__ import annotations

from datetime import timedelta

from django.conf import settings
from django.db import connection
from django.utils import timezone

TABLE = settings.CACHES["default"]["LOCATION"]
COUNT = f"""
INSERT INTO {TABLE} AS kept (cache_key, value, expires) VALUES (%(key)s, '1', %(ends)s)
ON CONFLICT (cache_key) DO UPDATE SET expires = EXCLUDED.expires,
    value = CASE WHEN kept.expires <= %(now)s THEN '1' ELSE (kept.value::bigint + 1)::text END
RETURNING value::bigint
"""  # nosec B608 # only the name of a table of ours is put in
COUNTED = f"SELECT value::bigint FROM {TABLE} WHERE cache_key = %s AND expires > %s"  # nosec B608 # as above, a table of ours


def count(key: str, window: timedelta) -> int:
    """Count one try; return how many there were without a pause as long as `window`."""
    now = timezone.now()
    with connection.cursor() as cursor:
        cursor.execute(COUNT, {"key": _name(key), "now": now, "ends": now + window})
        return int(cursor.fetchone()[0])


def counted(key: str) -> int:
    """Return how many tries there were, without counting one."""
    with connection.cursor() as cursor:
        cursor.execute(COUNTED, [_name(key), timezone.now()])
        found = cursor.fetchone()
    return int(found[0]) if found else 0


def is_first(key: str, window: timedelta) -> bool:
    """Say whether nobody has tried this within the window, and count it then. One of many workers is the first."""
    return not counted(key) and count(key, window) == 1


def _name(key: str) -> str:
    return f"tries:{key}"[:255]
