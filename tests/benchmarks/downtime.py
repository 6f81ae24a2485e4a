"""Measures the downtime of an upgrade on one machine: `python -m tests.benchmarks.downtime CHECKOUT FOLDER`.

CHECKOUT holds the previous version. FOLDER holds the instances that its `tests.benchmarks.pages` created. Each round
upgrades a copy of the tenfold one.
"""

from __future__ import annotations

import argparse
import subprocess
import tempfile
import time
from contextlib import suppress
from http.client import HTTPException
from pathlib import Path
from statistics import median
from typing import NamedTuple

from rollback_portal.instance.data_dir import ROOT
from tests.simulators.fixtures import send_request
from tests.stories.demo import START_TIMEOUT_SECONDS, Instance
from tests.support.waiting import wait_until


class Downtime(NamedTuple):
    """Seconds from the stop signal until the previous version has exited, and until this one is ready."""

    stopped_seconds: float
    ready_seconds: float


def main() -> None:
    """Print each round and the median."""
    parser = argparse.ArgumentParser(prog="python -m tests.benchmarks.downtime", description=__doc__)
    parser.add_argument("checkout", type=Path, help="checkout of the previous version")
    parser.add_argument("folder", type=Path, help="directory with that version's instances")
    parser.add_argument("--rounds", type=int, default=3)
    args = parser.parse_args()
    totals = []
    for _ in range(args.rounds):
        with tempfile.TemporaryDirectory(prefix="portal-downtime-") as copy:
            subprocess.run(["cp", "-aLT", args.folder / "tenfold", copy], check=True)
            downtime = measure_upgrade(args.checkout.resolve(), Path(copy))
        print(f"Stopped after {downtime.stopped_seconds:.1f} s, ready after {downtime.ready_seconds:.1f} s", flush=True)
        totals.append(downtime.ready_seconds)
    print(f"Median downtime: {median(totals):.1f} s ({min(totals):.1f}–{max(totals):.1f})")


def measure_upgrade(checkout: Path, folder: Path) -> Downtime:
    """Start the previous version in `folder`, then time its replacement with this one."""
    instance = Instance(str(checkout / "bin" / "demo"), folder)
    try:
        instance.wait_until_ready()
        started_at = time.monotonic()
        instance.stop()
        stopped_at = time.monotonic()
        instance.command = ROOT / "bin" / "demo"
        instance.start()
        wait_until(lambda: is_ready(instance), timeout=START_TIMEOUT_SECONDS, interval=0.1)
        return Downtime(stopped_at - started_at, time.monotonic() - started_at)
    finally:
        instance.stop()


def is_ready(instance: Instance) -> bool:
    assert instance.process.poll() is None, instance.output_path.read_text()
    with suppress(OSError, HTTPException):  # it is not listening yet
        return send_request(f"{instance.url}/readyz", timeout=5).status == 200
    return False


if __name__ == "__main__":
    main()
