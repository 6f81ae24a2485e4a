"""One clock for Python, Postgres and the provider simulators, which a test advances instead of sleeping."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

import time_machine
from django.db import connection

from apps.releases.tracking import host
from rollback_portal.simulators import Simulators
from tests import template

# Postgres searches pg_catalog first unless the search path names it, so this schema can shadow its time functions.
# Column defaults and functions with a search path of their own are already bound, and have to be declared again.
INSTALL_SQL = """
CREATE SCHEMA test_clock;
CREATE TABLE test_clock.skipped AS SELECT interval '0' AS duration;
DO $$
DECLARE
    search_path constant text := 'public, test_clock, pg_catalog, pg_temp';
    statement text;
BEGIN
    FOR statement IN
        SELECT format(
            'CREATE FUNCTION test_clock.%1$s() RETURNS timestamptz LANGUAGE plpgsql STABLE AS '
            '$body$ BEGIN RETURN pg_catalog.%1$s() + (SELECT duration FROM test_clock.skipped); END $body$', name)
        FROM unnest(ARRAY['now', 'statement_timestamp', 'clock_timestamp']) AS name
    LOOP EXECUTE statement; END LOOP;
    ALTER FUNCTION test_clock.clock_timestamp() VOLATILE;
    FOR statement IN
        SELECT format('ALTER TABLE %I ALTER %I SET DEFAULT test_clock.%s', table_name, column_name, column_default)
        FROM information_schema.columns
        WHERE table_schema = 'public' AND column_default IN ('now()', 'statement_timestamp()', 'clock_timestamp()')
        UNION ALL
        SELECT format('ALTER FUNCTION %s SET search_path = %s', oid::regprocedure, search_path)
        FROM pg_proc WHERE pronamespace = 'public'::regnamespace AND proconfig::text LIKE '%search_path%'
        UNION ALL
        SELECT format('ALTER DATABASE %I SET search_path = %s', current_database(), search_path)
    LOOP EXECUTE statement; END LOOP;
END $$
"""


@dataclass(frozen=True)
class Clock:
    """Runs at normal speed, ahead of the real time by everything that was skipped."""

    traveller: time_machine.Traveller
    simulators: Simulators

    def now(self) -> datetime:
        return datetime.now(UTC)

    def advance(self, duration: timedelta) -> None:
        self.traveller.shift(duration)
        self.simulators.advance(duration.total_seconds())
        with connection.cursor() as cursor:
            cursor.execute(
                "UPDATE test_clock.skipped SET duration = duration + make_interval(secs => %s)",
                [duration.total_seconds()],
            )
        host.clear_cache()  # it expires by the monotonic clock


@contextmanager
def install_clock(simulators: Simulators) -> Iterator[Clock]:
    """Switch to an empty database whose time can be advanced."""
    with template.private_clone():
        with connection.cursor() as cursor:
            cursor.execute(INSTALL_SQL)
        template.disconnect(connection)  # the search path applies to new sessions
        with time_machine.travel(datetime.now(UTC)) as traveller:
            clock = Clock(traveller, simulators)
            clock.now()  # the first reading starts the clock
            yield clock
