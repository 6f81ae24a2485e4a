"""Writing without asking first: what was not as it was known is never written, and nothing that follows it either."""

from __future__ import annotations

import time
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from django.db import OperationalError, connection

from apps.rollbacks import events, lifecycle
from apps.rollbacks.engine import attempts, run_end
from apps.rollbacks.lease import lease, spool
from apps.rollbacks.lease.call_log import Journal
from apps.rollbacks.lease.lease import LeaseLost
from apps.rollbacks.lease.leased_run import HeldRun
from apps.rollbacks.lease.optimistic_writes import WELL_KNOWN, Clock, LookAgain
from apps.rollbacks.models import Attempt, LogLine, Rollback
from apps.timeline.audit.batch import update
from apps.timeline.audit.verifier import verify
from apps.timeline.audit_log import SYSTEM, record
from apps.timeline.clock import database_now
from apps.timeline.models import Event
from rollback_portal.sdk.contract import Outcome, OutcomeKind
from tests.rollbacks.test_leases import held_by

DONE = Outcome(OutcomeKind.SUCCEEDED, "Done.", status=200)


def say(held: HeldRun, message: str) -> None:
    """Write a message on the first step, and tell of it."""
    held.steps[1].message = message
    update(held.steps[1], ("message",))
    record(events.SERVING, held.rollback, by=SYSTEM, position=1, message=message)


def later(held: HeldRun, message: str) -> None:
    """Write it without waiting for the answer."""
    held.write(lambda run: say(held, message), later=True)


def told(held: HeldRun) -> list[str]:
    """Return what the record holds of these messages."""
    rows = Event.objects.filter(subject_id=str(held.rollback.pk), kind=events.SERVING.name).order_by("seq")
    return [event.details["message"] for event in rows]


def intended(held: HeldRun) -> Attempt:
    """Let an attempt be under way."""
    return attempts._intend(held, 1, "", "apply", held.planned[1].call(""), None, Journal())


def test_what_is_sent_without_waiting_is_written_in_its_order(stage: Any) -> None:
    held = held_by(stage)
    with held:
        for number in range(5):
            later(held, str(number))
    assert told(held) == list("01234")
    assert verify(held.rollback.organisation_id)[1] is None
    assert held.rollback.steps.get(position=1).message == "4"


def test_nothing_is_written_once_somebody_has_decided_something(stage: Any) -> None:
    held = held_by(stage)
    lifecycle.pause(held.rollback, by=stage.rae, reason="Look first")
    with pytest.raises(LookAgain), held:
        later(held, "refused")
        later(held, "sent after it")
    assert told(held) == []
    held.look()
    assert held.rollback.pause_requested
    assert held.steps[1].message == ""


def test_a_question_that_was_overtaken_by_a_cancellation_is_not_put(stage: Any) -> None:
    held = held_by(stage)
    lifecycle.cancel(held.rollback, by=stage.rae, reason="We changed our mind")
    with pytest.raises(LookAgain):
        run_end.ask_person(held, 1, "Production is not what the plan was made for.")
    assert Rollback.objects.get(pk=held.rollback.pk).state == "cancelling"


def test_a_run_that_was_resumed_meanwhile_does_not_come_to_rest(stage: Any) -> None:
    held = held_by(stage)
    held.look()  # this one still knows what was written a moment ago
    lifecycle.pause(held.rollback, by=stage.rae, reason="Look first")
    held.look()
    lifecycle.resume(held.rollback, by=stage.rae, reason="Go on")
    with pytest.raises(LookAgain):
        run_end.finish(held, "paused", "")
    assert Rollback.objects.get(pk=held.rollback.pk).state == "running"


def test_an_outcome_that_was_refused_is_written_again_beside_what_was_decided(stage: Any) -> None:
    held = held_by(stage)
    with pytest.raises(LookAgain), held:
        attempt = intended(held)
        lifecycle.pause(held.rollback, by=stage.rae, reason="Look first")
        held.rollback.pause_requested = False  # as it was known when the answer came
        attempts._write_down(held, attempt, DONE, Journal())
        later(held, "sent after it")
    assert Attempt.objects.get(pk=attempt.pk).state == "succeeded"
    assert held.rollback.steps.get(position=1).state == "verifying"
    assert told(held) == []
    assert Rollback.objects.get(pk=held.rollback.pk).pause_requested


