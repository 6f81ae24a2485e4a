"""Registry of the periodic tasks that every worker process runs. Apps register theirs in `AppConfig.ready()`."""

from collections.abc import Callable
from dataclasses import dataclass


@dataclass(frozen=True)
class PeriodicTask:
    """A function that each worker calls in a dedicated thread. It must be idempotent and safe to run concurrently."""

    name: str
    interval_seconds: float
    function: Callable[[], object]


PERIODIC_TASKS: list[PeriodicTask] = []


def register_periodic_task(name: str, function: Callable[[], object], *, interval_seconds: float) -> None:
    """Run `function` at worker start-up, and again `interval_seconds` after each call returns."""
    PERIODIC_TASKS.append(PeriodicTask(name, interval_seconds, function))
