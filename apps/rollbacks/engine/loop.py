"""Advances a run as far as currently possible: acquire the lease, decide, execute one decision, repeat.

`advance` is the engine's entry point. Hints, worker polling and crash recovery all call it, and it is idempotent. When
a run must wait, it releases the lease and sets the next wake time; it never sleeps while holding a lease.
"""

from __future__ import annotations

import errno
import logging
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from uuid import UUID

from django.conf import settings
from django.db import DatabaseError, DataError, connection

from apps.core.clock import database_now
from apps.core.database_errors import log_database_error
from apps.core.exceptions import ApplicationError
from apps.providers.connections import CredentialsWithheldError, DecryptionError
from apps.rollbacks.engine import (
    admission,
    approved_credentials,
    attempts,
    chat_audience,
    late_results,
    manual_actions,
    promotion,
    reconciler,
    release_freezes,
    run_end,
    step_approvals,
    step_start,
    undo,
    verifier,
)
from apps.rollbacks.engine.decisions import (
    AskOperator,
    BeginStep,
    CountBaselineRows,
    Decision,
    Fail,
    Finish,
    Idle,
    PassGate,
    Reconcile,
    RequestApproval,
    Send,
    StartCompensation,
    Undo,
    Verify,
    VerifyUndo,
    Wait,
)
from apps.rollbacks.engine.scheduler import decide, fail_if_optional
from apps.rollbacks.groups import coordinator
from apps.rollbacks.lease.failpoints import failpoint
from apps.rollbacks.lease.lease import Heartbeat, Lease, LeaseLostError, acquire, fenced, release
from apps.rollbacks.lease.leased_run import LeasedRun
from apps.rollbacks.lease.optimistic_writes import StaleStateError
from apps.rollbacks.lifecycle import pause_for_expiry
from apps.rollbacks.models import Attempt
from apps.rollbacks.states import OPEN_ATTEMPT_STATES, RollbackState
from apps.rollbacks.verification import row_counts
from rollback_portal.sdk.contract import ProviderError

logger = logging.getLogger(__name__)


NO_DELAY = 0.0


FREEZE_POLL_SECONDS = 2.0


ERROR_RETRY_SECONDS = 5.0


QUEUE_POLL_SECONDS = 2.0  # poll interval while waiting for another run to end


CONFLICT_RETRY_SECONDS = 0.2


shutting_down = threading.Event()  # another worker resumes the run


class StopAdvancingError(Exception):
    """Control flow: release the lease. `wake_in` is in seconds; None means that only a user action wakes the run."""

    def __init__(self, wake_in: float | None) -> None:
        self.wake_in = wake_in


def advance(rollback_id: UUID) -> bool:
    """Do all work that is currently possible for this run. Return False if its lease cannot be acquired.

    Provider failures and races with other workers never raise; the run's row reflects the result.
    """
    lease = acquire(rollback_id)
    if lease is None:
        return False
    failpoint("leased")  # a fault injection point for tests
    wake_in: float | None = ERROR_RETRY_SECONDS  # seconds until the run is next due; None means only when woken
    group_id = None
    try:
        with Heartbeat(lease) as heartbeat, LeasedRun(lease, heartbeat) as leased_run:
            group_id = leased_run.rollback.group_id
            while not shutting_down.is_set():  # normally ends with StopAdvancingError
                with suppress(StaleStateError):  # the next iteration reloads the run
                    _advance_once(leased_run)
            wake_in = NO_DELAY  # this worker is shutting down, so let another continue at once
    except StopAdvancingError as stop:
        wake_in = stop.wake_in
    except LeaseLostError, attempts.CommitUnknownError:
        return True  # the next lease holder recovers from the stored state
    except StaleStateError:  # from outside the loop, when `LeasedRun` flushes its deferred writes on exit
        wake_in = NO_DELAY
    except ApplicationError as conflict:
        # A user's action conflicted with this worker's. The next call reloads the run.
        logger.info("Rollback %s was modified concurrently; retrying: %s", rollback_id, conflict)
        wake_in = CONFLICT_RETRY_SECONDS
    except Exception as error:
        # Database errors are usually temporary. A DataError would recur on every retry, so it goes to an operator.
        if isinstance(error, DatabaseError) and not isinstance(error, DataError):
            log_database_error(logger, error, f"Advancing rollback {rollback_id}")
            connection.close()
            return True  # the lease expires, and its next holder recovers from the stored state
        try:
            wake_in = _handle_unexpected_error(lease, error, wake_in)
        except LeaseLostError:
            return True
    release(lease, wake_in)
    failpoint("released")
    if wake_in is None and group_id:  # the run has stopped, so its group may be able to start the next stage
        coordinator.coordinate(group_id)
    return True


