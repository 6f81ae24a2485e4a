"""Filters that compare a column with the elements of an array."""

from collections.abc import Iterable
from uuid import UUID

from django.contrib.postgres.fields import ArrayField
from django.db.models import BooleanField, Expression, Func, UUIDField, Value


class EqualsAny(Func):
    """`value = ANY(array)`, which can use an index on `value`."""

    template = "%(expressions)s)"
    arg_joiner = " = ANY("
    output_field = BooleanField()


def match_ids(field_name: str, ids: Iterable[UUID] | Expression) -> EqualsAny:
    """Like `__in`, but with one parameter, so that a query for hundreds of IDs is quick to build."""
    if isinstance(ids, Expression):  # an argument of a compiled query
        return EqualsAny(field_name, ids)
    return EqualsAny(field_name, Value(list(ids), output_field=ArrayField(UUIDField())))
