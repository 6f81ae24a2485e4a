"""Runs statements that have more parameters than Postgres can bind.

The ORM uses one parameter for each item of an `__in` list, and for each value of most bulk writes. Server-side binding
allows 65,535, so psycopg quotes the values of a larger statement into its text, as it does with Django's defaults.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from django.db.backends.base.base import BaseDatabaseWrapper

MAX_BOUND_PARAMETERS = 65_535  # the protocol counts them in 16 bits


def install(connection: BaseDatabaseWrapper, **kwargs: object) -> None:
    """Receive `connection_created`, which Django also sends for each connection that it takes from the pool."""
    if _execute not in connection.execute_wrappers:
        connection.execute_wrappers.insert(0, _execute)  # an open `execute_wrapper()` block removes the last one


def _execute(execute: Callable[..., Any], sql: str, params: Any, many: bool, context: dict[str, Any]) -> Any:
    if not many and params and len(params) > MAX_BOUND_PARAMETERS:
        sql, params = context["connection"].ops.compose_sql(sql, params), None
    return execute(sql, params, many, context)
