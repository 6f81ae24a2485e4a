"""The periodic tasks that keep failing. Workers report them in their heartbeat, which costs no additional query."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import asdict, dataclass

from apps.core.periodic_tasks import PERIODIC_TASKS
from apps.rollbacks.models import Worker


@dataclass(frozen=True)
class FailingTask:
    """A task's oldest persistent failure on one worker. `item` is empty if the task fails as a whole."""

    name: str
    failure_count: int
    item: str
    error_type: str
    since: str


def build_report() -> list[dict[str, object]]:
    """Return this process's failing tasks as JSON."""
    report = []
    for task in PERIODIC_TASKS:
        if failures := task.tracker.list_persistent():
            oldest = failures[0]  # a failure of the whole task comes before those of single items
            since = f"{oldest.since:%Y-%m-%d %H:%M} UTC"
            report.append(asdict(FailingTask(task.name, len(failures), oldest.item, oldest.error_type, since)))
    return report


def list_failing_tasks(workers: Iterable[Worker]) -> list[FailingTask]:
    """Return each task that fails on any of the workers, as reported by the worker with the most failures."""
    reports = [FailingTask(**entry) for worker in workers for entry in worker.details.get("failing_tasks", [])]
    reports.sort(key=lambda task: (task.name, task.failure_count))
    worst_by_name = {task.name: task for task in reports}  # the last report of each name wins
    return list(worst_by_name.values())