def _handle_unexpected_error(lease: Lease, error: Exception, wake_in: float | None) -> float | None:
    """Escalate the error to an operator, unless it is a temporary lack of resources, which keeps the delay `wake_in`.

    Return the seconds until the engine should try again, or None if only an operator can make progress.
    """
    if not is_resource_exhaustion(error):
        return _escalate_error(lease, error)
    connection.close()  # a query may have been interrupted
    logger.warning(
        "Rollback %s will retry in %ss: out of system resources (%s).", lease.rollback_id, ERROR_RETRY_SECONDS, error
    )
    return wake_in


def _escalate_error(lease: Lease, error: Exception) -> float | None:
    """If the run is in progress, stop it for an operator and show the error, so that it is never stuck silently.

    Return the seconds until the engine should try again, or None if only an operator can make progress.
    """
    if isinstance(error, CredentialsWithheldError):  # expected: the run continues once the credentials are available
        reason = str(error)
    else:
        logger.exception("Unexpected error while advancing rollback %s; escalating to an operator.", lease.rollback_id)
        error_text = str(error) if isinstance(error, ProviderError | DecryptionError) else type(error).__name__
        reason = f"The run stopped because of an internal error: {error_text}. Operator action is required."
    with fenced(lease) as run:  # locks the run's row, and raises LeaseLostError if another worker has taken over
        if run.state in {RollbackState.RUNNING, RollbackState.CANCELLING}:
            run_end.mark_needs_operator(run, run_end.get_current_step(run), reason)
        needs_operator = run.state == RollbackState.NEEDS_OPERATOR
    # A request with an unknown outcome must still be resolved, even while the run waits for an operator.
    has_open_attempt = Attempt.objects.filter(
        rollback=lease.rollback_id, state__in=sorted(OPEN_ATTEMPT_STATES)
    ).exists()
    if needs_operator and not has_open_attempt:
        return None
    return ERROR_RETRY_SECONDS


def _advance_once(leased_run: LeasedRun) -> None:
    """Reload the run, then admit it from the queue or execute the scheduler's next decision."""
    leased_run.heartbeat.start_phase(seconds=settings.ENGINE_CALL_SECONDS + 10)  # the lease lapses if this hangs
    now = leased_run.refresh()
    run = leased_run.rollback
    if run.state == RollbackState.QUEUED and not run.cancel_requested:
        _admit_or_wait(leased_run)  # raises StopAdvancingError until it is this run's turn
        if not run.pause_requested:
            step_start.begin_run(leased_run)
            return

    # The scheduler also handles a request to cancel or pause a queued run.
    decision = decide(leased_run.snapshot(), now)
    _execute_decision(decision, leased_run)


def _admit_or_wait(leased_run: LeasedRun) -> None:
    """Let a queued run start if it is its turn. Otherwise raise `StopAdvancingError`, so that it waits."""
    run = leased_run.rollback
    if run.group_id:  # the runs of a coordinated rollback start stage by stage
        if not admission.has_stage_started(run):
            raise StopAdvancingError(wake_in=None)  # the coordinator wakes it
        return
    is_admitted = admission.try_admit(leased_run)
    if not is_admitted:
        raise StopAdvancingError(wake_in=QUEUE_POLL_SECONDS)


