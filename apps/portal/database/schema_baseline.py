"""Builds an empty database from a dump of the migrated schema, which is much faster than replaying the migrations.

The dump records the migrations that it covers, so `migrate` applies only later ones. See CONTRIBUTING.md.
"""

from __future__ import annotations

from pathlib import Path

from django.db import connections, transaction

BASELINE_FILE = Path(__file__).with_suffix(".sql")
# The dump names the `public` schema. A role whose search path starts with another one gets the migrations instead.
IS_EMPTY_SQL = """
SELECT current_schema() = 'public'
   AND NOT EXISTS (SELECT FROM pg_class WHERE relnamespace = to_regnamespace('public'))
   AND NOT EXISTS (SELECT FROM pg_proc WHERE pronamespace = to_regnamespace('public'))
"""


def load_baseline(alias: str) -> bool:
    """Load the SQL dump of the schema in one transaction if the database is empty. Return True if it was loaded."""
    baseline_sql = BASELINE_FILE.read_text(encoding="utf-8")
    with transaction.atomic(using=alias), connections[alias].cursor() as cursor:
        cursor.execute("SET LOCAL lock_timeout = 0")  # a concurrent caller waits, then finds the database populated
        cursor.execute("SELECT pg_advisory_xact_lock(hashtext('schema_baseline'))")
        cursor.execute(IS_EMPTY_SQL)
        (is_empty,) = cursor.fetchone()
        if not is_empty:
            return False
        cursor.execute("SET LOCAL check_function_bodies = false")  # functions precede the tables that they use
        cursor.execute(baseline_sql)
    return True
