"""Querysets that are built and compiled once per process, which takes Django several times as long as running them.

Only the SQL is reused. Every call reads the database on the caller's connection, and returns new instances.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Sequence
from datetime import date, datetime
from functools import cache, wraps
from typing import Any, ParamSpec, TypeVar, get_args, get_origin
from uuid import UUID

from django.contrib.postgres.fields import ArrayField
from django.core.exceptions import ImproperlyConfigured
from django.db import DEFAULT_DB_ALIAS, connection, models
from django.db.models import Expression, QuerySet, prefetch_related_objects
from django.db.models.query import FlatValuesListIterable, ModelIterable, ValuesListIterable, get_related_populators
from django.db.transaction import TransactionManagementError

P = ParamSpec("P")
Row = TypeVar("Row")

FIELDS_BY_TYPE: dict[type, models.Field[Any, Any]] = {
    UUID: models.UUIDField(),
    datetime: models.DateTimeField(),
    int: models.BigIntegerField(),
    str: models.TextField(),
}


def compiled_query(build: Callable[P, QuerySet[Any, Row]]) -> Callable[P, list[Row]]:
    """Make a function that builds a queryset return its rows: instances, or those of `values_list()`.

    The function runs once, with an expression in place of each positional argument, so it may only pass them to the
    ORM. Annotate each with a type in FIELDS_BY_TYPE, or with a `list` of one for `EqualsAny`. None matches no row.
    Keyword-only arguments are passed as they are. Each combination keeps its own statement, so there must be few.
    The SQL must not depend on anything else, such as the time, the time zone, the settings or the data.
    """
    parameters = inspect.signature(build, eval_str=True).parameters.values()
    types = [parameter.annotation for parameter in parameters if parameter.kind is not parameter.KEYWORD_ONLY]

    @cache
    def get_statement(**options: Any) -> _Statement:
        placeholders: Any = [_Placeholder(position, annotation) for position, annotation in enumerate(types)]
        statement = _Statement(build(*placeholders, **options))
        if len({param.position for param in statement.params if isinstance(param, _Placeholder)}) < len(types):
            raise ImproperlyConfigured(f"{build.__name__} must pass each positional argument to the ORM unchanged.")
        if any(isinstance(param, date) for param in statement.params):
            raise ImproperlyConfigured(f"{build.__name__} contains a fixed time. Use an argument or Now() instead.")
        return statement

    @wraps(build)
    def fetch_rows(*args: Any, **options: Any) -> list[Row]:
        return get_statement(**options).execute(args)

    return fetch_rows


class _Placeholder(Expression):
    """Stands for an argument, in the queryset and then in the statement's parameters."""

    def __init__(self, position: int, annotation: type) -> None:
        self.position = position
        if get_origin(annotation) is list:
            super().__init__(ArrayField(FIELDS_BY_TYPE[get_args(annotation)[0]]))
        else:
            super().__init__(FIELDS_BY_TYPE[next(iter(get_args(annotation)), annotation)])  # also `UUID | None`

    def as_sql(self, compiler: Any, connection: Any) -> Any:
        return f"%s::{self.output_field.cast_db_type(connection)}", [self]


class _Statement:
    """A compiled queryset. Threads share it, so it never changes."""

    def __init__(self, queryset: Any) -> None:  # django-stubs omits the private attributes of a queryset
        if queryset._iterable_class not in (ModelIterable, ValuesListIterable, FlatValuesListIterable):
            raise ImproperlyConfigured("A compiled query must return instances, plain tuples or single values.")
        self.queryset = queryset
        self.compiler = queryset.query.get_compiler(DEFAULT_DB_ALIAS)
        self.sql, self.params = self.compiler.as_sql()
        columns = [column for column, _, _ in self.compiler.select]
        self.converters = self.compiler.get_converters(columns)
        if queryset._iterable_class is ModelIterable:
            positions = self.compiler.klass_info["select_fields"]
            self.own_columns = slice(positions[0], positions[-1] + 1)
            self.field_names = [column.target.attname for column in columns[self.own_columns]]
            self.populators = get_related_populators(
                self.compiler.klass_info, self.compiler.select, DEFAULT_DB_ALIAS, models.FETCH_ONE
            )

    def execute(self, arguments: Sequence[Any]) -> list[Any]:
        if self.queryset.query.select_for_update and connection.get_autocommit():
            raise TransactionManagementError("select_for_update cannot be used outside of a transaction.")
        params = [arguments[param.position] if isinstance(param, _Placeholder) else param for param in self.params]
        with connection.cursor() as cursor:
            cursor.execute(self.sql, params)
            rows = self.compiler.apply_converters(cursor.fetchall(), self.converters)
        if self.queryset._iterable_class is FlatValuesListIterable:
            return [row[0] for row in rows]
        if self.queryset._iterable_class is ValuesListIterable:
            return [tuple(row[: self.compiler.col_count]) for row in rows]  # DISTINCT also selects the ordering
        instances = [self._build_instance(row) for row in rows]
        prefetch_related_objects(instances, *self.queryset._prefetch_related_lookups)
        return instances

    def _build_instance(self, row: Sequence[object]) -> Any:
        instance = self.queryset.model.from_db(DEFAULT_DB_ALIAS, self.field_names, row[self.own_columns])
        for populator in self.populators:
            populator.populate(row, instance)
        for name, position in self.compiler.annotation_col_map.items():
            setattr(instance, name, row[position])
        return instance
