"""Atomic attempt counters, stored in the Postgres cache table with a single upsert each.

Django's cache increments by reading and writing back, which loses concurrent updates.
"""

from __future__ import annotations

from datetime import timedelta

from django.conf import settings
from django.db import connection
from django.utils import timezone

CACHE_TABLE = settings.CACHES["default"]["LOCATION"]
INCREMENT_SQL = f"""
INSERT INTO {CACHE_TABLE} AS kept (cache_key, value, expires) VALUES (%(key)s, '1', %(ends)s)
ON CONFLICT (cache_key) DO UPDATE SET expires = EXCLUDED.expires,
    value = CASE WHEN kept.expires <= %(now)s THEN '1' ELSE (kept.value::bigint + 1)::text END
RETURNING value::bigint
"""  # noqa: S608 # only our own table name is interpolated
GET_COUNT_SQL = f"SELECT value::bigint FROM {CACHE_TABLE} WHERE cache_key = %s AND expires > %s"  # noqa: S608 # our own table name


def count_attempt(key: str, window: timedelta) -> int:
    """Count an attempt and return the total. The counter resets after `window` without attempts."""
    now = timezone.now()
    with connection.cursor() as cursor:
        cursor.execute(INCREMENT_SQL, {"key": _build_cache_key(key), "now": now, "ends": now + window})
        return int(cursor.fetchone()[0])


def get_attempt_count(key: str) -> int:
    """Return the current count without incrementing it."""
    with connection.cursor() as cursor:
        cursor.execute(GET_COUNT_SQL, [_build_cache_key(key), timezone.now()])
        row = cursor.fetchone()
    return int(row[0]) if row else 0


def claim_first_attempt(key: str, window: timedelta) -> bool:
    """Count and return True if this is the first attempt within `window`. Only one concurrent caller wins."""
    return not get_attempt_count(key) and count_attempt(key, window) == 1


def _build_cache_key(key: str) -> str:
    return f"tries:{key}"[:255]
