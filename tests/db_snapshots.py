"""Pytest plugin behind `@shared_rows()`: common rows are built once by application code, then restored by SQL.

The shared functions that a test's setup calls form a path in a tree of snapshots, so a snapshot is only restored onto
the rows that it was built on. A second connection commits the restored rows, and they are deleted after the test.
Once anything else has queried the database, or on any other database, shared functions run normally.
"""

from __future__ import annotations

import functools
import io
import json
import pickle
import time
from collections.abc import Callable, Hashable, Iterator, Sequence
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Any, ParamSpec, TypeVar, cast

import pytest
from django.apps import apps
from django.db import connection
from django.db.models import Model

from apps.releases.tracking import host
from rollback_portal.simulators import Simulators
from tests.db_cleanup import list_tables
from tests.db_triggers import get_replica_role_connection
from tests.template import get_clone_name

P = ParamSpec("P")
T = TypeVar("T")
Rows = dict[str, list[str]]  # by quoted table name, in Postgres's text format for records


@dataclass
class Snapshot:
    """The database and the model instances after a shared function returned."""

    rows: Rows = field(default_factory=dict)
    pickled_objects: bytes = b""
    created_at: float = 0.0
    children: dict[Hashable, Snapshot] = field(default_factory=dict)


_ROOT = Snapshot()


@dataclass
class SetupState:
    """One test's position in the tree of snapshots."""

    snapshot: Snapshot = field(default_factory=lambda: _ROOT)
    instances: list[Model] = field(default_factory=list)  # everything reachable from the results so far
    patching_fixtures: set[Hashable] = field(default_factory=set)
    rows_to_delete: Rows = field(default_factory=dict)
    can_share: bool = True

    def watch_query(self, execute: Callable[..., Any], sql: Any, *args: Any) -> Any:
        """Stop sharing at the first query from outside a shared function."""
        self.can_share &= str(sql).startswith("SET CONSTRAINTS")
        return execute(sql, *args)

    def get_argument_key(self, argument: object) -> Hashable | None:
        """Return what identifies the argument across tests, or None if nothing does."""
        if isinstance(argument, Model):
            return _find(argument, self.instances)
        if isinstance(argument, Simulators):
            return argument
        try:
            return json.dumps(argument)
        except TypeError:
            return None

    def restore_or_build(self, key: Hashable, build: Callable[[], Any], max_age: float) -> Any:
        key = (key, connection.in_atomic_block, frozenset(self.patching_fixtures))
        snapshot = self.snapshot.children.get(key)
        self.can_share = False  # during nested calls, and after an exception
        if snapshot and 0 <= time.time() - snapshot.created_at <= max_age:
            result = self._restore(snapshot)
        else:
            snapshot = Snapshot(created_at=time.time())
            unrelated_rows = _subtract(read_rows(), self.snapshot.rows)
            result = build()
            all_rows = read_rows()
            assert not _subtract(unrelated_rows, all_rows), "A shared function must not change rows of other fixtures."
            snapshot.rows = _subtract(all_rows, unrelated_rows)
            snapshot.pickled_objects = _pickle_objects(result, self.instances)
            self.snapshot.children[key] = snapshot
        self.snapshot, self.can_share = snapshot, True
        return result

    def _restore(self, snapshot: Snapshot) -> Any:
        get_replica_role_connection().ensure_connection()
        _delete_rows(_subtract(self.snapshot.rows, snapshot.rows))
        insert_rows(_subtract(snapshot.rows, self.snapshot.rows))
        if connection.in_atomic_block:  # a test that commits empties all tables itself
            self.rows_to_delete = snapshot.rows
        host.clear_cache()  # keyed by connection ID, which an earlier test has used
        return _unpickle_objects(snapshot.pickled_objects, self.instances)


_setup_state: ContextVar[SetupState | None] = ContextVar("setup_state", default=None)


def shared_rows(max_age_seconds: float = 20) -> Callable[[Callable[P, T]], Callable[P, T]]:
    """Decorate a fixture, or a function that a fixture calls, whose only effect is to write rows.

    Every test gets its own copy of the rows and of the returned objects, with timestamps up to `max_age_seconds` old.
    It runs normally unless each argument is an instance from a shared function, the simulators, plain data or None.
    """

    def decorate(build: Callable[P, T]) -> Callable[P, T]:
        @functools.wraps(build)
        def wrapper(*args: P.args, **kwargs: P.kwargs) -> T:
            state, arguments = _setup_state.get(), [*args, *kwargs.values()]
            uses_test_database = connection.settings_dict["NAME"] == get_clone_name()
            # Starting a browser replaces the thread's connection, and queries on the new one are not watched.
            is_watched = state is not None and state.watch_query in connection.execute_wrappers
            if not is_watched or not state.can_share or not uses_test_database:
                return build(*args, **kwargs)
            argument_keys = tuple(state.get_argument_key(argument) for argument in arguments)
            if None in argument_keys:
                return build(*args, **kwargs)
            call = functools.partial(build, *args, **kwargs)
            return cast(T, state.restore_or_build((build, argument_keys), call, max_age_seconds))

        return wrapper

    return decorate


