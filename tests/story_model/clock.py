"""One virtual clock for Python and Postgres, which the speed of the machine does not affect.

The time is a Postgres sequence of microseconds. Each reading increments it, so timestamps keep their order.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime

import psycopg
import time_machine
from django.db import connection

from tests import template
from tests.release_model.clock import INSTALL_SQL

START = datetime(2035, 3, 6, 11, tzinfo=UTC)
REPLACE_FUNCTION_SQL = """
CREATE OR REPLACE FUNCTION test_clock.{}() RETURNS timestamptz LANGUAGE plpgsql {} AS
$$ BEGIN RETURN timestamptz 'epoch' + nextval('test_clock.microseconds') * interval '1 microsecond'; END $$
"""
VOLATILITY_BY_FUNCTION = {"now": "STABLE", "statement_timestamp": "STABLE", "clock_timestamp": "VOLATILE"}


class Clock:
    """Also stands in for the `time` module. It has its own connection, because Django's may be in use or aborted."""

    def __init__(self, database: psycopg.Connection) -> None:
        self.database = database

    def time_ns(self) -> int:
        return self.database.execute("SELECT nextval('test_clock.microseconds')").fetchone()[0] * 1000

    def time(self) -> float:
        return self.time_ns() / 1e9

    monotonic = perf_counter = time

    def sleep(self, seconds: float) -> None:
        self.set_time(self.time() + seconds)

    def set_time(self, timestamp: float) -> None:
        self.database.execute("SELECT setval('test_clock.microseconds', %s)", [round(timestamp * 1e6)])

    @contextmanager
    def patch_python(self) -> Iterator[None]:
        with time_machine.travel(START, tick=False) as traveller:
            traveller.time_ns = self.time_ns
            yield


@contextmanager
def install_clock() -> Iterator[Clock]:
    """Switch to an empty database whose time functions read the clock."""
    with template.private_clone():
        with connection.cursor() as cursor:
            cursor.execute(INSTALL_SQL)
            cursor.execute("CREATE UNLOGGED SEQUENCE test_clock.microseconds")
            for name, volatility in VOLATILITY_BY_FUNCTION.items():
                cursor.execute(REPLACE_FUNCTION_SQL.format(name, volatility))
        template.disconnect(connection)  # the search path applies to new sessions
        with psycopg.connect(**connection.get_connection_params(), autocommit=True) as database:
            yield Clock(database)