def _execute_decision(decision: Decision, leased_run: LeasedRun) -> None:
    """Execute one scheduler decision. Raises `StopAdvancingError` if the run must wait."""
    decision = release_freezes.guard_decision(leased_run, decision)
    # The decision is replaced by one that stops the step if the step's credentials may not be used.
    decision = approved_credentials.guard_decision(leased_run, decision)
    decision = chat_audience.guard_decision(leased_run, decision)
    match promotion.guard_decision(leased_run, decision):
        case Reconcile(position):
            _stop_if_delayed(reconciler.reconcile(leased_run, position))
        case BeginStep(position):
            _begin_step(leased_run, position)
        case CountBaselineRows(position):
            row_counts.take_baseline(leased_run, position)
        case RequestApproval(position):
            step_approvals.request_approval(leased_run, position)
        case PassGate(position):  # a step that only waits for approval has been approved
            step_start.pass_gate(leased_run, position)
        case Send(position, part):
            _send_part(leased_run, position, part, "apply")
        case Verify(position):
            leased_run.heartbeat.start_phase(seconds=60)  # the lease lapses if verification hangs for longer
            _stop_if_delayed(verifier.verify(leased_run, position))
        case Fail(position, message, cause):
            verifier.fail_step(leased_run, position, message, cause)
        case AskOperator() as escalation:
            run_end.ask_operator(leased_run, escalation)
            raise StopAdvancingError(wake_in=None)
        case Undo(position, part):
            _send_part(leased_run, position, part, "compensate")
        case VerifyUndo(position):
            leased_run.heartbeat.start_phase(seconds=60)
            _stop_if_delayed(undo.verify(leased_run, position))
        case StartCompensation():
            run_end.start_compensation(leased_run)
        case Finish(state, reason):
            run_end.finish(leased_run, state, reason)
            raise StopAdvancingError(wake_in=None)
        case Wait(until):
            seconds_left = (until - database_now()).total_seconds()
            raise StopAdvancingError(wake_in=max(0.2, seconds_left))  # the minimum prevents a busy loop
        case Idle():
            was_reopened = late_results.reopen_attempt(leased_run)
            if not was_reopened:
                raise StopAdvancingError(wake_in=None)


def _stop_if_delayed(delay_seconds: float) -> None:
    if delay_seconds > NO_DELAY:
        raise StopAdvancingError(delay_seconds)


@contextmanager
def _wait_if_blocked(leased_run: LeasedRun) -> Iterator[None]:
    """Wait for a freeze to be lifted, or pause the run if its approval has expired."""
    try:
        yield
    except attempts.FrozenError:
        run_end.record_blocked_by_freeze(leased_run)
        raise StopAdvancingError(wake_in=FREEZE_POLL_SECONDS)
    except attempts.ApprovalExpiredError:
        with leased_run.fenced_if_unchanged() as run:  # locks the run's row, and raises if it has changed since read
            pause_for_expiry(run)


def _begin_step(leased_run: LeasedRun, position: int) -> None:
    planned_step = leased_run.planned_steps[position]
    with _wait_if_blocked(leased_run):
        if planned_step.is_manual_action:
            manual_actions.require_startable(leased_run.rollback, planned_step)
        step_start.begin_step(leased_run, position)


def _send_part(leased_run: LeasedRun, position: int, part: str, kind: str) -> None:
    """Send one provider request for the step at `position`. `kind` is "apply", or "compensate" to undo the step.

    If the step changes several resources one at a time, such as feature flags, `part` names the resource.
    """
    try:
        with _wait_if_blocked(leased_run):
            if kind == "apply":
                attempts.observe_and_send(leased_run, position, part)
            else:
                attempts.send_attempt(leased_run, position, part, kind)
    except attempts.DriftError as drift:  # the resource was changed outside this run
        # An optional step simply fails. A required one waits for an operator.
        decision = AskOperator(position, str(drift), is_refused=isinstance(drift, attempts.CallRefusedError))
        _execute_decision(fail_if_optional(leased_run.steps[position], decision), leased_run)
    except attempts.BaselineDeniedError as denial:  # the provider refused the read that precedes the change
        _execute_decision(AskOperator(position, str(denial), denial.cause), leased_run)
    except attempts.RunStateChangedError:
        return  # paused or cancelled; the next read decides


RESOURCE_ERRNOS = {
    errno.EMFILE, errno.ENFILE, errno.ENOMEM, errno.EAGAIN, errno.ENOBUFS, errno.ENOSPC, errno.EDQUOT, errno.EFBIG
}  # fmt: skip


def is_resource_exhaustion(error: BaseException) -> bool:
    """Return True if the error is a temporary lack of file descriptors, threads, memory or disk space."""
    if isinstance(error, OSError):
        return error.errno in RESOURCE_ERRNOS
    return isinstance(error, MemoryError) or (isinstance(error, RuntimeError) and "start new thread" in str(error))
