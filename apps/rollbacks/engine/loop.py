"""Advances a rollback as far as possible now: take the lease, decide, do one thing, repeat.

`advance` is the main function of the engine. Hints, the workers' poll and recovery after a crash all call it; twice
does no harm. Where a run must wait, it gives the lease back and sets the time to come again; it never sleeps while
it holds a lease.
"""

from __future__ import annotations

import errno
import logging
import threading
from contextlib import suppress
from uuid import UUID

from django.conf import settings
from django.db import DatabaseError, DataError, connection

from apps.providers.connections.credentials import SealBroken
from apps.rollbacks.engine import (
    admission,
    approved_credentials,
    attempts,
    reconciler,
    run_end,
    step_approvals,
    step_start,
    undo,
    verifier,
)
from apps.rollbacks.engine.decisions import (
    AskAgreement,
    AskPerson,
    Begin,
    CountBefore,
    Decision,
    Fail,
    Finish,
    PassGate,
    Prove,
    ProveUndone,
    PutBack,
    Reconcile,
    Rest,
    Send,
    StartCompensation,
    Wait,
)
from apps.rollbacks.engine.scheduler import decide, go_on_without
from apps.rollbacks.lease.failpoints import failpoint
from apps.rollbacks.lease.lease import Heartbeat, Lease, LeaseLost, acquire, fenced, release
from apps.rollbacks.lease.leased_run import HeldRun
from apps.rollbacks.lease.optimistic_writes import LookAgain
from apps.rollbacks.models import Attempt
from apps.rollbacks.states import OPEN, RollbackState
from apps.rollbacks.verification import row_counts
from apps.timeline.clock import database_now
from apps.timeline.database_errors import log_database_error
from apps.timeline.exceptions import Refused
from rollback_portal.sdk.contract import ProviderError

logger = logging.getLogger(__name__)


AT_ONCE = 0.0


FROZEN_SECONDS = 2.0


TROUBLE_SECONDS = 5.0


TURN_SECONDS = 2.0  # until a run that waits for another one looks whether that has ended


MOVED_SECONDS = 0.2


this_process_ends = threading.Event()  # then another worker goes on after the step


class Stop(Exception):
    """Give the lease back. `wake_in` is in seconds; None: only somebody's deed wakes the run."""

    def __init__(self, wake_in: float | None) -> None:
        self.wake_in = wake_in


def advance(rollback_id: UUID) -> bool:
    """Do whatever can be done now for this rollback. Returns False when somebody else is at it or nothing is to do.

    Never raises for what the outside or another worker does; the row says how it stands.
    """
    lease = acquire(rollback_id)
    if lease is None:
        return False
    failpoint("leased")
    wake_in: float | None = TROUBLE_SECONDS
    try:
        with Heartbeat(lease) as heart, HeldRun(lease, heart) as held:
            while not this_process_ends.is_set():
                with suppress(LookAgain):
                    _one_thing(held)
            wake_in = AT_ONCE
    except Stop as stop:
        wake_in = stop.wake_in
    except (LeaseLost, attempts.CannotTell):
        return True
    except LookAgain:
        wake_in = AT_ONCE
    except Refused as moved:
        # A person moved the run between our look and our write: look again, with nothing of the old look kept.
        logger.info("%s moved on while it was advanced: %s", rollback_id, moved)
        wake_in = MOVED_SECONDS
    except Exception as unforeseen:
        # What Postgres cannot store it would refuse for ever; everything else goes on where the row stands.
        if isinstance(unforeseen, DatabaseError) and not isinstance(unforeseen, DataError):
            log_database_error(logger, unforeseen, f"Advancing rollback {rollback_id}")
            connection.close()
            return True
        if is_shortage(unforeseen):
            connection.close()  # a question to Postgres may have been cut short
            logger.warning("%s waits %s s: this machine is exhausted (%s).", rollback_id, TROUBLE_SECONDS, unforeseen)
        else:
            logger.exception("Advancing %s met something unforeseen; a person is asked.", rollback_id)
            try:
                wake_in = _ask_about(lease, unforeseen)
            except LeaseLost:
                return True
    release(lease, wake_in)
    failpoint("released")
    return True


