"""Helpers for starting worker processes and formatting latencies."""

from __future__ import annotations

from collections.abc import Sequence
from statistics import median

from apps.rollbacks.engine import worker
from rollback_portal.celery import app
from tests.benchmarks.stack import BenchmarkStack
from tests.support.waiting import wait_until

READY_TIMEOUT_SECONDS = 60.0


def start_workers(stack: BenchmarkStack, count: int) -> None:
    """Start `count` workers and wait until each polls Postgres and listens to the broker."""
    for number in range(1, count + 1):
        stack.start(stack.worker(number))
    wait_until(lambda: worker.count_live_workers() >= count, READY_TIMEOUT_SECONDS)
    wait_until(lambda: len(app.control.ping(timeout=0.5)) >= count, READY_TIMEOUT_SECONDS)


def percentile(samples: Sequence[float], fraction: float) -> float:
    """Return the nearest-rank percentile at `fraction` (0 to 1)."""
    ordered = sorted(samples)
    # -(-a // b) is ceiling division.
    return ordered[max(0, -(-len(ordered) * int(fraction * 100) // 100) - 1)]


def format_latencies(samples: Sequence[float]) -> str:
    """Format median, p95 and maximum as table cells, in milliseconds."""
    return f"{median(samples) * 1000:.0f} | {percentile(samples, 0.95) * 1000:.0f} | {max(samples) * 1000:.0f}"
