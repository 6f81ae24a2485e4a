"""Performs and journals a rollback that the server's administrator has confirmed."""

from __future__ import annotations

import logging
import signal
import threading
import time
import uuid
from dataclasses import replace

from rollback_portal.runner.local.journal import LocalJournal, LocalRollback
from rollback_portal.runner.local.target import ListedRelease, LocalPlan, LocalStatus, LocalTarget
from rollback_portal.runner.protocol import JobResult, JobStatus, LocalOutcome
from rollback_portal.runner.system.locks import lock_target
from rollback_portal.runner.system.output import JobOutput
from rollback_portal.runner.targets.base import JobRejectedError

logger = logging.getLogger(__name__)


def perform_rollback(
    target: LocalTarget, status: LocalStatus, plan: LocalPlan, output: JobOutput, *, user: str, reason: str
) -> LocalRollback:
    """Switch to the release under the target's lock, and return the finished journal entry.

    `status` is what the user saw when confirming. Raises JobRejectedError or OSError if the switch cannot start.
    """
    journal = LocalJournal(target.state_directory)
    with lock_target(target.create_directory()):
        if _get_reference(target.fetch_status().current) != _get_reference(status.current):
            raise JobRejectedError("The running release has changed in the meantime. Run the command again.")
        # Usually the running release. After a half-finished attempt, it is the release from before that attempt.
        previous = _find_replaced_release(status, journal.find_latest(target))
        entry = LocalRollback(
            id=str(uuid.uuid4()),
            kind=target.kind,
            target=target.name,
            user=user,
            reason=reason,
            previous=previous,
            release=plan.release,
            is_rollback=previous is None or status.is_older(plan.release, previous),  # assumed if `previous` is unknown
            started_at=time.time(),
        )
        with journal.begin(entry):
            result = _switch(target, plan, output)
            message = result.message
            if result.exit_code and not message:
                message = f"The rollback command exited with code {result.exit_code}."
            entry = replace(entry, finished_at=time.time(), outcome=_classify(result), message=message)
            try:
                journal.save(entry)
            except OSError as error:
                logger.error("Could not journal the outcome (%s). It is reported as interrupted.", error.strerror)
    return entry


def _get_reference(release: ListedRelease | None) -> str:
    return release.reference if release else ""


def _find_replaced_release(status: LocalStatus, last_attempt: LocalRollback | None) -> ListedRelease | None:
    """Return the running release or, if the last attempt stopped halfway, the one that it was replacing."""
    if last_attempt is None or last_attempt.outcome not in (LocalOutcome.FAILED, LocalOutcome.INTERRUPTED):
        return status.current
    is_half_switched = status.problem and _get_reference(status.current) in ("", last_attempt.release.reference)
    return last_attempt.previous if is_half_switched else status.current


def _switch(target: LocalTarget, plan: LocalPlan, output: JobOutput) -> JobResult:
    """Run the switch. Ctrl-C and SIGTERM stop it, but a lost SSH connection does not."""
    stop_requested = threading.Event()
    signal.signal(signal.SIGHUP, lambda *_: None)
    for signal_number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(signal_number, lambda *_: stop_requested.set())
    try:
        return target.switch(plan, output, lambda: "It was cancelled." if stop_requested.is_set() else "")
    except JobRejectedError as error:
        return JobResult(JobStatus.REJECTED, str(error))
    except OSError as error:
        return JobResult(JobStatus.FINISHED, f"The runner failed ({error}).", exit_code=1)


def _classify(result: JobResult) -> LocalOutcome:
    if result.status.changed_nothing:
        return LocalOutcome.REJECTED
    if result.status in (JobStatus.STOPPED, JobStatus.INTERRUPTED):
        return LocalOutcome.INTERRUPTED
    return LocalOutcome.SUCCEEDED if result.exit_code == 0 else LocalOutcome.FAILED
