"""One failing item does not stop a periodic task, and a task that keeps failing is reported until it recovers."""

import threading
from datetime import timedelta

import psycopg
import pytest
from django.db import OperationalError, ProgrammingError, connection, transaction

from apps.accounts.models import Organisation
from apps.core import task_isolation
from apps.core.compiled_queries import compiled_query
from apps.core.periodic_tasks import PeriodicTask
from apps.core.task_isolation import (
    MIN_PERSISTENT_FAILURES,
    FailureTracker,
    load_compiled_rows,
    process_batch,
    process_each,
    process_queue,
    run_phases,
)
from apps.portal.monitoring import doctor, metrics
from apps.portal.monitoring.engine_status import load_engine_status
from apps.rollbacks.engine import periodic, task_health, worker
from tests.accounts.factories import OrganisationFactory

pytestmark = [pytest.mark.core, pytest.mark.usefixtures("caplog")]


def invert(number):
    return 1 / number


def run_sql(statement, *params):
    with connection.cursor() as cursor:
        cursor.execute(statement, params)


def run_passes(tracker, function, count=MIN_PERSISTENT_FAILURES):
    for _ in range(count):
        with tracker.track_pass():
            function()


def list_failing_items(tracker):
    return [failure.item for failure in tracker.list_persistent()]


@pytest.fixture
def no_backoff(monkeypatch):
    monkeypatch.setattr(task_isolation, "MAX_BACKOFF_SECONDS", 0)


def test_failing_item_is_logged_and_the_others_are_processed(caplog):
    assert process_each([1, 0, 2], invert) == [1, 0.5]
    assert [record.exc_info[0] for record in caplog.records] == [ZeroDivisionError]


def test_failing_items_do_not_fill_the_batch():
    assert process_each([0, 0, 0, 1, 2, 4], invert, limit=2) == [1, 0.5]


def test_failing_phase_does_not_stop_later_phases():
    assert run_phases(lambda: invert(0), lambda: invert(2)) == [0.5]


def test_failing_batch_is_retried_item_by_item():
    assert process_batch([1, 0, 2], lambda numbers: list(map(invert, numbers))) == [1, 0.5]


@pytest.mark.django_db
@pytest.mark.parametrize(
    "load",
    [Organisation.objects.all, lambda: load_compiled_rows(compiled_query(Organisation.objects.all))],
    ids=["queryset", "compiled"],
)
def test_row_that_cannot_be_loaded_is_left_out(no_backoff, load):
    broken, healthy = OrganisationFactory.create_batch(2)
    run_sql("UPDATE accounts_organisation SET created_at = '10000-01-01Z' WHERE id = %s", broken.pk)
    tracker, handled = FailureTracker(), []

    run_passes(tracker, lambda: process_each(load(), handled.append))

    assert handled == [healthy] * MIN_PERSISTENT_FAILURES
    assert list_failing_items(tracker) == [f"load accounts.Organisation {broken.pk}"]
    run_sql("UPDATE accounts_organisation SET created_at = now() WHERE id = %s", broken.pk)
    run_passes(tracker, lambda: process_each(load(), handled.append), count=1)
    assert list_failing_items(tracker) == []


@pytest.mark.usefixtures("transactional_db")
def test_database_error_rolls_back_only_its_own_item():
    broken, _ = OrganisationFactory(name="a"), OrganisationFactory(name="b")

    @transaction.atomic
    def rename(organisation):
        Organisation.objects.filter(pk=organisation.pk).update(name="renamed")
        if organisation == broken:
            run_sql("SELECT no_such_column")

    process_each(Organisation.objects.order_by("name"), rename)

    assert sorted(Organisation.objects.values_list("name", flat=True)) == ["a", "renamed"]


@pytest.mark.django_db
def test_error_that_aborts_the_callers_transaction_is_raised():
    with pytest.raises(ProgrammingError), transaction.atomic():
        process_each(["SELECT no_such_column", "SELECT 1"], run_sql)


@pytest.mark.django_db
def test_queue_moves_past_a_row_that_stays_due():
    broken, unclaimable, healthy = (OrganisationFactory(name=name) for name in "abc")

    def handle(organisation_id):
        invert(organisation_id != broken.pk)
        return organisation_id

    due = Organisation.objects.order_by("name")
    assert process_queue(due, handle, lease=timedelta()) == [unclaimable.pk, healthy.pk]


def test_outage_ends_the_pass_and_the_item_goes_last_next_time():
    tracker, handled = FailureTracker(), []

    def handle(number):
        if number == 0:
            raise OperationalError("connection lost")
        handled.append(number)

    for expected in ([], [1]):
        with pytest.raises(OperationalError), tracker.track_pass():
            process_each([0, 1], handle)
        assert handled == expected


def test_unreachable_database_of_an_organisation_is_not_an_outage():
    def handle(number):
        if number == 0:
            raise psycopg.OperationalError("connection refused")
        return number

    assert process_each([0, 1], handle) == [1]


def test_persistent_failure_backs_off_and_stays_reported(caplog):
    tracker = FailureTracker()

    run_passes(tracker, lambda: process_each([0], invert), count=MIN_PERSISTENT_FAILURES + 5)

    assert len(caplog.records) == MIN_PERSISTENT_FAILURES
    assert list_failing_items(tracker) == ["invert 0"]


@pytest.mark.parametrize(("lease", "expected"), [(timedelta(), []), (timedelta(minutes=1), ["invert 0"])])
def test_item_that_is_no_longer_listed_is_forgotten_unless_it_is_leased(lease, expected):
    tracker = FailureTracker()
    run_passes(tracker, lambda: process_each([0], invert, lease=lease))

    run_passes(tracker, lambda: process_each([], invert, lease=lease), count=1)

    assert list_failing_items(tracker) == expected


def read_health():
    worker.write_heartbeat()
    status = load_engine_status()
    gauge = next(
        metric for metric in metrics._collect_engine_gauges(status) if metric.name == "portal_periodic_task_failures"
    )
    (finding,) = doctor.engine.check_periodic_tasks(status)
    return finding.level, {sample.labels["task"]: sample.value for sample in gauge.samples if sample.value}


@pytest.mark.usefixtures("transactional_db", "no_backoff")
@pytest.mark.parametrize(
    ("function", "level"),
    [(lambda numbers: process_each(numbers, invert), doctor.WARNING), (lambda numbers: invert(*numbers), doctor.ERROR)],
    ids=["item", "whole task"],
)
def test_doctor_and_metrics_report_a_task_until_it_recovers(function, level, monkeypatch):
    numbers = [0]
    task = PeriodicTask("job", 3600, lambda: function(numbers))
    monkeypatch.setattr(task_health, "list_periodic_tasks", lambda: [task])
    runner = periodic.TaskRunner(task, threading.Event())

    for _ in range(MIN_PERSISTENT_FAILURES):
        assert read_health() == (doctor.OK, {})
        runner._call()
    assert read_health() == (level, {"job": 1})
    assert runner._get_delay() == periodic.MAX_RETRY_DELAY_SECONDS

    numbers[0] = 1
    runner._call()
    assert read_health() == (doctor.OK, {})
    assert runner._get_delay() == task.interval_seconds
