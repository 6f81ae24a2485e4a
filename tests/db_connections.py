"""Keeps Postgres's cached plans in use from one test to the next; parsing and planning is most of its work.

Plans belong to a connection. By default the pool rotates through all of its connections, and psycopg discards a
connection's prepared statements on every ROLLBACK.
"""

from collections.abc import Sequence
from typing import Any

import psycopg
from django.conf import settings
from django.db.backends.signals import connection_created
from psycopg._pipeline_base import BasePipeline
from psycopg._preparing import PrepareManager
from psycopg.pq.abc import PGresult
from psycopg_pool import ConnectionPool

GENERIC_PLAN_OPTION = "-c plan_cache_mode=force_generic_plan"  # with few rows, any plan will do
INVALIDATING_COMMANDS = (b"DROP", b"ALTER", b"DISCARD", b"DEALLOCATE")
_get_ready_connection = ConnectionPool._get_ready_connection
_process_results = BasePipeline._process_results


class RetainingPrepareManager(PrepareManager):
    """Keeps prepared statements across rollbacks, except after a schema change or a failed pipeline."""

    prepared_max = 2000
    is_stale = False

    def validate(self, key: Any, prep: Any, name: bytes, results: Sequence[PGresult]) -> None:
        self.is_stale |= any((result.command_status or b"").startswith(INVALIDATING_COMMANDS) for result in results)
        super().validate(key, prep, name, results)

    def clear(self) -> bool:
        was_stale, self.is_stale = self.is_stale, False
        return was_stale and super().clear()


def configure() -> None:
    """Apply the optimisations to Django's connections in this process."""
    options = settings.DATABASES["default"]["OPTIONS"]
    options["options"] += f" {GENERIC_PLAN_OPTION}"
    options["prepare_threshold"] = 1
    ConnectionPool._get_ready_connection = _get_most_recent_connection
    BasePipeline._process_results = _process_pipeline_results
    connection_created.connect(_retain_prepared_statements)


def _get_most_recent_connection(pool: ConnectionPool, timeout: float | None) -> Any:
    pool._pool.rotate()  # connections are returned on the right and taken from the left
    return _get_ready_connection(pool, timeout)


def _process_pipeline_results(pipeline: BasePipeline, *args: Any) -> None:
    """After an error, the server skips the rest of a pipeline, including statements that psycopg counts as prepared."""
    try:
        _process_results(pipeline, *args)
    except psycopg.Error:
        pipeline._conn._prepared.is_stale = True
        raise


def _retain_prepared_statements(connection: Any, **kwargs: Any) -> None:
    """Django sends `connection_created` whenever it takes a connection from the pool."""
    connection.connection._prepared.__class__ = RetainingPrepareManager
