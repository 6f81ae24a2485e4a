"""A query expression whose SQL is built once per process, for subqueries that take the ORM milliseconds to build."""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from typing import Any

from django.db.models import F, Field, Func, Model, Q
from django.db.models.expressions import Combinable
from django.db.models.sql.compiler import SQLCompiler

ExpressionBuilder = Callable[[], Combinable | Q]


class Precompiled(Func):
    """The value of `build()` for the current row of a query on `model`.

    Only the SQL is cached: Postgres evaluates it in every query, under row-level security. `build` must therefore be a
    module-level function that always returns the same expression, whatever the time, the viewer or the data.
    """

    def __init__(self, model: type[Model], build: ExpressionBuilder, output_field: Field[Any, Any]) -> None:
        super().__init__(F("pk"), output_field=output_field)
        self.model = model
        self.build = build

    def as_sql(
        self, compiler: SQLCompiler, connection: object, *args: object, **kwargs: object
    ) -> tuple[str, tuple[Any, ...]]:
        """Return a subquery that selects the current row's result from the cached SQL, which covers all rows.

        The cached SQL is wrapped in a derived table, so that its aliases cannot shadow those of the outer query.
        """
        rows_sql, rows_params = _compile(self.model, self.build)
        pk_sql, pk_params = compiler.compile(self.source_expressions[0])
        sql = f"(SELECT result FROM ({rows_sql}) AS precompiled WHERE row_id = {pk_sql})"  # nosec B608 # compiled SQL
        return sql, (*rows_params, *pk_params)


@cache
def _compile(model: type[Model], build: ExpressionBuilder) -> tuple[str, tuple[object, ...]]:
    return model._base_manager.order_by().values(row_id=F("pk"), result=build()).query.sql_with_params()
