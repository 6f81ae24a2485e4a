"""Time to read and compare the catalogue of a database with thousands of tables."""

from __future__ import annotations

import time
import zlib
from dataclasses import dataclass
from itertools import pairwise

import psycopg

from rollback_portal.sdk.shared.catalogue.comparison import compare_catalogues
from tests.benchmarks.stack import BenchmarkStack
from tests.sdk.catalogue.helpers import take_snapshot

TABLE = """
CREATE TABLE t{number} (
    id serial PRIMARY KEY, parent_id integer REFERENCES t{number}, code varchar(20) NOT NULL UNIQUE,
    total integer NOT NULL DEFAULT 0 CHECK (total >= 0), price numeric(8, 2), active boolean, day date,
    token uuid, created_at timestamptz NOT NULL DEFAULT now(), updated_at timestamptz
)"""
MIGRATION = "ALTER TABLE t{number} ADD currency varchar(3) NOT NULL"
REVERSE_MIGRATION = "ALTER TABLE t{number} DROP currency"
TABLE_COUNTS = (1_250, 2_500, 5_000)
TABLES_PER_TRANSACTION = 100  # each table takes several locks


@dataclass(frozen=True)
class Measurement:
    table_count: int
    object_count: int
    json_bytes: int
    compressed_bytes: int
    read_seconds: float
    compare_seconds: float


def measure(stack: BenchmarkStack) -> list[Measurement]:
    """Grow the database to each of `TABLE_COUNTS`, and measure it there."""
    measurements = []
    with psycopg.connect(stack.owner_url, autocommit=True) as connection:
        for previous_count, table_count in pairwise((0, *TABLE_COUNTS)):
            execute_for_tables(connection, TABLE, range(previous_count, table_count))
            measurements.append(measure_size(connection, table_count))
    return measurements


def execute_for_tables(connection: psycopg.Connection, template: str, numbers: range) -> None:
    for start in range(0, len(numbers), TABLES_PER_TRANSACTION):
        batch = numbers[start : start + TABLES_PER_TRANSACTION]
        connection.execute(";".join(template.format(number=number) for number in batch))


def measure_size(connection: psycopg.Connection, table_count: int) -> Measurement:
    """Measure the worst case, in which every table has changed."""
    started_at = time.perf_counter()
    target = take_snapshot(connection)
    read_seconds = time.perf_counter() - started_at
    execute_for_tables(connection, MIGRATION, range(table_count))
    present = take_snapshot(connection)
    execute_for_tables(connection, REVERSE_MIGRATION, range(table_count))
    started_at = time.perf_counter()
    changes = compare_catalogues(target, present)
    compare_seconds = time.perf_counter() - started_at
    assert len(changes) == table_count
    content = target.to_json().encode()
    compressed_bytes = len(zlib.compress(content))
    return Measurement(table_count, len(target.objects), len(content), compressed_bytes, read_seconds, compare_seconds)


def format_table(measurements: list[Measurement]) -> str:
    lines = ["| Tables | Objects | JSON | Compressed | Read | Compare |", "|---|---|---|---|---|---|"]
    for row in measurements:
        lines.append(
            f"| {row.table_count:,} | {row.object_count:,} | {row.json_bytes / 1e6:.1f} MB "
            f"| {row.compressed_bytes / 1e3:.0f} kB | {row.read_seconds:.2f} s | {row.compare_seconds:.2f} s |"
        )
    return "\n".join(lines)
