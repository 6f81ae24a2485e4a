"""The periodic tasks that keep failing. Workers report them in their heartbeat, which costs no additional query."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import asdict, dataclass

from apps.core.periodic_tasks import list_periodic_tasks
from apps.rollbacks.models import Worker
from rollback_portal.stored_json import parse_stored


@dataclass(frozen=True)
class FailingTask:
    """A task's oldest persistent failure on one worker. `item` is empty if the task fails as a whole."""

    name: str
    failure_count: int
    item: str
    error_type: str
    since: str


def build_report() -> dict[str, object]:
    """Return this process's tasks and their failures, as keys of a worker's `details`."""
    tasks = list_periodic_tasks()
    failing_tasks = []
    for task in tasks:
        if failures := task.tracker.list_persistent():
            oldest = failures[0]  # a failure of the whole task comes before those of single items
            since = f"{oldest.since:%Y-%m-%d %H:%M} UTC"
            failing_tasks.append(asdict(FailingTask(task.name, len(failures), oldest.item, oldest.error_type, since)))
    return {"tasks": [task.name for task in tasks], "failing_tasks": failing_tasks}


def count_failures(workers: Collection[Worker]) -> dict[str, float]:
    """Return the number of failing items for every task that the workers run, including those without any."""
    counts: dict[str, float] = {name: 0 for worker in workers for name in worker.details.get("tasks", [])}
    return counts | {task.name: task.failure_count for task in list_failing_tasks(workers)}


def list_failing_tasks(workers: Iterable[Worker]) -> list[FailingTask]:
    """Return each task that fails on any of the workers, as reported by the worker with the most failures."""
    reports = [
        parse_stored(FailingTask, entry) for worker in workers for entry in worker.details.get("failing_tasks", [])
    ]
    reports.sort(key=lambda task: (task.name, task.failure_count))
    worst_by_name = {task.name: task for task in reports}  # the last report of each name wins
    return list(worst_by_name.values())
