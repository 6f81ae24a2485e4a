"""Runs a worker's periodic tasks, each in its own thread so that a slow task delays no other.

One more thread evaluates the due conditions, in one statement for all tasks with the same interval. A task is skipped
only on a negative result: if the check fails or is late, the task runs. Its thread sleeps while it is skipped. A task
that is woken evaluates its own conditions, without waiting for the check.
"""

from __future__ import annotations

import logging
import math
import random
import threading
import time
from collections import defaultdict
from collections.abc import Sequence

from django.db import DatabaseError, connections

from apps.core.database_errors import log_database_error
from apps.core.periodic_tasks import PeriodicTask
from apps.core.task_isolation import interruptible_by
from apps.core.wakeups import Topic, listener
from apps.rollbacks.engine.due_query import DueQuery

logger = logging.getLogger(__name__)

MAX_CHECK_DELAY_SECONDS = 1.0
MAX_RETRY_DELAY_SECONDS = 60.0  # after a failure, an infrequent task does not wait for its next interval


class TaskRunner:
    """The loop of one periodic task."""

    def __init__(self, task: PeriodicTask, stopping: threading.Event) -> None:
        self.task = task
        self.stopping = stopping
        self.checked = threading.Event()
        self.is_due = True
        self.was_woken = False
        self.interrupt = threading.Event()
        self.due_query = DueQuery([task.due_conditions])
        self.next_idle_run_at = self._get_next_idle_run_time()

    def wake(self) -> None:
        """Look for work now. A running task looks while it waits for outside calls, and again after it returns."""
        self.was_woken = True
        self.interrupt.set()
        self.checked.set()

    def report_check(self, is_due: bool) -> None:
        """Hand over the result of the due conditions. It is discarded if the task is running."""
        self.is_due = is_due
        if is_due or self.task.tracker.failures or self._needs_idle_run():
            self.checked.set()

    def run(self) -> None:
        """Call the task repeatedly until the worker stops."""
        if self.task.wake_on:
            with listener.subscribe(self.task.wake_on, self.wake), interruptible_by(self.interrupt):
                self.wake()  # for work that was queued before the subscription
                self._run_when_due()
        elif self.task.due_conditions:
            self._run_when_due()
        else:
            self._run_at_interval()

    def _run_at_interval(self) -> None:
        while not self.stopping.is_set():
            self._call()
            self.stopping.wait(self._get_delay())

    def _get_delay(self) -> float:
        if self.task.tracker.failures:
            return min(self.task.interval_seconds, MAX_RETRY_DELAY_SECONDS)
        return self.task.interval_seconds

    def _run_when_due(self) -> None:
        """Call the task whenever a check reports that it may have work."""
        while not self.stopping.is_set():
            # DueCheck stores its result in `self.is_due`, then sets the `checked` event.
            if not self.was_woken:
                self.checked.wait()
            if self.task.wake_on and self.was_woken:
                is_due = self._check_after_wake_up(self.task.wake_on)
            else:
                is_due = self.is_due
            if self.stopping.is_set():
                return
            may_have_work = is_due or bool(self.task.tracker.failures)
            if may_have_work or self._needs_idle_run():
                did_work = self._call()
                if did_work and not may_have_work:
                    logger.warning("Periodic task “%s” found work that its due conditions missed.", self.task.name)
                self.next_idle_run_at = self._get_next_idle_run_time()
            self.checked.clear()

    def _needs_idle_run(self) -> bool:
        """As a safety net, most tasks also run occasionally when they do not appear to be due."""
        return time.monotonic() >= self.next_idle_run_at

    def _check_after_wake_up(self, topic: Topic) -> bool:
        """Wait for the topic's delay, and return whether the task may have work."""
        if self.stopping.wait(topic.delay_seconds):
            return False
        self.was_woken = False  # before the query, so that a later wake-up causes another one
        (is_due,) = _evaluate(self.due_query)
        connections.close_all()
        return is_due

    def _get_next_idle_run_time(self) -> float:
        """Return when the task must run again at the latest. Jitter keeps tasks from all connecting at once."""
        if self.task.max_skip_seconds is None:
            return math.inf
        jitter = random.uniform(0.75, 1.0)  # noqa: S311 # spreads load, protects nothing
        return time.monotonic() + self.task.max_skip_seconds * jitter

    def _call(self) -> object:
        """Call the task once and return its result, which is truthy if it did work. Errors are logged, not raised."""
        task = self.task
        try:
            with task.tracker.track_pass():
                return task.function()
        except DatabaseError as error:
            log_database_error(logger, error, f"Periodic task “{task.name}”")
        except Exception:
            logger.exception("Periodic task “%s” failed; retrying in %ss.", task.name, self._get_delay())
        finally:
            connections.close_all()
        return None


