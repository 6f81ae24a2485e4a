"""A wake-up runs a periodic task before its next poll, and polling covers a lost one."""

import threading
from concurrent.futures import Future
from contextlib import contextmanager
from dataclasses import replace
from datetime import timedelta
from queue import SimpleQueue

import psycopg
import pytest
from django.core import mail
from django.core.exceptions import ImproperlyConfigured
from django.db import connection, transaction

from apps.accounts.models import Organisation, Person
from apps.core import wakeups
from apps.core.periodic_tasks import PeriodicTask, periodic_task
from apps.core.task_isolation import MAX_CALLS_PER_TURN, get_result, process_concurrently, start_thread
from apps.core.wakeups import Channel, Listener, Topic
from apps.people.users import invitations
from apps.rollbacks.engine import periodic
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.periodic_tasks import TIMEOUT_SECONDS, running, woken_workers
from tests.support.waiting import wait_until

TOPIC = Topic(Channel.QUEUES, "test")
HOUR = 3600


def build_task(function):
    return PeriodicTask("job", HOUR, function, (Organisation.objects.all,), wake_on=TOPIC)


@pytest.fixture
def listener(transactional_db, monkeypatch):
    """A listener that has not connected yet, and stops soon after its last subscriber."""
    monkeypatch.setattr(wakeups, "KEEPALIVE_SECONDS", 0.05)
    monkeypatch.setattr(wakeups, "RECONNECT_SECONDS", 0.05)
    listener = Listener()
    yield listener
    if thread := listener._thread:
        thread.join(TIMEOUT_SECONDS)
        assert not thread.is_alive()


@pytest.fixture
def deaf_listener(monkeypatch):
    """The tasks' listener receives nothing from Postgres, as behind a pooler."""
    listener = Listener()
    monkeypatch.setattr(listener, "_run", lambda: None)
    monkeypatch.setattr(periodic, "listener", listener)
    return listener


@contextmanager
def running_without_polls(task):
    runner = periodic.TaskRunner(task, threading.Event())
    thread = start_thread(runner.run, name=task.name)
    try:
        yield runner
    finally:
        runner.stopping.set()
        runner.checked.set()
        thread.result(TIMEOUT_SECONDS)


def test_subscriber_is_woken_once_per_committed_transaction_of_its_topic(listener):
    received, marker = SimpleQueue(), Topic(Channel.QUEUES, "marker")
    with listener.subscribe(marker, lambda: received.put(marker)):
        received.get(timeout=TIMEOUT_SECONDS)  # connected
        with listener.subscribe(TOPIC, lambda: received.put(TOPIC)):
            with transaction.atomic():
                TOPIC.notify()
                transaction.set_rollback(True)
            Topic(Channel.RUNNER_JOBS, TOPIC.payload).notify()
            with transaction.atomic():
                TOPIC.notify()
                TOPIC.notify()
            marker.notify()
            assert [received.get(timeout=TIMEOUT_SECONDS) for _ in range(2)] == [TOPIC, marker]


def test_listener_reconnects_and_wakes_its_subscribers_for_what_they_missed(listener, monkeypatch):
    backend_pids, connect = [], psycopg.connect

    def connect_and_record(*args, **kwargs):
        listen_connection = connect(*args, **kwargs)
        backend_pids.append(listen_connection.info.backend_pid)
        return listen_connection

    woken = threading.Semaphore(0)
    with connection.cursor() as cursor:
        monkeypatch.setattr(psycopg, "connect", connect_and_record)
        with listener.subscribe(TOPIC, woken.release):
            assert woken.acquire(timeout=TIMEOUT_SECONDS)
            cursor.execute("SELECT pg_terminate_backend(%s)", backend_pids)
            assert woken.acquire(timeout=TIMEOUT_SECONDS)
            TOPIC.notify()
            assert woken.acquire(timeout=TIMEOUT_SECONDS)


@pytest.mark.usefixtures("transactional_db", "deaf_listener")
def test_polling_runs_the_task_without_wake_ups():
    calls = threading.Semaphore(0)
    with running(replace(build_task(calls.release), interval_seconds=0.01)):
        OrganisationFactory()
        assert all(calls.acquire(timeout=TIMEOUT_SECONDS) for _ in range(3))


@pytest.mark.usefixtures("transactional_db")
@pytest.mark.parametrize(("is_due", "expected_count"), [(True, 2), (False, 0)])
def test_wake_ups_during_a_call_cause_one_more_and_none_without_work(deaf_listener, is_due, expected_count):
    calls = []

    def call():
        calls.append("call")
        if len(calls) == 1:
            deaf_listener.wake()
            deaf_listener.wake()

    if is_due:
        OrganisationFactory()
    runner = periodic.TaskRunner(build_task(call), threading.Event())
    runner.checked.wait = runner.stopping.set  # stop as soon as it waits for a poll
    runner.run()
    assert len(calls) == expected_count


@pytest.mark.usefixtures("transactional_db", "deaf_listener")
def test_wake_up_starts_new_work_while_a_call_hangs():
    OrganisationFactory()
    hanging_call, turns = Future(), threading.Semaphore(0)

    def start_calls(in_flight):
        turns.release()
        return {} if in_flight or hanging_call.done() else {hanging_call: "hanging"}

    def deliver():
        process_concurrently(start_calls, get_result, key=str, lease=timedelta(), poll_seconds=HOUR)

    with running_without_polls(build_task(deliver)) as runner:
        assert all(turns.acquire(timeout=TIMEOUT_SECONDS) for _ in range(2))  # the second turn starts nothing
        runner.wake()
        assert turns.acquire(timeout=TIMEOUT_SECONDS)
        hanging_call.set_result(None)


@pytest.mark.django_db
def test_quick_call_is_saved_without_waiting_for_all_earlier_timeouts():
    calls = {Future(): number for number in range(50)}
    for call, number in calls.items():
        call.set_result(number)
    turns = iter([calls])
    saved = process_concurrently(lambda in_flight: next(turns, {}), get_result, key=str, lease=timedelta())
    assert {0, 49} <= set(saved[:MAX_CALLS_PER_TURN])
    assert sorted(saved) == list(range(50))


def test_shutdown_ends_the_delay_after_a_wake_up_and_the_subscription(deaf_listener):
    called = threading.Event()
    with running_without_polls(replace(build_task(called.set), wake_on=replace(TOPIC, delay_seconds=HOUR))) as runner:
        assert runner.interrupt.wait(TIMEOUT_SECONDS)
    assert not called.is_set()
    assert deaf_listener._callbacks == {}


def test_task_without_due_conditions_cannot_be_woken():
    with pytest.raises(ImproperlyConfigured):
        periodic_task("job", interval_seconds=1, wake_on=TOPIC)


@pytest.mark.usefixtures("transactional_db")
def test_queued_invitation_is_sent_without_a_poll(monkeypatch):
    monkeypatch.setattr(Person, "is_invited", True)
    person = PersonFactory()
    with woken_workers():
        invitations.enqueue([person])
        wait_until(lambda: bool(mail.outbox), TIMEOUT_SECONDS)
    assert [message.to for message in mail.outbox] == [[person.email]]
