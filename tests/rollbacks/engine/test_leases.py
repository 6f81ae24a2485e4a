"""Run leases: takeover from dead workers, fencing of suspended workers, and lockout of outdated code."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from django.db import DatabaseError, transaction
from django.db.models.functions import Now

from apps.core.clock import database_now
from apps.rollbacks import events, lifecycle
from apps.rollbacks.engine import attempts, loop, worker
from apps.rollbacks.engine.run_end import mark_needs_operator
from apps.rollbacks.engine.step_start import begin_run
from apps.rollbacks.lease import lease as leases
from apps.rollbacks.lease.call_log import Journal
from apps.rollbacks.lease.leased_run import LeasedRun
from apps.rollbacks.models import Attempt, Rollback
from apps.timeline.audit_log import SYSTEM, record_event
from tests.rollbacks.support.leases import start_leased_run
from tests.rollbacks.support.provider_faults import ONLY_HOSTING

pytestmark = pytest.mark.core


@pytest.fixture
def child_process() -> Iterator[subprocess.Popen[bytes]]:
    """An idle subprocess that runs until it is killed."""
    process = subprocess.Popen([sys.executable, "-c", "input()"], stdin=subprocess.PIPE)
    yield process
    process.kill()
    process.communicate()


def get_lease_owner(process: subprocess.Popen[bytes]) -> str:
    """Return the lease owner ID that `process` would have: host|boot|namespace|pid|start time."""
    host_parts = leases.get_owner_id().split("|")[:3]
    return "|".join((*host_parts, str(process.pid), leases.get_process_start_time(process.pid)))


def set_expired_lease(rollback: Rollback, owner: str) -> None:
    """Give the run a lease that belongs to `owner` and has just expired."""
    Rollback.objects.filter(pk=rollback.pk).update(lease_owner=owner, lease_expires_at=Now() - timedelta(seconds=1))


def test_suspended_worker_is_killed_before_takeover(rollback: Rollback, child_process: Any) -> None:
    child_process.send_signal(signal.SIGSTOP)
    os.waitid(os.P_PID, child_process.pid, os.WSTOPPED)
    set_expired_lease(rollback, get_lease_owner(child_process))
    assert leases.acquire(rollback.pk)
    assert child_process.wait(5) == -signal.SIGKILL


def test_running_worker_with_expired_lease_is_not_killed(rollback: Rollback, child_process: Any) -> None:
    set_expired_lease(rollback, get_lease_owner(child_process))
    assert leases.acquire(rollback.pk)
    assert child_process.poll() is None


@pytest.mark.parametrize("changed_index", [0, 1, 2, 4], ids=["host", "boot", "namespace", "start time"])
def test_unrelated_process_is_not_mistaken_for_suspended_worker(child_process: Any, changed_index: int) -> None:
    child_process.send_signal(signal.SIGSTOP)
    os.waitid(os.P_PID, child_process.pid, os.WSTOPPED)
    parts = get_lease_owner(child_process).split("|")
    parts[changed_index] = "1"
    assert not leases.kill_if_suspended("|".join(parts))
    assert Path(f"/proc/{child_process.pid}").exists()
    assert leases.get_process_start_time(child_process.pid)


def test_zombie_process_counts_as_dead(child_process: Any) -> None:
    owner = get_lease_owner(child_process)
    assert not leases.is_confirmed_dead(owner)
    child_process.kill()
    os.waitid(os.P_PID, child_process.pid, os.WEXITED | os.WNOWAIT)
    assert leases.is_confirmed_dead(owner)


@pytest.mark.parametrize("is_dead", [False, True], ids=["may be alive", "confirmed dead"])
def test_in_flight_attempt_is_reconciled_only_after_worker_cannot_send(
    scenario: Any, rollback: Rollback, child_process: Any, is_dead: bool
) -> None:
    leased_run = start_leased_run(
        rollback, get_lease_owner(child_process) if is_dead else "another-host|boot|namespace|7|7"
    )
    planned_step = leased_run.planned_steps[1]
    attempts._commit_intent(leased_run, 1, "", "apply", planned_step.build_call(""), None, Journal())
    if is_dead:
        child_process.kill()
        child_process.wait(5)
    released_at = database_now()
    leases.release(leased_run.lease, 0)
    assert loop.advance(leased_run.rollback.pk)
    attempt = Attempt.objects.get(rollback=leased_run.rollback)
    assert attempt.state == "ambiguous"
    # A dead worker can no longer send. One that may be alive can send until the attempt's deadline.
    quiet_since = attempt.evidence["quiet_since"]
    assert (
        (quiet_since < attempt.send_before.isoformat()) if is_dead else (quiet_since == attempt.send_before.isoformat())
    )
    assert quiet_since >= released_at.isoformat()
    assert [entry for entry in scenario.outside.journal("vercel") if entry["method"] == "POST"] == []


def test_older_schema_epoch_cannot_acquire_lease_and_logs_once(
    rollback: Rollback, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    leases._log_epoch_mismatch.cache_clear()
    with monkeypatch.context() as patch:
        patch.setattr(leases, "SCHEMA_EPOCH", 1)
        assert leases.acquire(rollback.pk) is None
        assert leases.acquire(rollback.pk) is None
    messages = [log_record.message for log_record in caplog.records if "schema epoch" in log_record.message]
    assert len(messages) == 1
    rollback.refresh_from_db()
    assert (rollback.fence, rollback.lease_owner) == (0, "")
    assert leases.acquire(rollback.pk)


def test_code_without_schema_epoch_cannot_acquire_lease(rollback: Rollback) -> None:
    with pytest.raises(DatabaseError) as exc_info, transaction.atomic():
        Rollback.objects.filter(pk=rollback.pk).update(fence=1, lease_owner="old")
    assert getattr(exc_info.value.__cause__, "sqlstate", "") == "RG014"  # schema epoch mismatch


def test_leased_run_reloads_steps_after_external_change(rollback: Rollback) -> None:
    leased_run = start_leased_run(rollback)
    cached_steps = leased_run.steps
    leased_run.refresh()
    leased_run.refresh()
    assert leased_run.steps is cached_steps
    with transaction.atomic():
        step = leased_run.rollback.steps.get(position=1)
        step.message = "Changed externally"
        step.save(update_fields=["message"])
    leased_run.refresh()
    assert leased_run.steps[1].message == "Changed externally"


def test_step_that_is_not_running_is_never_sent(rollback: Rollback) -> None:
    leased_run = start_leased_run(rollback)
    with leased_run.fenced():
        leased_run.steps[1].state = "unknown"
        leased_run.steps[1].save(update_fields=["state"])

        record_event(events.STEP_ACCEPTED, leased_run.rollback, by=SYSTEM, position=1)
    with pytest.raises(attempts.RunStateChangedError):
        attempts._commit_intent(leased_run, 1, "", "apply", leased_run.planned_steps[1].build_call(""), None, Journal())
    assert not Attempt.objects.filter(rollback=leased_run.rollback).exists()


@pytest.mark.parametrize("action", ["cancel", "resume"])
def test_wakeup_during_lease_release_is_not_lost(
    scenario: Any, rollback: Rollback, monkeypatch: pytest.MonkeyPatch, action: str
) -> None:
    lifecycle.pause(rollback, by=scenario.rae, reason="Look first")
    release = loop.release

    def act_then_release(lease: leases.Lease, wake_in: float | None) -> None:
        getattr(lifecycle, action)(rollback, by=scenario.rae, reason="Enough")
        release(lease, wake_in)

    with monkeypatch.context() as patch:
        patch.setattr(loop, "release", act_then_release)
        loop.advance(rollback.pk)
    assert rollback.pk in worker.list_due_run_ids()
    assert scenario.run(rollback).state == {"cancel": "cancelled", "resume": "succeeded"}[action]


def test_run_is_due_immediately_after_worker_dies(rollback: Rollback, child_process: Any) -> None:
    lease = leases.acquire(rollback.pk)
    assert lease
    Rollback.objects.filter(pk=rollback.pk).update(lease_owner=get_lease_owner(child_process))
    assert rollback.pk not in worker.list_due_run_ids()
    child_process.kill()
    child_process.wait(5)
    assert leases.release_dead_owners() == 1
    assert rollback.pk in worker.list_due_run_ids()


def test_run_cancelled_just_before_start_ends_cancelled(scenario: Any, rollback: Rollback) -> None:
    lease = leases.acquire(rollback.pk)
    assert lease
    leased_run = LeasedRun(lease, leases.Heartbeat(lease))
    leased_run.refresh()
    lifecycle.cancel(rollback, by=scenario.rae, reason="The fix is out")
    begin_run(leased_run)
    assert leased_run.rollback.state == "cancelling"
    leases.release(lease, 0)
    rollback = scenario.run(rollback)
    assert (rollback.state, rollback.reason) == ("cancelled", "The fix is out. Completed: none. Not completed: step 1.")


def test_outcome_is_written_to_reloaded_attempt_row(
    scenario: Any, rollback: Rollback, monkeypatch: pytest.MonkeyPatch
) -> None:
    intend = attempts._commit_intent

    def intend_and_force_reload(leased_run: LeasedRun, *args: Any) -> Attempt:
        attempt = intend(leased_run, *args)
        leased_run._loaded_version = None
        return attempt

    monkeypatch.setattr(attempts, "_commit_intent", intend_and_force_reload)
    assert scenario.run(rollback).state == "succeeded"
    assert list(Attempt.objects.filter(rollback=rollback).values_list("state", flat=True)) == ["succeeded"]


def test_run_stuck_during_cancellation_can_be_cancelled_again(scenario: Any, rollback: Rollback) -> None:
    lifecycle.cancel(rollback, by=scenario.rae, reason="The fix is out")
    with transaction.atomic():
        locked_rollback = lifecycle.lock(rollback)
        mark_needs_operator(
            locked_rollback, locked_rollback.steps.get(position=1), "The run stopped because of an internal error."
        )
    lifecycle.cancel(rollback, by=scenario.rae, reason="Once more")
    assert scenario.run(rollback).state == "cancelled"


def raise_thread_limit_error(*_: Any) -> None:
    """Raise the error that Python raises when the host, container or user thread limit is reached."""
    raise RuntimeError("can't start new thread")


def test_thread_exhaustion_reschedules_run_without_operator(
    scenario: Any, rollback: Rollback, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(leases.threading.Thread, "start", raise_thread_limit_error)
        assert loop.advance(rollback.pk)
    rollback.refresh_from_db()
    assert (rollback.state, rollback.lease_owner) == ("queued", "")
    assert rollback.wake_at is not None, "the run must be rescheduled"
    Rollback.objects.filter(pk=rollback.pk).update(wake_at=Now())
    assert scenario.run(rollback).state == "succeeded"


def test_internal_error_before_start_is_retried(scenario: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    def raise_error(*_: Any) -> None:
        raise ZeroDivisionError

    rollback = scenario.approve(scenario.propose(ONLY_HOSTING))
    with monkeypatch.context() as patch:
        patch.setattr(loop.step_start, "begin_run", raise_error)
        assert loop.advance(rollback.pk)
    rollback.refresh_from_db()
    assert rollback.state == "queued"
    assert rollback.wake_at is not None, "the run must be rescheduled because no operator was called"
    Rollback.objects.filter(pk=rollback.pk).update(wake_at=Now())
    assert scenario.run(rollback).state == "succeeded"