def _ask_about(lease: Lease, unforeseen: Exception) -> float | None:
    """Never stuck silently: say on the page that the portal itself failed. Returns when to look again, in seconds.

    Only a run that waits for a person rests. An attempt that is still open is cleared up first, so such a run is looked
    at again even then; and one that has not begun yet has no step to ask about, so it is tried again.
    """
    what = str(unforeseen) if isinstance(unforeseen, ProviderError | SealBroken) else type(unforeseen).__name__
    with fenced(lease) as run:
        if run.state in {RollbackState.RUNNING, RollbackState.CANCELLING}:
            reason = f"The portal could not continue: {what}. The run is stopped until somebody decides."
            run_end.put_question(run, run_end.step_to_ask_about(run), reason)
        rests = run.state == RollbackState.NEEDS_OPERATOR
    is_open = Attempt.objects.filter(rollback=lease.rollback_id, state__in=sorted(OPEN)).exists()
    return None if rests and not is_open else TROUBLE_SECONDS


def _one_thing(held: HeldRun) -> None:
    held.heart.phase(settings.ENGINE_CALL_SECONDS + 10)
    now = held.look()
    run = held.rollback
    if run.state == RollbackState.QUEUED and not run.cancel_requested:
        if not admission.take(held):
            raise Stop(TURN_SECONDS)
        if not run.pause_requested:
            step_start.begin_run(held)
            return
    _carry_out(decide(held.view(), now), held)


def _carry_out(decision: Decision, held: HeldRun) -> None:
    match approved_credentials.checked(held, decision):
        case Reconcile(position):
            _go_on(reconciler.reconcile(held, position))
        case Begin(position):
            step_start.begin_step(held, position)
        case CountBefore(position):
            row_counts.count_before(held, position)
        case AskAgreement(position):
            step_approvals.ask_people(held, position)
        case PassGate(position):
            step_start.pass_gate(held, position)
        case Send(position, part):
            _guarded(held, position, part, "apply")
        case Prove(position):
            held.heart.phase(60)
            _go_on(verifier.prove(held, position))
        case Fail(position, message):
            verifier.fail(held, position, message)
        case AskPerson(position, reason):
            run_end.ask_person(held, position, reason)
            raise Stop(None)
        case PutBack(position, part):
            _guarded(held, position, part, "compensate")
        case ProveUndone(position):
            held.heart.phase(60)
            _go_on(undo.prove(held, position))
        case StartCompensation():
            run_end.start_compensation(held)
        case Finish(state, reason):
            run_end.finish(held, state, reason)
            raise Stop(None)
        case Wait(until):
            raise Stop(max(0.2, (until - database_now()).total_seconds()))
        case Rest():
            raise Stop(None)


def _go_on(seconds: float) -> None:
    if seconds > AT_ONCE:
        raise Stop(seconds)


def _guarded(held: HeldRun, position: int, part: str, kind: str) -> None:
    try:
        if kind == "apply":
            attempts.look_then_send(held, position, part)
        else:
            attempts.attempt_once(held, position, part, kind)
    except attempts.Drifted as drift:
        _carry_out(go_on_without(held.steps[position], AskPerson(position, str(drift))), held)
    except attempts.Frozen:
        run_end.hold_for_freeze(held)
        raise Stop(FROZEN_SECONDS)
    except attempts.Gone:
        return  # a pause, a cancellation: the next look at the rows decides


PASSING = {
    errno.EMFILE, errno.ENFILE, errno.ENOMEM, errno.EAGAIN, errno.ENOBUFS, errno.ENOSPC, errno.EDQUOT, errno.EFBIG
}  # fmt: skip


def is_shortage(error: BaseException) -> bool:
    """Say whether an error only means that there are no handles, threads, memory or disk left at the moment."""
    if isinstance(error, OSError):
        return error.errno in PASSING
    return isinstance(error, MemoryError) or (isinstance(error, RuntimeError) and "start new thread" in str(error))
