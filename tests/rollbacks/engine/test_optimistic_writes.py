"""Pipelined writes with optimistic locking: a write based on stale state is rejected, as are those after it."""

from __future__ import annotations

import time
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from django.db import OperationalError, connection

from apps.core.clock import database_now
from apps.rollbacks import events, lifecycle
from apps.rollbacks.engine import attempts, run_end
from apps.rollbacks.engine.decisions import AskOperator
from apps.rollbacks.lease import lease, spool
from apps.rollbacks.lease.call_log import Journal
from apps.rollbacks.lease.lease import LeaseLostError
from apps.rollbacks.lease.leased_run import LeasedRun
from apps.rollbacks.lease.optimistic_writes import MAX_CLOCK_ERROR_SECONDS, DatabaseClock, StaleStateError
from apps.rollbacks.models import Attempt, LogLine, Rollback
from apps.timeline.audit.batch import update
from apps.timeline.audit.verifier import verify_chain
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.models import Event
from rollback_portal.sdk.contract import Outcome, OutcomeKind
from tests.rollbacks.support.leases import start_leased_run

pytestmark = pytest.mark.core

SUCCESS_OUTCOME = Outcome(OutcomeKind.SUCCEEDED, "Done.", status=200)


def write_message(leased_run: LeasedRun, message: str) -> None:
    """Set the first step's message and record an audit event."""
    leased_run.steps[1].message = message
    update(leased_run.steps[1], ("message",))
    record_event(events.STEP_OBSERVED, leased_run.rollback, by=SYSTEM, position=1, message=message)


def write_message_deferred(leased_run: LeasedRun, message: str) -> None:
    """Write the message without waiting for the database's response."""
    leased_run.write(lambda run: write_message(leased_run, message), deferred=True)


def list_logged_messages(leased_run: LeasedRun) -> list[str]:
    """Return the messages that reached the audit log, oldest first."""
    logged_events = Event.objects.filter(
        subject_id=str(leased_run.rollback.pk), kind=events.STEP_OBSERVED.name
    ).order_by("seq")
    return [event.details["message"] for event in logged_events]


def write_intent(leased_run: LeasedRun) -> Attempt:
    """Create an in-flight attempt."""
    return attempts._commit_intent(
        leased_run, 1, "", "apply", leased_run.planned_steps[1].build_call(""), None, Journal()
    )


def test_deferred_writes_are_applied_in_order(rollback: Rollback) -> None:
    leased_run = start_leased_run(rollback)
    with leased_run:
        for number in range(5):
            write_message_deferred(leased_run, str(number))
    assert list_logged_messages(leased_run) == list("01234")
    assert verify_chain(leased_run.rollback.organisation_id).fault is None
    assert leased_run.rollback.steps.get(position=1).message == "4"


def test_writes_are_rejected_after_concurrent_pause(scenario: Any, rollback: Rollback) -> None:
    leased_run = start_leased_run(rollback)
    lifecycle.pause(leased_run.rollback, by=scenario.rae, reason="Look first")
    with pytest.raises(StaleStateError), leased_run:
        write_message_deferred(leased_run, "stale write")
        write_message_deferred(leased_run, "later write")
    assert list_logged_messages(leased_run) == []
    leased_run.refresh()
    assert leased_run.rollback.pause_requested
    assert leased_run.steps[1].message == ""


def test_operator_request_is_dropped_after_concurrent_cancellation(scenario: Any, rollback: Rollback) -> None:
    leased_run = start_leased_run(rollback)
    lifecycle.cancel(leased_run.rollback, by=scenario.rae, reason="We changed our mind")
    with pytest.raises(StaleStateError):
        run_end.ask_operator(leased_run, AskOperator(1, "Production is not what the plan was made for."))
    assert Rollback.objects.get(pk=leased_run.rollback.pk).state == "cancelling"


def test_concurrently_resumed_run_is_not_paused(scenario: Any, rollback: Rollback) -> None:
    leased_run = start_leased_run(rollback)
    leased_run.refresh()  # this refresh still uses the state just written
    lifecycle.pause(leased_run.rollback, by=scenario.rae, reason="Look first")
    leased_run.refresh()
    lifecycle.resume(leased_run.rollback, by=scenario.rae, reason="Continue")
    with pytest.raises(StaleStateError):
        run_end.finish(leased_run, "paused", "")
    assert Rollback.objects.get(pk=leased_run.rollback.pk).state == "running"


def test_rejected_outcome_is_rewritten_and_keeps_concurrent_pause(scenario: Any, rollback: Rollback) -> None:
    leased_run = start_leased_run(rollback)
    with pytest.raises(StaleStateError), leased_run:
        attempt = write_intent(leased_run)
        lifecycle.pause(leased_run.rollback, by=scenario.rae, reason="Look first")
        leased_run.rollback.pause_requested = False  # stale state at response time
        attempts._record_outcome(leased_run, attempt, SUCCESS_OUTCOME, Journal())
        write_message_deferred(leased_run, "later write")
    assert Attempt.objects.get(pk=attempt.pk).state == "succeeded"
    assert leased_run.rollback.steps.get(position=1).state == "verifying"
    assert list_logged_messages(leased_run) == []
    assert Rollback.objects.get(pk=leased_run.rollback.pk).pause_requested


