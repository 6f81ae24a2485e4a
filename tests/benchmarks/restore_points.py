"""`python -m tests.benchmarks.restore_points MEGABYTES…`: times a restore point on a private engine (Linux, root).

Postgres runs with `fsync`, and a client places orders throughout. `TMPDIR` selects the disk.
"""

from __future__ import annotations

import argparse
import re
import time
from itertools import pairwise
from pathlib import Path

from tests.compose.engine import run_private_engine
from tests.runners.docker.restore_points.shop import Shop, open_shop

MEGABYTE = 1024**2
ROWS_PER_BATCH = 20_000
# Half of each row is random, so that the dump compresses as application data does. The table has two indexes.
CREATE_EVENTS = """
CREATE TABLE store.events (id bigserial PRIMARY KEY, token uuid UNIQUE, created_at timestamptz, body text)
"""
ADD_EVENTS = f"""
INSERT INTO store.events (token, created_at, body)
SELECT gen_random_uuid(), clock_timestamp(), concat(sha512(random()::text::bytea), repeat('event ', 22))
FROM generate_series(1, {ROWS_PER_BATCH})
"""
HEADINGS = ("Database", "Dump", "Capture", "Restore", "Downtime", "Undo", "Undo's downtime", "Runner's peak memory")


def measure(shop: Shop, megabytes: int) -> list[str]:
    shop.reset()
    shop.query(CREATE_EVENTS)
    while (size_bytes := int(shop.query("SELECT pg_database_size(current_database())")[0])) < megabytes * MEGABYTE:
        shop.query(ADD_EVENTS)
    shop.query("CHECKPOINT")
    started_at = time.monotonic()
    point = shop.take_point()
    capture_seconds = time.monotonic() - started_at
    dump_bytes = shop.list_points()[point]["size_bytes"]
    second = shop.deploy("2")
    safety_copy, restore_cells = _time_restore(shop, point, shop.first)
    _, undo_cells = _time_restore(shop, safety_copy, second)
    peak_kilobytes = int(re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{shop.runner.process.pid}/status").read_text())[0])
    sizes = [f"{size / MEGABYTE:.0f} MB" for size in (size_bytes, dump_bytes)]
    return [*sizes, f"{capture_seconds:.1f}s", *restore_cells, *undo_cells, f"{peak_kilobytes / 1024:.1f} MB"]


def _time_restore(shop: Shop, point: str, release: str) -> tuple[str, list[str]]:
    """Return the safety copy, and the job's duration with the longest gap between acknowledged orders."""
    arguments = shop.approve(point, release)
    with shop.write_continuously() as acknowledged:
        started_at = time.monotonic()
        safety_copy = shop.succeed("restore", **arguments)["restore"]["safety_copy"]
        seconds = time.monotonic() - started_at
    downtime_seconds = max(later - earlier for earlier, later in pairwise(acknowledged.values()))
    return safety_copy, [f"{seconds:.1f}s", f"{downtime_seconds:.1f}s"]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("megabytes", type=int, nargs="*", default=[100, 1024])
    sizes = parser.parse_args().megabytes
    with run_private_engine(with_outbound_access=False) as engine, open_shop(engine, is_durable=True) as shop:
        rows = [HEADINGS, ["---"] * len(HEADINGS), *(measure(shop, megabytes) for megabytes in sizes)]
    for cells in rows:
        print(f"| {' | '.join(cells)} |")


if __name__ == "__main__":
    main()
