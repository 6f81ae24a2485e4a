"""The product's Celery application with the benchmarks' provider: `celery -A tests.benchmarks.worker worker`.

`BENCHMARK_POLL_SECONDS` sets the minimum interval of all periodic tasks.
"""

import os
from dataclasses import replace

from apps.core import periodic_tasks
from apps.core.periodic_tasks import PeriodicTask, list_periodic_tasks
from rollback_portal.celery import app
from tests.benchmarks.noop import register


def _list_slowed_tasks() -> list[PeriodicTask]:
    min_seconds = float(os.environ.get("BENCHMARK_POLL_SECONDS", "0"))
    return [replace(task, interval_seconds=max(task.interval_seconds, min_seconds)) for task in list_periodic_tasks()]


periodic_tasks.list_periodic_tasks = _list_slowed_tasks
register()

__all__ = ["app"]
