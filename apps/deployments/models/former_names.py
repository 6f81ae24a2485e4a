"""An ORM lookup that matches the current value of a field or any value that it had before a rename."""

from __future__ import annotations

from typing import Any

from django.db.backends.base.base import BaseDatabaseWrapper
from django.db.models import Lookup
from django.db.models.sql.compiler import SQLCompiler


class OrFormer(Lookup):  # type: ignore[type-arg]
    """`filter(slug__or_former="shop")`, or `service__slug__or_former` across a relation.

    Former values are in the array column `former_<field>s` of the same row. Postgres keeps current and former values
    unique together, so at most one service, or one environment of a service, matches.
    """

    lookup_name = "or_former"

    def as_sql(self, compiler: SQLCompiler, connection: BaseDatabaseWrapper) -> tuple[str, Any]:
        """Match the column's current value or a former one: `slug = %s OR %s = ANY(former_slugs)`."""
        field = self.lhs.target
        history_column = field.model._meta.get_field(f"former_{field.name}s").get_col(self.lhs.alias)
        current, _ = self.process_lhs(compiler, connection)
        history, _ = compiler.compile(history_column)
        value, params = self.process_rhs(compiler, connection)
        return f"({current} = {value} OR {value} = ANY({history}))", (*params, *params)