def test_intent_after_rejected_outcome_is_dropped_but_outcome_is_written(scenario: Any, rollback: Rollback) -> None:
    leased_run = start_leased_run(rollback)
    with pytest.raises(StaleStateError), leased_run:
        attempt = write_intent(leased_run)
        lifecycle.pause(leased_run.rollback, by=scenario.rae, reason="Look first")
        leased_run.rollback.pause_requested = False  # stale state at response time
        attempts._record_outcome(leased_run, attempt, SUCCESS_OUTCOME, Journal())
        write_intent(leased_run)
    assert Attempt.objects.get(rollback=leased_run.rollback).state == "succeeded"
    assert Event.objects.filter(subject_id=str(leased_run.rollback.pk), kind=events.ATTEMPT_INTENDED.name).count() == 1


def test_log_line_is_renumbered_on_conflict(rollback: Rollback) -> None:
    leased_run, journal = start_leased_run(rollback), Journal()
    line_number = next(leased_run._line_numbers)
    # Another transaction has already taken the number that this worker will use next.
    LogLine.objects.create(
        organisation_id=leased_run.rollback.organisation_id,
        rollback=leased_run.rollback,
        position=1,
        number=line_number + 1,
        at=database_now(),
        text="From a transaction that was presumed lost",
    )
    journal.add_line("Ours")
    with leased_run:
        leased_run.write(lambda run: leased_run.write_log_lines(journal, 1))
    assert list(LogLine.objects.order_by("number").values_list("text", flat=True))[-1].endswith("Ours")


def test_outcome_with_stale_fence_is_spooled_instead_of_written(rollback: Rollback) -> None:
    leased_run = start_leased_run(rollback)
    with pytest.raises(LeaseLostError), leased_run:
        attempt = write_intent(leased_run)
        # Another worker takes over the run.
        Rollback.objects.filter(pk=leased_run.rollback.pk).update(lease_expires_at=None)
        assert lease.acquire(leased_run.rollback.pk)
        attempts._record_outcome(leased_run, attempt, SUCCESS_OUTCOME, Journal())
    assert Attempt.objects.get(pk=attempt.pk).state == "in_flight"
    assert (spool.get_spool_dir() / f"{attempt.pk}.json").exists()
    assert spool.import_results() == 1


def test_outcome_is_spooled_when_database_connection_breaks(rollback: Rollback) -> None:
    leased_run = start_leased_run(rollback)
    with leased_run:
        attempt = write_intent(leased_run)
        connection.connection.pgconn.finish()
        attempts._record_outcome(leased_run, attempt, SUCCESS_OUTCOME, Journal())
        with pytest.raises(OperationalError):
            leased_run.flush()
    assert (spool.get_spool_dir() / f"{attempt.pk}.json").exists()
    assert spool.import_results() == 1


def test_write_callback_that_reads_runs_in_transaction(rollback: Rollback) -> None:
    leased_run = start_leased_run(rollback)
    line_counts = []

    def write_and_read(run: Rollback) -> None:
        write_message(leased_run, "message")
        line_counts.append(LogLine.objects.filter(rollback=run).count())
        assert connection.in_atomic_block

    with leased_run:
        leased_run.write(write_and_read)
    assert len(line_counts) == 1
    assert list_logged_messages(leased_run) == ["message"]


def test_query_sees_deferred_writes(rollback: Rollback) -> None:
    leased_run = start_leased_run(rollback)
    with leased_run:
        write_message_deferred(leased_run, "message")
        assert list_logged_messages(leased_run) == ["message"]


def test_skewed_clock_estimate_is_rejected_and_corrected(rollback: Rollback) -> None:
    leased_run = start_leased_run(rollback)
    with leased_run:
        for skew in (timedelta(hours=1), -timedelta(hours=1)):
            leased_run._clock = DatabaseClock()
            leased_run._clock.add_sample(database_now() + skew, time.monotonic())
            leased_run.write(lambda run: write_message(leased_run, "message"))
            assert abs(leased_run.refresh() - datetime.now(UTC)) < timedelta(minutes=1)
    assert list_logged_messages(leased_run) == ["message", "message"]


def test_clock_estimate_is_never_ahead_and_lags_little(scenario: Any) -> None:
    clock = DatabaseClock()
    for _ in range(20):
        requested_at = time.monotonic()
        clock.add_sample(database_now(), requested_at)
        estimated, actual = clock.now(), database_now()
        assert estimated <= actual
        if clock.is_synchronised:
            assert actual - estimated < timedelta(seconds=MAX_CLOCK_ERROR_SECONDS + time.monotonic() - requested_at)


def test_slow_response_does_not_calibrate_clock(scenario: Any) -> None:
    clock = DatabaseClock()
    clock.add_sample(database_now(), time.monotonic() - 0.1)  # the reading is uncertain by 100 ms
    assert not clock.is_synchronised
    clock.add_sample(database_now(), time.monotonic())
    assert clock.is_synchronised
