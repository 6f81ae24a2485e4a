"""Keeps prepared statements for the life of a test process; parsing and planning was most of Postgres's work.

psycopg discards its prepared statements on every ROLLBACK, which ends most tests. Tests that commit use unmodified
psycopg, because the engine's pipelines rely on that behaviour.
"""

from psycopg._preparing import PrepareManager

GENERIC_PLAN_OPTION = "-c plan_cache_mode=force_generic_plan"  # with few rows, any plan will do
keep_across_rollbacks = False  # set per test in conftest.py


def patch_psycopg() -> None:
    """Make room for all of the product's statements, and retain them while `keep_across_rollbacks` is set."""
    original_clear = PrepareManager.clear
    PrepareManager.prepared_max = 2000
    PrepareManager.clear = lambda self: not keep_across_rollbacks and original_clear(self)
