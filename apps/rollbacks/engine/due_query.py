"""Checks many querysets for rows in one precompiled statement.

Building and compiling a queryset costs far more than running it, and on an idle portal nearly every poll is empty.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import date
from functools import cached_property

from django.core.exceptions import ImproperlyConfigured
from django.db import connection

from apps.core.periodic_tasks import DueCondition


class DueQuery:
    """One `SELECT` with a column for each group of conditions. It is compiled on first use."""

    def __init__(self, condition_groups: Sequence[Sequence[DueCondition]]) -> None:
        self.condition_groups = condition_groups

    @cached_property
    def sql(self) -> str:
        """The statement. Its parameters are inlined, so that Postgres plans it only once per connection."""
        columns = [" OR ".join(map(_compile, conditions)) for conditions in self.condition_groups]
        return "SELECT " + ", ".join(columns)

    def execute(self) -> tuple[bool, ...]:
        """Return, for each group, whether any of its querysets has a row."""
        sql = self.sql
        with connection.cursor() as cursor:
            cursor.execute(sql)
            return tuple(cursor.fetchone())


def _compile(condition: DueCondition) -> str:
    """Compile the queryset that `condition` returns into an SQL EXISTS clause with its parameters inlined."""
    exists_query = condition().query.exists()
    sql, params = exists_query.get_compiler(connection=connection).as_sql()
    if any(isinstance(param, date) for param in params):  # the SQL is reused, so a fixed time would go stale
        raise ImproperlyConfigured(f"The due condition {condition!r} contains a fixed time. Use Now() instead.")
    return f"EXISTS ({connection.ops.compose_sql(sql, params)})"  # type: ignore[attr-defined]