class DueCheck:
    """The due conditions of the tasks that share an interval."""

    def __init__(self, interval_seconds: float, runners: Sequence[TaskRunner]) -> None:
        self.interval_seconds = interval_seconds
        self.runners = runners
        self.query = DueQuery([runner.task.due_conditions for runner in runners])
        self.next_at = 0.0
        self.reported_at = time.monotonic()

    @property
    def late_at(self) -> float:
        return self.reported_at + self.interval_seconds + MAX_CHECK_DELAY_SECONDS

    def run(self) -> None:
        """Evaluate the conditions and report to each task."""
        self.next_at = time.monotonic() + self.interval_seconds
        self.report(_evaluate(self.query))

    def report(self, results: Sequence[bool]) -> None:
        self.reported_at = time.monotonic()
        for runner, is_due in zip(self.runners, results, strict=True):
            runner.report_check(is_due)


def _evaluate(query: DueQuery) -> tuple[bool, ...]:
    """Return whether each task is due. After an error, every task counts as due."""
    try:
        return query.execute()
    except DatabaseError as error:
        log_database_error(logger, error, "Checking for due periodic tasks")
    except Exception:
        logger.exception("Could not check for due periodic tasks; running all of them.")
    connections.close_all()
    return (True,) * len(query.condition_groups)


def build_threads(tasks: Sequence[PeriodicTask], stopping: threading.Event) -> list[threading.Thread]:
    """Return the unstarted threads that run `tasks` until `stopping` is set."""
    runners = [TaskRunner(task, stopping) for task in tasks]
    threads = [threading.Thread(target=runner.run, name=runner.task.name, daemon=True) for runner in runners]

    # One more thread checks which tasks have work, with a single query for all tasks that share an interval.
    runners_by_interval = defaultdict(list)
    for runner in runners:
        if runner.task.due_conditions:
            runners_by_interval[runner.task.interval_seconds].append(runner)
    checks = [DueCheck(interval, group) for interval, group in runners_by_interval.items()]
    if checks:
        threads.append(threading.Thread(target=_run_checks, args=(checks, stopping), name="due checks", daemon=True))
        threads.append(threading.Thread(target=_watch_checks, args=(checks, stopping), name="late checks", daemon=True))
    return threads


def _run_checks(checks: Sequence[DueCheck], stopping: threading.Event) -> None:
    """Run each check at its interval until shutdown, on one database connection to reuse prepared statements."""
    try:
        while True:
            check = min(checks, key=lambda check: check.next_at)
            delay_seconds = max(0.0, check.next_at - time.monotonic())
            if stopping.wait(delay_seconds):
                return
            check.run()
    finally:
        connections.close_all()


def _watch_checks(checks: Sequence[DueCheck], stopping: threading.Event) -> None:
    """Report the tasks of each late check as due, until shutdown. This thread runs no query, so it cannot hang."""
    while not stopping.wait(min(check.late_at for check in checks) - time.monotonic()):
        for check in checks:
            if time.monotonic() >= check.late_at:
                check.report([True] * len(check.runners))
    for check in checks:
        for runner in check.runners:
            runner.checked.set()  # wake the waiting runner, so that it notices the shutdown
