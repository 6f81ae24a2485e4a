"""The consumer of the audit log: each event is handled once, whatever happens to the signal, a handler or a worker."""

import threading

import pytest
from django.db import transaction
from django.utils import timezone

from apps.accounts.events import PERSON_RENAMED
from apps.accounts.models import Organisation
from apps.core.task_isolation import start_thread
from apps.portal.monitoring.doctor import OK, WARNING
from apps.portal.monitoring.doctor.engine import check_event_handlers
from apps.timeline import audit_log, consumers
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.consumers import EventHandler, consume_events, retry_failed_events
from apps.timeline.event_kinds import EVENT_KINDS
from apps.timeline.models import EventCursor, FailedEvent
from tests.accounts.factories import OrganisationFactory
from tests.support.migrations import run_migration_sql, run_sql


class CrashError(BaseException):
    """Stands for the end of the process, which no handler of errors sees."""


@pytest.fixture
def organisation(db):
    return OrganisationFactory(name="Letters:")


@pytest.fixture
def register(monkeypatch):
    def register(function, name="test", **options):
        kinds = frozenset({PERSON_RENAMED.name})
        handler = EventHandler(name, kinds, lambda events: [function(event) for event in events], **options)
        monkeypatch.setitem(consumers.HANDLERS, name, handler)

    return register


@transaction.atomic
def record(organisation, letters):
    return [record_event(PERSON_RENAMED, organisation, by=SYSTEM, letter=letter) for letter in letters]


def append_letter(event):
    """A handler whose effect is in the database, and so shares the cursor's transaction."""
    organisation = Organisation.objects.get(pk=event.organisation_id)
    Organisation.objects.filter(pk=organisation.pk).update(name=organisation.name + event.details["letter"])


def get_letters(organisation):
    return Organisation.objects.get(pk=organisation.pk).name.removeprefix("Letters:")


@pytest.mark.parametrize("batch_size", [1, 2])
def test_events_are_handled_once_in_order(organisation, register, monkeypatch, batch_size):
    monkeypatch.setattr(consumers, "MAX_EVENTS_PER_TURN", 2)
    register(append_letter, batch_size=batch_size)
    record(organisation, "abcde")
    consume_events()
    consume_events()
    assert get_letters(organisation) == "abcde"
    assert not consumers.get_unread_logs().exists()


@pytest.mark.parametrize("is_lost", [False, True])
def test_signal_only_makes_an_eager_handler_run_sooner(transactional_db, organisation, register, monkeypatch, is_lost):
    register(append_letter, is_eager=True)
    if is_lost:
        monkeypatch.setattr(audit_log, "_send_signal_on_commit", lambda event: None)
    record(organisation, "ab")
    assert get_letters(organisation) == ("" if is_lost else "ab")
    consume_events()
    assert get_letters(organisation) == "ab"


def test_every_kind_with_an_eager_handler_sends_the_signal():
    eager_kinds = {kind for handler in consumers.HANDLERS.values() if handler.is_eager for kind in handler.kinds}
    assert eager_kinds
    assert [kind for kind in eager_kinds if not EVENT_KINDS[kind].sends_signal] == []


def test_eager_handler_catches_up_on_events_whose_signal_was_lost(
    transactional_db, organisation, register, monkeypatch
):
    register(append_letter, is_eager=True)
    with monkeypatch.context() as patch:
        patch.setattr(audit_log, "_send_signal_on_commit", lambda event: None)
        record(organisation, "ab")
    record(organisation, "c")
    assert get_letters(organisation) == "abc"


def test_crash_in_a_handler_undoes_its_work_and_keeps_the_event(organisation, register):
    def crash(event):
        append_letter(event)
        raise CrashError

    register(crash)
    record(organisation, "a")
    with pytest.raises(CrashError):
        consume_events()
    register(append_letter)
    consume_events()
    assert get_letters(organisation) == "a"


@pytest.mark.parametrize("batch_size", [1, 10])
def test_failing_event_delays_no_other_and_shows_in_doctor(organisation, register, caplog, batch_size):
    def fail_for_b(event):
        append_letter(event)
        if event.details["letter"] == "b":
            raise ValueError("a secret")

    def retry_now():
        FailedEvent.objects.update(next_attempt_at="2020-01-01T00:00Z")
        retry_failed_events()

    other_events = []
    register(fail_for_b, batch_size=batch_size)
    register(other_events.append, name="other")
    _, failing, _ = record(organisation, "abc")
    consume_events()
    retry_now()
    assert (get_letters(organisation), len(other_events)) == ("ac", 3)
    assert FailedEvent.objects.get().next_attempt_at > timezone.now()
    (finding,) = check_event_handlers()
    assert finding.level == WARNING
    assert [part in finding.text for part in ("“test”", "ValueError", str(failing.pk), "secret")] == [1, 1, 1, 0]

    register(append_letter)
    retry_now()
    assert get_letters(organisation) == "acb"
    assert [finding.level for finding in check_event_handlers()] == [OK]


def test_second_worker_leaves_a_busy_handler_to_the_first(transactional_db, organisation, register):
    is_handling, may_finish = threading.Event(), threading.Event()

    def wait_and_append(event):
        is_handling.set()
        assert may_finish.wait(20)
        append_letter(event)

    register(wait_and_append)
    record(organisation, "ab")
    first_worker = start_thread(consume_events, name="first")
    assert is_handling.wait(20)
    consume_events()
    may_finish.set()
    first_worker.result(20)
    assert get_letters(organisation) == "ab"


def test_new_handler_does_not_replay_the_log(organisation, register):
    record(organisation, "a")
    consume_events()
    register(append_letter)
    record(organisation, "b")
    consume_events()
    assert get_letters(organisation) == "b"


START_CONSUMERS = ("communications.0020_start_consumers", "START_CONSUMERS")
START_REMAINING_CONSUMERS = ("readiness.0006_drop_audit_log_cursor", "START_CONSUMERS_SQL")


def migrate_cursor(migration, organisation, unread_count):
    """Run the migration with the cursor of version 0.6.0, or without one if `unread_count` is None."""
    run_sql("CREATE TABLE readiness_auditlogcursor (organisation_id uuid, seq bigint)")
    run_sql("ALTER TABLE webhooks_webhookendpoint ADD cursor bigint")
    if unread_count is not None:
        seq = consumers.get_latest_seq(organisation.pk) - unread_count
        run_sql("INSERT INTO readiness_auditlogcursor VALUES (%s, %s)", [organisation.pk, seq])
    run_migration_sql(*migration)


@pytest.mark.parametrize(
    ("migration", "unread_count", "expected"),
    [
        (START_CONSUMERS, 0, ""),
        (START_CONSUMERS, 2, "bc"),
        (START_CONSUMERS, None, ""),
        (START_REMAINING_CONSUMERS, 2, "bc"),
        (START_REMAINING_CONSUMERS, None, "abc"),  # a new organisation, which no worker has seen yet
    ],
)
def test_upgrade_starts_where_the_previous_workers_stopped(organisation, register, migration, unread_count, expected):
    register(append_letter)
    record(organisation, "abc")
    migrate_cursor(migration, organisation, unread_count)
    consume_events()
    assert get_letters(organisation) == expected


def test_upgrade_does_not_move_consumers_that_have_started(organisation, register):
    register(append_letter)
    record(organisation, "abc")
    consume_events()
    cursors = EventCursor.objects.values_list("handler", "seq")
    positions = set(cursors.all())
    migrate_cursor(START_REMAINING_CONSUMERS, organisation, unread_count=2)
    assert set(cursors.all()) == positions
