"""Database functions generated from ORM expressions that are slow to build and to plan.

Postgres keeps the plan of a PL/pgSQL function for the life of the connection, so a query that calls one stays small.
The expression is the only definition: `migrate` creates the function, under a name that includes a hash of its SQL.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from django.db import connection
from django.db.models import F, Field, Func, Model, Q
from django.db.models.expressions import Combinable
from django.db.models.sql.compiler import SQLCompiler
from django.utils.functional import cached_property
from psycopg.sql import quote

ExpressionBuilder = Callable[[], Combinable | Q]

NAME_PREFIX = "orm_"
MIN_INLINED_ROWS = 20  # starting a plan this many times costs about as much as planning it once
# A STABLE function reads the caller's snapshot, and with the caller's privileges, so row-level security applies.
DEFINITION_SQL = (
    "({pk_type}) RETURNS {result_type} LANGUAGE plpgsql STABLE SECURITY INVOKER "
    "SET plan_cache_mode = force_generic_plan AS {body}"
)
# The derived table keeps the aliases in `rows_sql` from shadowing those of an outer query.
SUBQUERY_SQL = "(SELECT result FROM ({rows_sql}) AS results WHERE row_id = {pk_sql})"


@dataclass(frozen=True)
class DatabaseFunction:
    """A function that takes the primary key of a row of `model`, and returns the value of `build()` for that row."""

    model: type[Model]
    output_field: Field[Any, Any]
    build: ExpressionBuilder

    def __call__(self) -> Func:
        """Return an expression that calls the function, for a query on `model`."""
        return _FunctionCall(self)

    def inline(self) -> Func:
        """Return the function's body as a subquery, for a query that may evaluate it for thousands of rows.

        Postgres then plans it with that query, but starts the plan once instead of once for each row.
        """
        return _InlinedCall(self)

    def for_rows(self, row_count: int) -> Func:
        """Return the call or the inlined body, whichever is faster for about this many rows."""
        return self.inline() if should_inline(row_count) else self()

    @cached_property
    def name(self) -> str:
        """The name in Postgres, at most 63 characters long. It changes whenever the definition does."""
        label = f"{self.model._meta.model_name}_{self.build.__name__.lstrip('_')}"
        digest = hashlib.sha256(self.definition.encode()).hexdigest()
        return f"{NAME_PREFIX}{label[:42]}_{digest[:16]}"

    @cached_property
    def definition(self) -> str:
        """The part of the CREATE FUNCTION statement that follows the name."""
        subquery_sql = SUBQUERY_SQL.format(rows_sql=self.rows_sql, pk_sql="$1")
        return DEFINITION_SQL.format(
            pk_type=self.model._meta.pk.cast_db_type(connection),
            result_type=self.output_field.cast_db_type(connection),
            body=quote(f"BEGIN RETURN {subquery_sql}; END"),
        )

    @cached_property
    def rows_sql(self) -> str:
        """A query for the `row_id` and `result` of every row, with its parameters as literals."""
        rows = self.model._base_manager.order_by().values(row_id=F("pk"), result=self.build())
        return str(connection.ops.compose_sql(*rows.query.sql_with_params()))  # type: ignore[attr-defined]


class _FunctionCall(Func):
    """Looks up the function's name only when the query is compiled, because that needs a database connection."""

    def __init__(self, database_function: DatabaseFunction) -> None:
        super().__init__(F("pk"), output_field=database_function.output_field)
        self.database_function = database_function

    def as_sql(self, compiler: SQLCompiler, connection: Any, *args: Any, **kwargs: Any) -> Any:
        return super().as_sql(compiler, connection, function=self.database_function.name)


class _InlinedCall(_FunctionCall):
    def as_sql(self, compiler: SQLCompiler, *args: Any, **kwargs: Any) -> Any:
        pk_sql, pk_params = compiler.compile(self.source_expressions[0])
        rows_sql = self.database_function.rows_sql.replace("%", "%%")  # a bare % would start a placeholder
        return SUBQUERY_SQL.format(rows_sql=rows_sql, pk_sql=pk_sql), pk_params


def should_inline(row_count: int) -> bool:
    return row_count >= MIN_INLINED_ROWS


def database_function(
    model: type[Model], output_field: Field[Any, Any]
) -> Callable[[ExpressionBuilder], DatabaseFunction]:
    """Make a builder of an expression on `model` return a call of the equivalent database function.

    The builder must return the same SQL in every process, whatever the time, the settings or the data. List its module
    in `apps/portal/database/functions.py`.
    """
    return lambda build: DatabaseFunction(model, output_field, build)
