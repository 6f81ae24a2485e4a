"""Buffers a transaction's writes and executes them in order at its end. `pipeline` sends a batch whole."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from functools import cache
from itertools import groupby
from typing import Any, NamedTuple

from django.db import DEFAULT_DB_ALIAS, connection, connections, models, transaction

Statement = tuple[str, list[object]]


@dataclass
class Batch:
    """Buffered writes: rows, rows that must be written last, and callbacks to run after the commit."""

    rows: list[tuple[InsertTemplate | str, list[object]]] = field(default_factory=list)
    final_rows: list[tuple[InsertTemplate | str, list[object]]] = field(default_factory=list)
    on_commit: list[Callable[[], object]] = field(default_factory=list)

    def iter_statements(self) -> Iterator[Statement]:
        """Yield the SQL statements, merging consecutive inserts into the same table."""
        # Each write is an operation (an insert template, or the SQL of an update) and its values.
        for operation, writes in groupby([*self.rows, *self.final_rows], key=lambda write: write[0]):
            rows = [values for _, values in writes]
            if isinstance(operation, InsertTemplate):
                yield operation.get_sql(len(rows)), [value for row in rows for value in row]
            else:
                for values in rows:
                    yield operation, values


_current_batch: ContextVar[Batch | None] = ContextVar("current_batch", default=None)


@contextmanager
def collect() -> Iterator[Batch]:
    """Buffer the block's `insert`, `update` and `after_commit` calls in a Batch without writing anything."""
    batch = Batch()
    token = _current_batch.set(batch)
    try:
        yield batch
    finally:
        _current_batch.reset(token)


@contextmanager
def atomic_batch() -> Iterator[None]:
    """Open a transaction that defers `insert` and `update` calls until its end.

    Queries inside the block do not see the deferred rows. Nothing is written if the block raises.
    """
    # This avoids psycopg's pipeline mode, where an error leaves a connection that cannot be rolled back immediately.
    with transaction.atomic():
        with collect() as batch:
            yield
        for callback in batch.on_commit:
            transaction.on_commit(callback)
        for sql, values in batch.iter_statements():
            _execute(sql, values)


def in_transaction() -> bool:
    return connection.in_atomic_block or _current_batch.get() is not None


def after_commit(callback: Callable[[], object]) -> None:
    """Run `callback` after the transaction commits; never if it rolls back."""
    if (batch := _current_batch.get()) is None:
        transaction.on_commit(callback)
    else:
        batch.on_commit.append(callback)


def insert(row: models.Model, *, last: bool = False) -> None:
    """Insert a row now, or add it to the current batch. Rows with `last` are written after all others."""
    template = _get_insert_template(type(row))
    values = [_get_db_value(row, column, add=True) for column in template.columns]
    row._state.adding = False  # as Model.save() would do
    if (batch := _current_batch.get()) is None:
        _execute(template.get_sql(1), values)
    elif last:
        batch.final_rows.append((template, values))
    else:
        batch.rows.append((template, values))


def update(row: models.Model, field_names: tuple[str, ...]) -> None:
    """Update the given fields of an existing row now, or add the update to the current batch."""
    sql, columns = _get_update_template(type(row), field_names)
    values = [*(_get_db_value(row, column, add=False) for column in columns), row.pk]
    if (batch := _current_batch.get()) is None:
        _execute(sql, values)
    else:
        batch.rows.append((sql, values))


def _execute(sql: str, values: list[Any]) -> None:
    with connection.cursor() as cursor:
        cursor.execute(sql, values)


@dataclass(frozen=True)
class Column:
    """A column to write. `is_plain` means that psycopg accepts the attribute value without conversion."""

    name: str
    attribute: str
    field: models.Field
    is_plain: bool


PLAIN_FIELD_TYPES = (
    models.BooleanField, models.CharField, models.DateTimeField, models.FloatField, models.ForeignKey,
    models.IntegerField, models.TextField, models.UUIDField,
)  # fmt: skip


def _build_column(field: models.Field) -> Column:
    is_auto_timestamp = getattr(field, "auto_now", False) or getattr(field, "auto_now_add", False)
    is_plain = isinstance(field, PLAIN_FIELD_TYPES) and not is_auto_timestamp
    return Column(str(field.column), field.attname, field, is_plain)


def _is_filled_by_postgres(field: models.Field) -> bool:
    """Return True if a trigger sets the column. Such columns are declared nullable and not editable."""
    return not field.editable and field.null


def _get_db_value(row: models.Model, column: Column, *, add: bool) -> object:
    if column.is_plain:
        return getattr(row, column.attribute)
    return column.field.get_db_prep_save(column.field.pre_save(row, add), connections[DEFAULT_DB_ALIAS])


class InsertTemplate:
    """The INSERT statement for one model."""

    def __init__(self, model: type[models.Model]) -> None:
        self.columns = [
            _build_column(model_field)
            for model_field in model._meta.local_concrete_fields
            if not _is_filled_by_postgres(model_field)
        ]
        names = ", ".join(f'"{column.name}"' for column in self.columns)
        self._sql_prefix = f'INSERT INTO "{model._meta.db_table}" ({names}) VALUES '  # noqa: S608 # only our own identifiers
        self._placeholders = f"({', '.join('%s' for _ in self.columns)})"
        self._sql_cache: dict[int, str] = {}

    def get_sql(self, row_count: int) -> str:
        """Return the SQL for inserting `row_count` rows; the same string object on every call."""
        if row_count not in self._sql_cache:
            self._sql_cache[row_count] = self._sql_prefix + ", ".join([self._placeholders] * row_count)
        return self._sql_cache[row_count]


@cache
def _get_insert_template(model: type[models.Model]) -> InsertTemplate:
    return InsertTemplate(model)


class UpdateTemplate(NamedTuple):
    """An UPDATE statement for one row. Its parameters are the values of `columns`, then the primary key."""

    sql: str
    columns: list[Column]


@cache
def _get_update_template(model: type[models.Model], field_names: tuple[str, ...]) -> UpdateTemplate:
    # A foreign key can be named as either "step" or "step_id".
    fields_by_name = {name: field for field in model._meta.concrete_fields for name in (field.name, field.attname)}
    columns = [_build_column(fields_by_name[name]) for name in field_names]
    assignments = ", ".join(f'"{column.name}" = %s' for column in columns)
    sql = f'UPDATE "{model._meta.db_table}" SET {assignments} WHERE "{model._meta.pk.column}" = %s'  # noqa: S608 # only our own identifiers
    return UpdateTemplate(sql, columns)