@pytest.hookimpl(wrapper=True)
def pytest_runtest_setup() -> Iterator[None]:
    state = SetupState()
    _setup_state.set(state)
    try:
        with connection.execute_wrapper(state.watch_query):
            return (yield)
    finally:
        state.can_share = False


@pytest.hookimpl(tryfirst=True)
def pytest_fixture_setup(fixturedef: pytest.FixtureDef[Any], request: pytest.FixtureRequest) -> None:
    """Keep separate snapshots for tests whose earlier fixtures may have changed how rows are built."""
    state = _setup_state.get()
    if state and {"settings", "monkeypatch"} & set(fixturedef.argnames):
        state.patching_fixtures.add((fixturedef.func, repr(getattr(request, "param", None))))


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown() -> Iterator[None]:
    """Delete the restored rows once the test's transaction has been rolled back."""
    try:
        return (yield)
    finally:
        if state := _setup_state.get():
            _setup_state.set(None)
            _delete_rows(state.rows_to_delete)


def read_rows() -> Rows:
    selects = (f"SELECT '{table}', {table}::text FROM {table}" for table in list_tables())
    rows: Rows = {}
    with connection.cursor() as cursor:
        cursor.execute(" UNION ALL ".join(selects))
        for table, row in cursor.fetchall():
            rows.setdefault(table, []).append(row)
    return rows


def _subtract(rows: Rows, excluded_rows: Rows) -> Rows:
    difference = {}
    for table, table_rows in rows.items():
        excluded = set(excluded_rows.get(table, ()))
        if remaining := [row for row in table_rows if row not in excluded]:
            difference[table] = remaining
    return difference


def insert_rows(rows: Rows) -> None:
    statement = "INSERT INTO {table} ({columns}) SELECT {columns} FROM unnest(%b::text[]::{table}[])"
    _execute_for_tables([statement.format(table=table, columns=_list_columns(table)) for table in rows], rows)


def _delete_rows(rows: Rows) -> None:
    statement = "DELETE FROM {table} WHERE {table}::text IN (SELECT unnest(%b::text[]))"
    _execute_for_tables([statement.format(table=table) for table in rows], rows)


def _execute_for_tables(statements: list[str], rows: Rows) -> None:
    """Run one statement per table as a single query, without triggers. Uses psycopg, because Django may be blocked."""
    if statements:
        queries = ", ".join(f"query_{number} AS ({statement})" for number, statement in enumerate(statements))
        get_replica_role_connection().connection.execute(f"WITH {queries} SELECT", list(rows.values()))


@functools.cache
def _list_columns(table: str) -> str:
    with get_replica_role_connection().cursor() as cursor:
        cursor.execute(
            "SELECT string_agg(quote_ident(attname), ', ') FROM pg_attribute"
            " WHERE attrelid = %s::regclass AND attnum > 0 AND NOT attisdropped AND attgenerated = ''",
            [table],
        )
        return str(cursor.fetchone()[0])


def _find(target: object, candidates: Sequence[object]) -> int | None:
    return next((index for index, candidate in enumerate(candidates) if candidate is target), None)


def _pickle_objects(result: Any, instances: list[Model]) -> bytes:
    """Pickle `result`, then the attributes of all `instances`, to which newly reachable ones are appended.

    Instances are stored as references, so that `person.organisation is organisation` holds across fixtures,
    and so that a change to an earlier fixture's instance is restored too.
    """

    class Pickler(pickle.Pickler):
        def persistent_id(self, value: Any) -> tuple[str, int | None] | None:
            if not isinstance(value, Model):
                return None
            if _find(value, instances) is None:
                instances.append(value)
            return value._meta.label, _find(value, instances)

    stream = io.BytesIO()
    pickler = Pickler(stream)
    pickler.dump(result)
    for instance in instances:  # grows during the loop
        pickler.dump(vars(instance))
    return stream.getvalue()


def _unpickle_objects(pickled_objects: bytes, instances: list[Model]) -> Any:
    """Return the pickled result, and update `instances` in place."""

    class Unpickler(pickle.Unpickler):
        def persistent_load(self, reference: tuple[str, int]) -> Model:
            model_label, position = reference
            if position == len(instances):
                instances.append(object.__new__(apps.get_model(model_label)))
            return instances[position]

    unpickler = Unpickler(io.BytesIO(pickled_objects))
    result = unpickler.load()
    for instance in instances:  # grows during the loop
        instance.__dict__ = unpickler.load()
    return result