def test_an_intent_that_follows_a_refused_outcome_is_not_written_and_the_outcome_is(stage: Any) -> None:
    held = held_by(stage)
    with pytest.raises(LookAgain), held:
        attempt = intended(held)
        lifecycle.pause(held.rollback, by=stage.rae, reason="Look first")
        held.rollback.pause_requested = False  # as it was known when the answer came
        attempts._write_down(held, attempt, DONE, Journal())
        intended(held)
    assert Attempt.objects.get(rollback=held.rollback).state == "succeeded"
    assert Event.objects.filter(subject_id=str(held.rollback.pk), kind=events.ATTEMPT_INTENDED.name).count() == 1


def test_a_line_that_somebody_else_has_numbered_is_numbered_anew(stage: Any) -> None:
    held, journal = held_by(stage), Journal()
    taken = next(held._lines)
    LogLine.objects.create(
        organisation_id=held.rollback.organisation_id, rollback=held.rollback, position=1, number=taken + 1,
        at=database_now(), text="From a transaction that was taken for lost",
    )  # fmt: skip
    journal.note("Ours")
    with held:
        held.write(lambda run: held.write_lines(journal, 1))
    assert list(LogLine.objects.order_by("number").values_list("text", flat=True))[-1].endswith("Ours")


def test_an_outcome_of_an_older_fence_is_kept_and_not_written(stage: Any) -> None:
    held = held_by(stage)
    with pytest.raises(LeaseLost), held:
        attempt = intended(held)
        Rollback.objects.filter(pk=held.rollback.pk).update(lease_expires_at=None)
        assert lease.acquire(held.rollback.pk)
        attempts._write_down(held, attempt, DONE, Journal())
    assert Attempt.objects.get(pk=attempt.pk).state == "in_flight"
    assert (spool.folder() / f"{attempt.pk}.json").exists()
    assert spool.bring_in() == 1


def test_an_outcome_is_kept_when_the_line_to_postgres_breaks(stage: Any) -> None:
    held = held_by(stage)
    with held:
        attempt = intended(held)
        connection.connection.pgconn.finish()
        attempts._write_down(held, attempt, DONE, Journal())
        with pytest.raises(OperationalError):
            held.settle()
    assert (spool.folder() / f"{attempt.pk}.json").exists()
    assert spool.bring_in() == 1


def test_a_deed_that_asks_is_done_in_a_transaction_that_sees_everything(stage: Any) -> None:
    held = held_by(stage)
    seen = []

    def deed(run: Rollback) -> None:
        say(held, "said")
        seen.append(LogLine.objects.filter(rollback=run).count())
        assert connection.in_atomic_block

    with held:
        held.write(deed)
    assert len(seen) == 1
    assert told(held) == ["said"]


def test_whoever_asks_something_else_sees_what_was_sent(stage: Any) -> None:
    held = held_by(stage)
    with held:
        later(held, "said")
        assert told(held) == ["said"]


def test_the_time_is_refused_when_it_is_not_the_databases(stage: Any) -> None:
    held = held_by(stage)
    with held:
        for wrong in (timedelta(hours=1), -timedelta(hours=1)):
            held._clock = Clock()
            held._clock.told(database_now() + wrong, time.monotonic())
            held.write(lambda run: say(held, "said"))
            assert abs(held.look() - datetime.now(UTC)) < timedelta(minutes=1)
    assert told(held) == ["said", "said"]


def test_our_reckoning_of_the_time_is_never_ahead_and_at_most_a_little_behind(stage: Any) -> None:
    clock = Clock()
    for _ in range(20):
        asked_at = time.monotonic()
        clock.told(database_now(), asked_at)
        reckoned, true = clock.now(), database_now()
        assert reckoned <= true
        if clock.is_known:
            assert true - reckoned < timedelta(seconds=WELL_KNOWN + time.monotonic() - asked_at)


def test_a_slow_answer_does_not_say_what_time_it_is(stage: Any) -> None:
    clock = Clock()
    clock.told(database_now(), time.monotonic() - 0.1)  # where it lay in this tenth of a second, nobody knows
    assert not clock.is_known
    clock.told(database_now(), time.monotonic())
    assert clock.is_known
