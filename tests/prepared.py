"""Rows that many tests begin with: the product makes them once, and Postgres puts them back in a moment.

Only for tests whose transactions commit; each finds the rows as they were made, and its own copy of the objects.
"""

from __future__ import annotations

import pickle
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, TypeVar

from tests import emptying
from tests.unguarded import without_rules

FRESH_SECONDS = 300.0  # older rows are made anew: much in the product asks how long ago something was
COLUMNS = """
    SELECT string_agg(quote_ident(column_name), ', ' ORDER BY ordinal_position)
    FROM information_schema.columns
    WHERE table_schema = 'public' AND table_name = %s AND is_generated = 'NEVER'
"""


Things = TypeVar("Things")


@dataclass(frozen=True)
class _Kept:
    made_at: float
    put_back: str
    things: bytes


_KEPT: dict[str, _Kept] = {}


def prepared(name: str, make: Callable[[], Things]) -> Things:
    """Return what `make` returns, with its rows in the database, which must be empty before."""
    kept = _KEPT.get(name)
    if kept is None or time.monotonic() - kept.made_at > FRESH_SECONDS:
        made_at, things = time.monotonic(), make()
        _KEPT[name] = _Kept(made_at, _keep(f"kept_{name}"), pickle.dumps(things))
        return things
    with without_rules() as cursor:
        cursor.execute(kept.put_back)
    return pickle.loads(kept.things)  # type: ignore[no-any-return]


def _keep(schema: str) -> str:
    """Copy every row there is into a schema of its own; returns the statements that put them back."""
    put_back = []
    with without_rules() as cursor:
        cursor.execute(f"DROP SCHEMA IF EXISTS {schema} CASCADE; CREATE SCHEMA {schema}")
        for table in emptying.filled(cursor):
            cursor.execute(COLUMNS, [table.strip('"')])
            columns: Any = cursor.fetchone()[0]
            cursor.execute(f"CREATE UNLOGGED TABLE {schema}.{table} AS SELECT {columns} FROM public.{table}")
            put_back.append(
                f"INSERT INTO public.{table} ({columns}) OVERRIDING SYSTEM VALUE SELECT {columns} FROM {schema}.{table}"
            )
    return "; ".join(put_back)
