"""The database connection pool of web processes and workers."""

from collections import deque
from operator import attrgetter
from typing import Any

import psycopg
import psycopg_pool
from django.db.backends.base.base import BaseDatabaseWrapper
from django.db.backends.signals import connection_created
from django.dispatch import receiver


class OldestFirstPool(psycopg_pool.ConnectionPool[Any]):
    """Hands out the oldest free connection, because Postgres keeps plans and catalogue caches per connection.

    psycopg's pool takes turns between all connections and has no option for this, hence the private overrides.
    """

    def _get_ready_connection(self, timeout: float | None) -> Any:
        self._pool = deque(sorted(self._pool, key=attrgetter("_created_at")))  # the caller holds the pool's lock
        return super()._get_ready_connection(timeout)

    def _check_connection(self, conn: Any) -> None:
        try:
            super()._check_connection(conn)
        except psycopg.OperationalError:
            self.drain()  # after a restart of Postgres, the other dead connections would surface only under load
            raise

    def _shrink_pool(self) -> None:
        """Close as many of the newest connections as went unused for `max_idle` seconds, instead of any one."""
        for _ in range(max(1, self._nconns_min)):
            with self._lock:
                self._pool = deque(sorted(self._pool, key=attrgetter("_created_at"), reverse=True))
            super()._shrink_pool()


def install(max_prepared_statements: int) -> None:
    """Make Django, which has no setting for the class, use this pool. Call it before the first query."""

    @receiver(connection_created, weak=False)
    def set_prepared_max(connection: BaseDatabaseWrapper, **kwargs: Any) -> None:
        """With psycopg's default of 100, recurring statements evict each other and are planned again."""
        connection.connection.prepared_max = max_prepared_statements

    psycopg_pool.ConnectionPool = OldestFirstPool  # type: ignore[assignment, misc]
