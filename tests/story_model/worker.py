"""Runs the registered periodic tasks, the event handlers and the engine in one thread, in a repeatable order."""

from __future__ import annotations

import sys
import time
from concurrent.futures import Executor, Future, ThreadPoolExecutor
from contextvars import Context
from functools import cache
from typing import Literal

import pytest
from django.db import connections, transaction

from apps.core.periodic_tasks import PeriodicTask, list_periodic_tasks
from apps.rollbacks import wake
from apps.rollbacks.engine import worker
from apps.rollbacks.engine.due_query import DueQuery
from apps.rollbacks.models import Rollback
from apps.timeline.consumers import HANDLERS, consume_events
from apps.timeline.models import ChainHead, Event, EventCursor
from tests.story_model.clock import Clock
from tests.story_model.next_steps import NextStepWatcher
from tests.support.engine import advance_due

EventFault = Literal["late", "reordered", "lost"]
# A handler that only wakes a loop may miss events. The audit log guarantees delivery to all others.
WAKE_UP_HANDLERS = ("wake automatic rollback monitors",)
# Measurements go first. In a real worker, the tasks that read them follow within seconds, not a tick later.
PROBE_TASKS = ("run external probes", "verify releases")
FIRST_TASKS = ("poll hosting providers", *PROBE_TASKS)
INTERVAL_SECONDS = {
    "verify releases": 0,  # starts an observation and takes its first sample in one tick
    # At their usual intervals, these would double the time of a story.
    "check readiness": 420,
    "confirm readiness results": 120,
    "expire approval requests": 60,
    "probe rollback targets": 300,
    "record measured outages": 60,
    "record recoveries": 60,
    "review unanswered pages": 300,
    "withdraw outdated approval requests": 30,
}
MAX_PASSES = 4
# Their deadlines and caches use the monotonic clock. The others keep real time, as do libraries.
VIRTUAL_TIME_PACKAGES = ("apps.detection.", "apps.health.", "apps.readiness.", "apps.releases.", "apps.rollbacks.")


class InlineExecutor(Executor):
    def __init__(self, *args, **kwargs) -> None:
        """Accept the arguments of `ThreadPoolExecutor`."""

    def submit(self, function, /, *args, **kwargs) -> Future:
        future = Future()
        try:
            future.set_result(Context().run(function, *args, **kwargs))
        except Exception as error:
            future.set_exception(error)
        return future


def run_inline(monkeypatch: pytest.MonkeyPatch, clock: Clock) -> None:
    """Replace the portal's threads with direct calls, and its monotonic clock with the virtual one."""
    load_tasks()
    for module_name, module in list(sys.modules.items()):
        if not module_name.startswith("apps."):
            continue
        if vars(module).get("ThreadPoolExecutor") is ThreadPoolExecutor:
            monkeypatch.setattr(module, "ThreadPoolExecutor", InlineExecutor)
        if "start_thread" in vars(module):
            monkeypatch.setattr(module, "start_thread", lambda function, name: InlineExecutor().submit(function))
        if vars(module).get("time") is time and module_name.startswith(VIRTUAL_TIME_PACKAGES):
            monkeypatch.setattr(module, "time", clock)
    # A thread closes its connection when it ends, but here that is the caller's connection.
    monkeypatch.setattr(connections["default"], "close", lambda: None)
    monkeypatch.setattr(wake.hint_sender, "enqueue", lambda rollback_id: None)


@cache
def load_tasks() -> tuple[list[PeriodicTask], DueQuery]:
    """Return the engine and every task with due conditions. Those without any do housekeeping."""
    tasks = {task.name: task for task in list_periodic_tasks() if task.due_conditions}
    first_tasks = [tasks.pop(name) for name in FIRST_TASKS]
    engine = PeriodicTask("advance runs", 1, advance_due, (Rollback.objects.active,))
    ordered_tasks = [*first_tasks, *tasks.values(), engine]
    return ordered_tasks, DueQuery([task.due_conditions for task in ordered_tasks])


class Worker:
    current_task = ""

    def __init__(self, now: int) -> None:
        self.next_run_at = {name: now + seconds / 2 for name, seconds in INTERVAL_SECONDS.items()}
        self.event_fault: EventFault | None = None
        self.are_probes_late = False
        self.step_watcher = NextStepWatcher()
        Worker.current_task = ""

    def run_due_tasks(self, now: int) -> None:
        """Run each due task whose interval has passed. A task that can be woken runs again if there is new work."""
        tasks, due_query = load_tasks()
        worker.write_heartbeat()
        for _ in range(MAX_PASSES):
            due_tasks = [
                task
                for task, is_due in zip(tasks, due_query.execute(), strict=True)
                if is_due and (task.wake_on or self.next_run_at.get(task.name, 0) <= now)
                if not (self.are_probes_late and task.name in PROBE_TASKS)
            ]
            if not due_tasks:
                return
            for task in due_tasks:
                Worker.current_task = task.name
                self.next_run_at[task.name] = now + INTERVAL_SECONDS.get(task.name, task.interval_seconds)
                with self.step_watcher.watch(task.name):
                    if task.function is consume_events:
                        self._consume_events()
                    else:
                        task.function()

    def restore_events(self) -> None:
        """End the event fault. Reordered events are now handled newest first, as retries of failed ones can be."""
        if self.event_fault == "reordered":
            positions = dict(EventCursor.objects.order_by("handler").values_list("handler", "seq"))
            unread_events = list(Event.objects.after(min(positions.values())))
            EventCursor.objects.update(seq=ChainHead.objects.get().seq)
            for event in reversed(unread_events):
                for name, position in positions.items():
                    if position < event.seq and event.kind in HANDLERS[name].kinds:
                        with transaction.atomic():
                            HANDLERS[name].function([event])
        self.event_fault = None

    def _consume_events(self) -> None:
        if self.event_fault == "lost":
            cursors = EventCursor.objects.filter(handler__in=WAKE_UP_HANDLERS)
            assert cursors.update(seq=ChainHead.objects.get().seq) == len(WAKE_UP_HANDLERS)
        if self.event_fault in (None, "lost"):
            consume_events()
