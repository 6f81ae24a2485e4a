"""Runs periodic tasks in threads, as a worker does."""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace

from apps.core.periodic_tasks import PeriodicTask, list_periodic_tasks
from apps.core.task_isolation import FailureTracker, start_thread
from apps.core.wakeups import Channel, Topic, listener
from apps.rollbacks.engine import periodic
from apps.rollbacks.engine.due_query import DueQuery
from tests.support.waiting import wait_until

TIMEOUT_SECONDS = 20


def is_due(function: Callable[[], object]) -> bool:
    """Return whether a worker would call this periodic task now."""
    (task,) = (task for task in list_periodic_tasks() if task.function is function)
    return any(DueQuery([task.due_conditions]).execute())


@contextmanager
def running(*tasks: PeriodicTask) -> Iterator[None]:
    stopping = threading.Event()
    threads = periodic.build_threads(tasks, stopping)
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        stopping.set()
        for thread in threads:
            thread.join(TIMEOUT_SECONDS)
    assert [thread.name for thread in threads if thread.is_alive()] == []


@contextmanager
def woken_workers(count: int = 1) -> Iterator[None]:
    """Run each task that can be woken `count` times over, with no polls. The block starts once all are idle."""
    stopping, is_listening = threading.Event(), threading.Event()
    tasks = [task for task in list_periodic_tasks() if task.wake_on] * count
    runners = [
        periodic.TaskRunner(replace(task, interval_seconds=3600, tracker=FailureTracker()), stopping) for task in tasks
    ]
    probe = Topic(Channel.QUEUES, "probe")
    with listener.subscribe(probe, is_listening.set):
        probe.notify()
        assert is_listening.wait(TIMEOUT_SECONDS)
    for runner in runners:
        runner.wake()
    threads = [start_thread(runner.run, name=runner.task.name) for runner in runners]
    try:
        wait_until(lambda: not any(runner.was_woken or runner.checked.is_set() for runner in runners), TIMEOUT_SECONDS)
        yield
    finally:
        stopping.set()
        for runner, thread in zip(runners, threads, strict=True):
            runner.checked.set()
            thread.result(TIMEOUT_SECONDS)
