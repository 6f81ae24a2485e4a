"""A scratch database is dropped although it still has sessions."""

from __future__ import annotations

import os
from concurrent.futures import ThreadPoolExecutor

import psycopg

from tests.adapters.support.databases import connect_to, scratch_database
from tests.database_cleanup import drop_database
from tests.support.waiting import wait_until

DATABASE_NAME = f"cleanup_{os.getpid()}"
EXISTS_SQL = "SELECT 1 FROM pg_database WHERE datname = %s"
DROP_IS_RUNNING_SQL = "SELECT 1 FROM pg_stat_activity WHERE pid = %s AND query LIKE 'DROP DATABASE%%'"


def test_drop_ends_own_session_and_waits_for_another_role() -> None:
    with (
        scratch_database(DATABASE_NAME),
        connect_to("postgres") as admin,
        connect_to("postgres") as observer,
        ThreadPoolExecutor() as pool,
    ):
        admin_pid = admin.info.backend_pid
        # Like an autovacuum worker, this session cannot be terminated by the test role.
        with psycopg.connect(os.environ["DATABASE_OWNER_URL"], dbname=DATABASE_NAME):
            drop = pool.submit(drop_database, admin, DATABASE_NAME)
            wait_until(
                lambda: drop.done() or observer.execute(DROP_IS_RUNNING_SQL, [admin_pid]).fetchone(),
                timeout=120,
                interval=0.05,
            )
        drop.result()
        assert observer.execute(EXISTS_SQL, [DATABASE_NAME]).fetchone() is None
