"""Verifies delivered jobs, drops duplicates, and gives each new job a thread until its result is acknowledged."""

from __future__ import annotations

import logging
import re
import threading
import time
from collections.abc import Callable
from functools import partial
from typing import Any

from rollback_portal.runner import protocol
from rollback_portal.runner.agent import reporting
from rollback_portal.runner.agent.execution import MAX_CLOCK_SKEW_SECONDS, JobExecutor
from rollback_portal.runner.agent.journal import Journal, JournalState
from rollback_portal.runner.agent.portal_client import PortalClient
from rollback_portal.runner.protocol import InvalidSignatureError, JobEnvelope, JobResult, JobStatus

logger = logging.getLogger(__name__)

MAX_OPEN_READS, MAX_OPEN_JOBS = 64, 128  # further jobs stay queued in the portal
READ_DELIVERY_SECONDS = 30.0  # no one waits longer for the result of a read
_JOB_ID_RE = re.compile(r"[A-Za-z0-9_-]{1,64}")  # used in file names and URLs


class JobDispatcher:
    """Tracks the open jobs: those received whose results are not yet acknowledged."""

    def __init__(self, executor: JobExecutor, client: PortalClient, journal: Journal, signing_key: bytes) -> None:
        self._executor = executor
        self._client = client
        self._journal = journal
        self._signing_key = signing_key
        self._changed = threading.Condition()  # guards the two sets below, and signals when a job leaves one
        self._open_ids: set[str] = set()  # jobs that are running or still delivering their result
        self._running_ids: set[str] = set()
        # Detects redelivered jobs, including read-only ones, which are not written to the journal.
        self._expiry_by_seen_id: dict[str, float] = {}

    def list_open_ids(self) -> list[str]:
        """Return the IDs that the portal need not deliver again."""
        with self._changed:
            return sorted(self._open_ids)

    def count_running(self) -> int:
        """Return the number of jobs that have no result yet."""
        with self._changed:
            return len(self._running_ids)

    def wait_until_finished(self, timeout_seconds: float) -> bool:
        """Wait until every job has a result. Return False on timeout."""
        with self._changed:
            return self._changed.wait_for(lambda: not self._running_ids, timeout_seconds)

    def wait_until_reported(self, timeout_seconds: float) -> bool:
        """Wait until every result is acknowledged. Return False on timeout."""
        with self._changed:
            return self._changed.wait_for(lambda: not self._open_ids, timeout_seconds)

    def recover(self) -> None:
        """Report the jobs that an earlier process left in the journal. None of them runs again."""
        for job_id, result in self._journal.recover():
            logger.warning("Job %s: recovered from the journal as %s.", job_id, result.status)
            self._start_job_thread(job_id, partial(self._report_mutation, job_id, result))

    def accept(self, message: Any) -> bool:
        """Start handling a message from a poll. Return False if it was dropped. Only the poll thread calls this."""
        envelope = self._verify(message)
        if envelope is None:
            return False
        if envelope.id in self._expiry_by_seen_id or envelope.id in self._journal:
            logger.warning("Job %s: ignored, because it was delivered before.", envelope.id)
            return False
        # Both limits apply to the total of unfinished jobs. The lower one leaves room for jobs that make changes.
        max_open_jobs = MAX_OPEN_READS if envelope.job.read_only else MAX_OPEN_JOBS
        if len(self.list_open_ids()) >= max_open_jobs:
            return False  # the job stays queued in the portal
        self._remember(envelope)
        with self._changed:
            self._running_ids.add(envelope.id)
        self._start_job_thread(envelope.id, partial(self._handle, envelope))
        return True

    def _verify(self, message: Any) -> JobEnvelope | None:
        """Return the message's envelope if it is correctly signed and well formed. Otherwise log and return None."""
        try:
            envelope = protocol.verify(message, self._signing_key)
            if _JOB_ID_RE.fullmatch(envelope.id) and isinstance(envelope.expires_at, int | float):
                return envelope
        except InvalidSignatureError:
            logger.error("Ignored a job with an invalid signature.")
            return None
        except (ValueError, TypeError, KeyError, AttributeError) as error:
            logger.debug("Could not parse a job: %s", type(error).__name__)
        # Either parsing failed, or the ID or the expiry time is malformed.
        logger.error("Ignored a job that this version cannot read. Upgrade the runner to the portal's version.")
        return None

    def _remember(self, envelope: JobEnvelope) -> None:
        """Record the job's ID to detect a redelivery, and forget the jobs that would now be rejected as expired."""
        # A job is accepted for up to MAX_CLOCK_SKEW_SECONDS after it expires. Twice that leaves a safety margin.
        cutoff = time.time() - 2 * MAX_CLOCK_SKEW_SECONDS
        self._expiry_by_seen_id = {key: expiry for key, expiry in self._expiry_by_seen_id.items() if expiry > cutoff}
        # A job that arrives already expired is remembered from now, so that it is not forgotten immediately.
        self._expiry_by_seen_id[envelope.id] = max(envelope.expires_at, time.time())

    def _start_job_thread(self, job_id: str, handle: Callable[[], None]) -> None:
        """Run `handle` in a new thread. Until it returns, the job is in `_open_ids`, so it is not delivered again."""

        def handle_and_close() -> None:
            try:
                handle()
            finally:
                with self._changed:
                    self._open_ids.discard(job_id)
                    self._running_ids.discard(job_id)  # already removed, unless `handle` raised
                    self._changed.notify_all()

        with self._changed:
            self._open_ids.add(job_id)
        threading.Thread(target=handle_and_close, name=f"job-{job_id}", daemon=True).start()

    def _handle(self, envelope: JobEnvelope) -> None:
        """Run a job and deliver its result. A job that changes something is also recorded in the journal."""
        job = envelope.job
        target = f"{job.kind}.{job.target}"
        label = f"{job.operation!r} on {target!r}"
        log_level = logging.DEBUG if job.read_only else logging.INFO
        logger.log(log_level, "Job %s: received %s.", envelope.id, label)
        result = self._executor.run(envelope)
        if not job.read_only:
            self._write_journal(envelope.id, JournalState.FINISHED, result)
        _log_result(envelope, label, result)
        with self._changed:
            self._running_ids.discard(envelope.id)
            self._changed.notify_all()

        # A read's result is dropped after a deadline. A change's result is retried until the portal answers.
        if job.read_only:
            deadline = time.monotonic() + READ_DELIVERY_SECONDS
            reporting.deliver_result(self._client, envelope.id, result, deadline=deadline)
        else:
            self._report_mutation(envelope.id, result)

    def _report_mutation(self, job_id: str, result: JobResult) -> None:
        reporting.deliver_result(self._client, job_id, result, claim=self._journal.read_claim(job_id))
        self._write_journal(job_id, JournalState.ACKNOWLEDGED)

    def _write_journal(self, job_id: str, state: JournalState, result: JobResult | None = None) -> None:
        """Write an entry after the job has ended. On failure the earlier entry still prevents a second run."""
        try:
            self._journal.write(job_id, state, result)
        except OSError as error:
            logger.error("Job %s: could not write the journal (%s).", job_id, error.strerror)


def _log_result(envelope: JobEnvelope, label: str, result: JobResult) -> None:
    is_success = result.status is JobStatus.FINISHED and not result.exit_code
    if not is_success:
        level = logging.WARNING
    elif envelope.job.read_only:
        level = logging.DEBUG
    else:
        level = logging.INFO
    outcome = result.status if result.exit_code is None else f"{result.status} with exit code {result.exit_code}"
    summary = f"{label} ended as {outcome}. {result.message}"
    single_line = " ".join(summary.split())
    logger.log(level, "Job %s: %s", envelope.id, single_line)
