"""Measures time per step. The contestants take turns on the same servers, so noise affects them equally."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from statistics import median, quantiles

from rollback_portal.instance.children import ChildSpec
from rollback_portal.instance.data_dir import ROOT
from tests.benchmarks.stack import BenchmarkStack

NAMES = {
    "engine": "Rollback Portal's engine",
    "dbos": "DBOS",
    "dbos-never-twice": "DBOS, at most once (three commits per step)",
    "celery": "bare Celery chain (no persistence)",
    "loop": "bare loop (two commits per step)",
}


@contextmanager
def start_contestant(name: str, stack: BenchmarkStack) -> Iterator[subprocess.Popen[str]]:
    """Start a contestant process and wait until it is ready."""
    env = {**stack.env, "BENCH_OWNER_URL": stack.owner_url}
    command = [sys.executable, "-m", "tests.benchmarks.contestants", name]
    process = subprocess.Popen(command, cwd=ROOT, env=env, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    try:
        _read_line(process, "ready")
        yield process
    finally:
        if process.stdin:
            process.stdin.close()
        process.wait(10)


def _read_line(process: subprocess.Popen[str], expected: str = "") -> str:
    """Read one line from a contestant; raise RuntimeError if it is empty or differs from `expected`."""
    assert process.stdout
    line = process.stdout.readline().strip()
    if not line or (expected and line != expected):
        raise RuntimeError(f"{process.args}: {line or 'exited without output'}")
    return line


def _bare_worker(stack: BenchmarkStack) -> ChildSpec:
    command = (sys.executable, "-m", "celery", "-A", "tests.benchmarks.bare_celery", "worker", "--pool", "threads")
    options = ("--concurrency", "4", "-Q", "bare", "--without-gossip", "--without-mingle", "-n", "bare@%h")
    return ChildSpec("worker-bare", (*command, *options), stack.env)


@dataclass
class StepTimings:
    """Milliseconds per step for each round: wall-clock time and the contestant's CPU time."""

    wall: list[float] = field(default_factory=list)
    cpu_seconds: list[float] = field(default_factory=list)


def measure(servers: BenchmarkStack, steps: int, rounds: int, warmup_rounds: int = 2) -> dict[str, StepTimings]:
    """Run each contestant once per round. Warm-up rounds are not counted."""
    servers.start(_bare_worker(servers))
    timings = {name: StepTimings() for name in NAMES}
    with ExitStack() as stack:
        running = {name: stack.enter_context(start_contestant(name, servers)) for name in NAMES}
        for round_number in range(warmup_rounds + rounds):
            for name, process in running.items():
                assert process.stdin
                print(steps, file=process.stdin, flush=True)
                wall, cpu = (float(seconds) * 1000 / steps for seconds in _read_line(process).split())
                if round_number >= warmup_rounds:
                    timings[name].wall.append(wall)
                    timings[name].cpu_seconds.append(cpu)
    return timings


def p95(samples: list[float]) -> float:
    """Return the 95th percentile."""
    # The last of the 19 cut points between 20 quantiles.
    return quantiles(samples, n=20, method="inclusive")[18] if len(samples) > 1 else samples[0]


def format_table(timings: dict[str, StepTimings]) -> str:
    """Format the comparison. Celery's CPU time is omitted because the work happens in its worker."""
    baseline = timings["dbos-never-twice"]
    lines = [
        "| milliseconds per step | median | p95 | ratio to at-most-once DBOS | CPU time | CPU ratio |",
        "|---|---|---|---|---|---|",
    ]
    for name, title in NAMES.items():
        wall, cpu = median(timings[name].wall), median(timings[name].cpu_seconds)
        wall_ratio, cpu_ratio = wall / median(baseline.wall), cpu / median(baseline.cpu_seconds)
        cpu_cells = f"{cpu:.2f} | {cpu_ratio:.2f}" if name != "celery" else "– | –"
        lines.append(f"| {title} | {wall:.2f} | {p95(timings[name].wall):.2f} | {wall_ratio:.2f} | {cpu_cells} |")
    return "\n".join(lines)
