"""Periodic tasks: when they are skipped, and that their due conditions cover their work."""

from __future__ import annotations

import logging
import re
import threading
from typing import Any

import pytest
from django.core.exceptions import ImproperlyConfigured
from django.db import connection
from django.db.models.expressions import RawSQL
from django.test.utils import CaptureQueriesContext
from django.utils import timezone

from apps.accounts.models import Organisation
from apps.core.periodic_tasks import PeriodicTask, list_periodic_tasks
from apps.core.task_isolation import NO_LEASE
from apps.rollbacks.engine import loop, periodic
from apps.rollbacks.engine.due_query import DueQuery
from tests.accounts.factories import OrganisationFactory
from tests.faults.scenario_helpers import CHAT_STEP, build_playbook
from tests.periodic_tasks import running

pytestmark = pytest.mark.core

CONDITIONAL_TASKS = [task for task in list_periodic_tasks() if task.due_conditions]
INTERVAL_SECONDS, TIMEOUT_SECONDS = 0.01, 20
# The hosting connection only orders the readiness checks that are due.
IMPLIED_TABLES = {
    "check readiness": {"deployments_environmentconnection"},
}


class CountingTask:
    """A task whose calls can be awaited."""

    def __init__(self, *conditions: Any, returns: int = 0) -> None:
        self.calls, self.returns = threading.Semaphore(0), returns
        self.task = PeriodicTask("counting", INTERVAL_SECONDS, self._call, conditions)

    def _call(self) -> int:
        self.calls.release()
        return self.returns

    def was_called(self, times: int = 1, timeout: float = TIMEOUT_SECONDS) -> bool:
        return all(self.calls.acquire(timeout=timeout) for _ in range(times))


@pytest.fixture
def no_late_checks(monkeypatch: pytest.MonkeyPatch) -> None:
    """Keep a slow test machine from making a check count as late."""
    monkeypatch.setattr(periodic, "MAX_CHECK_DELAY_SECONDS", 3)


def get_late_organisations() -> Any:
    return Organisation.objects.filter(slug="late")


def get_other_organisations() -> Any:
    return Organisation.objects.exclude(slug="late")


@pytest.mark.usefixtures("transactional_db", "no_late_checks")
def test_task_runs_only_once_it_is_due_and_a_slow_task_delays_no_other() -> None:
    OrganisationFactory()
    released = threading.Event()
    slow = PeriodicTask("slow", INTERVAL_SECONDS, released.wait, (get_other_organisations,))
    due, not_yet_due = CountingTask(get_other_organisations), CountingTask(get_late_organisations)
    unconditional = CountingTask()

    with running(slow, due.task, not_yet_due.task, unconditional.task):
        try:
            assert due.was_called(times=5)
            assert unconditional.was_called(times=5)
            assert not not_yet_due.was_called(timeout=0)
            OrganisationFactory(slug="late")
            assert not_yet_due.was_called()
        finally:
            released.set()


@pytest.mark.parametrize(("work_count", "expected_levels"), [(0, []), (1, [logging.WARNING])])
def test_task_that_is_never_due_still_runs_and_missed_work_is_logged(
    work_count: int, expected_levels: list[int], caplog: pytest.LogCaptureFixture
) -> None:
    stopping = threading.Event()
    task = PeriodicTask("job", 1, lambda: stopping.set() or work_count, (get_late_organisations,), max_skip_seconds=0)
    runner = periodic.TaskRunner(task, stopping)
    runner.report_check(is_due=False)

    runner.run()

    assert [record.levelno for record in caplog.records] == expected_levels


def test_task_runs_when_the_check_hangs(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(periodic, "MAX_CHECK_DELAY_SECONDS", 0)
    released = threading.Event()
    monkeypatch.setattr(periodic.DueCheck, "run", lambda check: released.wait())
    counting = CountingTask(get_late_organisations)

    with running(counting.task):
        try:
            assert counting.was_called(times=3)
        finally:
            released.set()


def test_negative_check_wakes_a_task_only_to_retry_a_failure() -> None:
    task = CountingTask(get_late_organisations).task
    runner = periodic.TaskRunner(task, threading.Event())

    runner.report_check(is_due=False)
    assert not runner.checked.is_set()

    task.tracker.record_failure("item", ValueError(), NO_LEASE)
    runner.report_check(is_due=False)
    assert runner.checked.is_set()


@pytest.mark.usefixtures("transactional_db")
@pytest.mark.parametrize(
    "condition",
    [lambda: Organisation.objects.filter(name=RawSQL("no_such_column", [])), lambda: Organisation.objects.filter(x=1)],
    ids=["database error", "Python error"],
)
def test_all_tasks_are_due_when_the_check_fails(condition: Any, caplog: pytest.LogCaptureFixture) -> None:
    tasks = [CountingTask(condition).task, CountingTask(get_late_organisations).task]
    runners = [periodic.TaskRunner(task, threading.Event()) for task in tasks]

    periodic.DueCheck(1, runners).run()

    assert [(runner.checked.is_set(), runner.is_due) for runner in runners] == [(True, True)] * 2
    assert [record.levelno for record in caplog.records] == [logging.ERROR]


def test_condition_with_a_fixed_time_is_rejected() -> None:
    with pytest.raises(ImproperlyConfigured):
        DueQuery([[lambda: Organisation.objects.filter(created_at__lt=timezone.now())]]).execute()


@pytest.mark.django_db
def test_one_statement_finds_nothing_due_in_an_empty_database(django_assert_num_queries: Any) -> None:
    with django_assert_num_queries(1):
        results = DueQuery([task.due_conditions for task in CONDITIONAL_TASKS]).execute()

    assert set(results) == {False}


@pytest.mark.django_db
def test_every_table_that_a_task_searches_is_in_its_due_conditions() -> None:
    uncovered = {}
    for task in CONDITIONAL_TASKS:
        with CaptureQueriesContext(connection) as queries:
            task.function()
        searched = {table for query in queries for table in re.findall(r'FROM "?(\w+_\w+)', query["sql"])}
        assert searched, task.name
        covered = set(re.findall(r'(?:FROM|JOIN) "(\w+)"', DueQuery([task.due_conditions]).sql))
        if tables := searched - covered - IMPLIED_TABLES.get(task.name, set()):
            uncovered[task.name] = tables

    assert uncovered == {}


def test_tasks_find_no_work_while_they_are_not_due_during_a_rollback(scenario: Any) -> None:
    productive_names = set()

    def run_all_tasks() -> None:
        for task in CONDITIONAL_TASKS:
            (was_due,) = DueQuery([task.due_conditions]).execute()
            if task.function():
                assert was_due, task.name
                productive_names.add(task.name)

    rollback = scenario.propose(build_playbook(CHAT_STEP))
    run_all_tasks()
    scenario.approve(rollback)
    run_all_tasks()
    loop.advance(rollback.pk)
    run_all_tasks()

    assert {"deliver notifications", "poll hosting providers"} <= productive_names
