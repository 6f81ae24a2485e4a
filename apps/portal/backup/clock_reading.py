"""Carries the clock's state over a restore, because it describes this database server and not the backup.

A worker would otherwise take the backup's age for a forward jump, and retention would resume under a doubted clock.
"""

from __future__ import annotations

from django.db import DatabaseError, connection, transaction
from psycopg import sql

from apps.timeline.clock_state import MAX_CHECK_AGE

READ_SQL = "SELECT to_jsonb(state)::text, clock_timestamp() - checked_at FROM timeline_clockstate state"

# A running worker can check again before the backup is loaded, so a current reading is renewed. A later reading in the
# backup is kept: its clock was ahead, and the worker must bring its pending work forward.
SAVE_SQL = sql.SQL("""
    DO $$ DECLARE backup_checked_at timestamptz; BEGIN
      IF to_regclass('public.timeline_clockstate') IS NOT NULL THEN  -- a backup of 0.10.0 has no such table
        DELETE FROM public.timeline_clockstate RETURNING checked_at INTO backup_checked_at;
        INSERT INTO public.timeline_clockstate
          SELECT * FROM jsonb_populate_record(NULL::public.timeline_clockstate, {state});
        UPDATE public.timeline_clockstate
          SET checked_at = greatest(checked_at, backup_checked_at, CASE WHEN {is_current} THEN clock_timestamp() END);
      END IF;
    END $$;
""")


def build_save_sql() -> str:
    """Return the SQL that stores the present state after the backup. Without one, the backup's age counts as a stop."""
    try:
        with transaction.atomic(), connection.cursor() as cursor:
            cursor.execute(READ_SQL)
            row = cursor.fetchone()
    except DatabaseError:  # the database is new or damaged, which must not prevent a restore
        return ""
    if row is None:
        return ""
    state, age = row
    return SAVE_SQL.format(state=state, is_current=age < MAX_CHECK_AGE).as_string()
