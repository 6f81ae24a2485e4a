"""Measures the CPU time and memory of an idle installation and demo: `python -m tests.benchmarks.idle`."""

from __future__ import annotations

import argparse
import time
from functools import partial
from statistics import median
from typing import NamedTuple

from tests.benchmarks.baseline import measure_unit_seconds
from tests.benchmarks.footprint import CpuUsage, measure_cpu, read_tree_pss_megabytes
from tests.stories.demo import Instance, running_instance

HEADER = (
    "| Instance | Worker (s per minute) | Postgres (s per minute) | Unit (s) | Units per minute | Target "
    "| Memory (MB) | Target |\n|---|---|---|---|---|---|---|---|"
)


class Scenario(NamedTuple):
    title: str
    command: str
    target_units: float
    target_megabytes: int | None


class Round(NamedTuple):
    """The CPU time per minute, with the memory of all processes and the unit measured directly after it."""

    cpu: CpuUsage
    megabytes: float
    unit_seconds: float


SCENARIOS = {"empty": Scenario("Empty installation", "up", 1.5, 450), "demo": Scenario("Demo", "demo", 4, None)}


def measure_round(instance: Instance, seconds: float) -> Round:
    usage = measure_cpu(instance.pid, seconds)
    usage_per_minute = CpuUsage(*(60 * cpu_seconds / seconds for cpu_seconds in usage))
    return Round(usage_per_minute, read_tree_pss_megabytes(instance.process.pid), measure_unit_seconds(3))


def format_row(scenario: Scenario, rounds: list[Round]) -> str:
    ratios = [sum(sample.cpu) / sample.unit_seconds for sample in rounds]
    cells = (
        scenario.title,
        f"{median(sample.cpu.worker for sample in rounds):.2f}",
        f"{median(sample.cpu.postgres for sample in rounds):.2f}",
        f"{median(sample.unit_seconds for sample in rounds):.2f}",
        f"{median(ratios):.1f} ({min(ratios):.1f}–{max(ratios):.1f})",
        str(scenario.target_units),
        f"{median(sample.megabytes for sample in rounds):.0f}",
        str(scenario.target_megabytes or "None"),
    )
    return f"| {' | '.join(cells)} |"


def main() -> None:
    """Start each instance in turn and print the table."""
    parser = argparse.ArgumentParser(prog="python -m tests.benchmarks.idle", description=__doc__)
    parser.add_argument("--only", choices=SCENARIOS, help="measure one instance")
    parser.add_argument("--seconds", type=float, default=60, help="length of a round")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--warm-up", type=float, default=60, help="seconds to wait after the start")
    args = parser.parse_args()
    print(HEADER, flush=True)
    for name in [args.only] if args.only else SCENARIOS:
        scenario = SCENARIOS[name]
        with running_instance(partial(Instance, scenario.command)) as instance:
            time.sleep(args.warm_up)  # the first polls discover releases, and statements are not prepared yet
            rounds = [measure_round(instance, args.seconds) for _ in range(args.rounds)]
        print(format_row(scenario, rounds), flush=True)


if __name__ == "__main__":
    main()
