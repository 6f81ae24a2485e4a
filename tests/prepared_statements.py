"""Lets Postgres read and plan each statement once for a process: that was most of what it did for the tests.

psycopg forgets what it has prepared at every ROLLBACK, and most tests end with one. Tests that really commit meet
psycopg as it is: the engine's pipelines rely on its forgetting.
"""

from psycopg._preparing import PrepareManager

PLANNED_ONCE = "-c plan_cache_mode=force_generic_plan"  # among a few rows, one plan is as good as another
across_rollbacks = False  # conftest.py says it for each test


def keep() -> None:
    """Have room for all statements of the product, and forget none while `across_rollbacks` holds."""
    forget = PrepareManager.clear
    PrepareManager.prepared_max = 2000
    PrepareManager.clear = lambda self: not across_rollbacks and forget(self)
