"""Declares the periodic tasks that every worker runs. An app's `tasks.py` imports the modules that have one."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import TypeVar

from django.core.exceptions import ImproperlyConfigured
from django.db.models import Model, QuerySet

from apps.core.discovery import Registry
from apps.core.task_isolation import FailureTracker
from apps.core.wakeups import Topic

DueCondition = Callable[[], QuerySet[Model, object]]
TaskFunction = TypeVar("TaskFunction", bound=Callable[[], object])
DEFAULT_MAX_SKIP_SECONDS = 900.0
PAGING_MAX_SKIP_SECONDS = 60.0  # a page cannot wait that long


@dataclass(frozen=True)
class PeriodicTask:
    """A function that each worker calls in a dedicated thread. It must be idempotent and safe to run concurrently."""

    name: str
    interval_seconds: float
    function: Callable[[], object]
    due_conditions: tuple[DueCondition, ...] = ()
    max_skip_seconds: float | None = DEFAULT_MAX_SKIP_SECONDS
    wake_on: Topic | None = None
    tracker: FailureTracker = field(default_factory=FailureTracker, compare=False)


_tasks: Registry[str, PeriodicTask] = Registry("tasks")


def periodic_task(
    name: str,
    *,
    interval_seconds: float,
    due: Sequence[DueCondition] = (),
    max_skip_seconds: float | None = DEFAULT_MAX_SKIP_SECONDS,
    wake_on: Topic | None = None,
) -> Callable[[TaskFunction], TaskFunction]:
    """Run the decorated function at worker start-up, and again `interval_seconds` after each call returns.

    The function must hand its items to `apps.core.task_isolation`, so that one failing item does not stop the others.

    - `due`: functions that each return a queryset of pending work. The task is skipped while all are empty. They are
      compiled to SQL once, so they must use `Now()` for the time and run no queries.
    - `max_skip_seconds`: run at least this often even then, in case `due` misses some work; None turns this off. If
      the function returns a true value on such a run, it found work, and a warning is logged.
    - `wake_on`: also check `due` whenever this topic is notified, instead of waiting for the next interval.
    """
    if wake_on and not due:
        raise ImproperlyConfigured(f"The periodic task “{name}” needs `due` conditions to use `wake_on`.")

    def register(function: TaskFunction) -> TaskFunction:
        _tasks.register(name, PeriodicTask(name, interval_seconds, function, tuple(due), max_skip_seconds, wake_on))
        return function

    return register


def list_periodic_tasks() -> list[PeriodicTask]:
    """Return every app's tasks, sorted by name. This imports most of the project, so only the worker calls it."""
    return [_tasks[name] for name in sorted(_tasks)]
