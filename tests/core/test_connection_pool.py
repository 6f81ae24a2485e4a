"""The pool reuses its oldest connections, and replaces or closes the others."""

import pytest
from django.db import connection

from rollback_portal.connection_pool import OldestFirstPool
from tests import db_connections

pytestmark = pytest.mark.core


@pytest.fixture
def pool(db, monkeypatch):
    # The suite changes the order of the base class.
    monkeypatch.setattr(db_connections.ConnectionPool, "_get_ready_connection", db_connections._get_ready_connection)
    params = connection.get_connection_params() | {"autocommit": True}
    with OldestFirstPool(kwargs=params, min_size=0, max_size=3, check=OldestFirstPool.check_connection) as pool:
        yield pool


@pytest.fixture
def oldest_first(pool):
    opened = [pool.getconn() for _ in range(3)]
    for position in (1, 0, 2):
        pool.putconn(opened[position])
    return opened


def test_oldest_connection_is_reused_and_the_spare_ones_are_closed(pool, oldest_first):
    pool._shrink_pool()  # starts an idle period
    for _ in range(3):
        with pool.connection() as reused:
            assert reused is oldest_first[0]

    pool._shrink_pool()

    assert [pooled.closed for pooled in oldest_first] == [False, True, True]


def test_one_dead_connection_replaces_all(pool, oldest_first):
    oldest_first[0].close()

    with pool.connection() as replacement:
        assert replacement.execute("SELECT 1").fetchone() == (1,)

    assert all(pooled.closed for pooled in oldest_first)
