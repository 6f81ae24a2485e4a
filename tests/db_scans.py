"""Counts the rows that queries read from the largest tables. Query counts cannot reveal a full scan."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager

from django.db import connection

EVENTS, PROBE_ROUNDS, DEPLOYMENTS = LARGE_TABLES = ("timeline_event", "checks_proberound", "deployments_deployment")
FULL_SCAN_SHARE = 0.9  # of a table's rows, summed over all of a request's queries
# A table's counter has the rows of its sequential scans, and an index's counter the entries that it returned.
# Between transactions, Postgres moves a connection's own counts to the totals, which parallel workers add to as well.
ROWS_READ_SQL = """
SELECT name, sum(pg_stat_get_xact_tuples_returned(oid)
                 + CASE WHEN %(include_totals)s THEN pg_stat_get_tuples_returned(oid) ELSE 0 END)::bigint
FROM unnest(%(tables)s::text[]) name,
  LATERAL (SELECT name::regclass::oid AS oid UNION SELECT indexrelid FROM pg_index WHERE indrelid = name::regclass) r
GROUP BY name
"""


@contextmanager
def count_scanned_rows() -> Iterator[dict[str, int]]:
    """Yield a dictionary that is filled on exit with the rows and index entries that the block read, by table.

    Outside a transaction, the counts include other connections to the database.
    """
    scanned_rows: dict[str, int] = {}
    before = _read_counters()
    yield scanned_rows
    after = _read_counters()
    scanned_rows.update({table: after[table] - before[table] for table in LARGE_TABLES})


def list_full_scans(scanned_rows: Mapping[str, int]) -> list[str]:
    """Return the tables of which more than `FULL_SCAN_SHARE` was read, going by their size at the last ANALYZE."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT relname, reltuples FROM pg_class WHERE oid = ANY(%s::regclass[])", [list(scanned_rows)])
        return [table for table, row_count in cursor.fetchall() if scanned_rows[table] > FULL_SCAN_SHARE * row_count]


def _read_counters() -> dict[str, int]:
    with connection.cursor() as cursor:
        cursor.execute(ROWS_READ_SQL, {"tables": list(LARGE_TABLES), "include_totals": not connection.in_atomic_block})
        return dict(cursor.fetchall())
