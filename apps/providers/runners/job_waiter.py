"""Follows one queued job in the thread that sent it: grants its start, relays its output and collects its result.

Only this thread can grant the start, so a job whose worker has died never starts.
"""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any, NamedTuple

from django.db import DatabaseError, InterfaceError, connection
from django.db.models.functions import Now, Substr

from apps.core.clock import clock_timestamp
from apps.core.database_errors import log_database_error
from apps.providers import encryption
from apps.providers.models import JobState, RunnerJob
from apps.providers.runners import jobs
from rollback_portal.sdk.outcomes import sanitise_text
from rollback_portal.sdk.runners import JobAttempt, JobKind, JobResult, JobStatus

logger = logging.getLogger(__name__)

FALLBACK_POLL_SECONDS = 0.5  # also how often the attempt's stop reason is checked
READ_PICKUP_TIMEOUT = timedelta(seconds=5)
MAX_REPORTED_LINES = 20  # of each chunk; the job's row has the whole output
DATABASE_ERROR_MESSAGE = "The portal's database was unavailable."
NOT_PERMITTED_MESSAGE = "The job was no longer permitted to start: the run was frozen, stopped or taken over."


class JobRow(NamedTuple):
    """The columns of a job that change while it runs. `now` is the database's time."""

    state: str
    result: dict[str, Any]
    encrypted_response: str
    delivered_at: datetime | None
    last_contact_at: datetime  # set once the job has started
    now: datetime
    new_output: str


@contextmanager
def borrow_connection() -> Iterator[None]:
    """Close the database connection on exit if the block opened it. Threads that adapters start would leak it."""
    was_closed = connection.connection is None
    try:
        yield
    finally:
        if was_closed:
            connection.close()


class JobWaiter:
    """Waits for one job until `deadline`, a `time.monotonic()` value."""

    def __init__(self, job: RunnerJob, attempt: JobAttempt | None, deadline: float, response_key: str = "") -> None:
        self.response_key = response_key  # of a private response
        self.job = job
        self.attempt = attempt
        self.deadline = deadline
        self.rows = RunnerJob.objects.filter(pk=job.pk)
        self.runner_label = f"The runner “{job.runner}”"
        self.may_have_started = False
        self.stop_requested = False
        self.output_length = 0
        self.partial_line = ""
        self.result: JobResult | None = None

    def wait(self, changed: threading.Event) -> JobResult:
        """Block until the job has a result, checking again whenever `changed` is set.

        If the job may have started, database errors are retried until the deadline. Its outcome is then reported as
        unknown (SILENT).
        """
        while self.result is None:
            changed.clear()
            try:
                with borrow_connection():
                    self._advance()
            except (DatabaseError, InterfaceError) as error:
                log_database_error(logger, error, f"Waiting for runner job {self.job.pk}")
                # `_advance` may have set the result before it failed. If so, that result is returned.
                if not self.may_have_started:
                    return self.result or JobResult(JobStatus.NOT_STARTED, DATABASE_ERROR_MESSAGE)
                connection.close()  # reconnect on the next iteration
                if time.monotonic() >= self.deadline:
                    return self.result or JobResult(JobStatus.SILENT, DATABASE_ERROR_MESSAGE)
            if self.result is None:
                changed.wait(FALLBACK_POLL_SECONDS)
        return self.result

    def _advance(self) -> None:
        """Reload the job, relay its new output and act on its state. Sets `result` once the job is over."""
        unread_output = Substr("output", self.output_length + 1)  # SQL positions start at 1
        annotated = self.rows.annotate(now=clock_timestamp(), new_output=unread_output)
        values = annotated.values_list(*JobRow._fields).first()
        if values is None:
            # SILENT means that the outcome is unknown.
            status = JobStatus.SILENT if self.may_have_started else JobStatus.NOT_STARTED
            self.result = JobResult(status, "The job is no longer in the portal's database.")
            return
        row = JobRow(*values)
        self._report_output(row.new_output)
        if row.state == JobState.STARTED:
            self._supervise(row)
        elif row.state not in jobs.UNSTARTED_STATES:  # finished, withdrawn or unresponsive
            self._collect(row)
        elif self.job.read_only:  # needs no permission to start, so only check for a timeout
            self._expire_read(row)
        else:
            self._decide_start(row)

    def _expire_read(self, row: JobRow) -> None:
        """Give up on a read-only job if the runner has not fetched or answered it in time."""
        queued_at = self.job.expires_at - jobs.JOB_LIFETIME  # by the database's clock, unlike `created_at`
        is_pickup_overdue = row.delivered_at is None and row.now - queued_at > READ_PICKUP_TIMEOUT
        if is_pickup_overdue or time.monotonic() >= self.deadline:
            self.result = JobResult(
                JobStatus.SILENT if row.delivered_at else JobStatus.NOT_STARTED,
                f"{self.runner_label} did not respond in time.",
            )
            self.rows.delete()

    def _decide_start(self, row: JobRow) -> None:
        """Answer the runner's request to start the job, or withdraw the job if it was stopped or has expired."""
        assert self.attempt
        if stop_reason := self.attempt.progress.get_stop_reason():
            jobs.withdraw(self.rows, stop_reason)
        elif row.now >= self.job.expires_at or time.monotonic() >= self.deadline:
            jobs.withdraw(self.rows, f"{self.runner_label} did not pick up the job in time.")
        elif row.state == JobState.CLAIMED:  # the runner is asking for permission to start
            is_still_permitted = self.attempt.permit()  # False if the rollback was frozen, stopped or taken over
            if is_still_permitted:
                self.may_have_started = True
                jobs.grant(self.rows)
            else:
                jobs.withdraw(self.rows, NOT_PERMITTED_MESSAGE)

    def _supervise(self, row: JobRow) -> None:
        """Ask a running job to stop when needed, and stop waiting for it if it is unresponsive or overdue."""
        assert self.attempt
        is_overdue = time.monotonic() >= self.deadline
        stop_reason = self.attempt.progress.get_stop_reason()
        if not stop_reason and is_overdue:
            stop_reason = "The time limit has passed."
        if stop_reason and not self.stop_requested:
            self.rows.update(stop_reason=stop_reason)
            self.stop_requested = True

        # Marking the job as silent ends the wait with an unknown outcome.
        if row.now - row.last_contact_at > jobs.SILENCE_TIMEOUT:
            jobs.mark_silent(self.rows, f"{self.runner_label} stopped responding after the job had started.")
        elif is_overdue:
            jobs.mark_silent(self.rows, f"{self.runner_label} sent no result within the time limit.")

    def _report_output(self, text: str) -> None:
        """Report the latest complete lines, and keep an unfinished last line for the next call."""
        self.output_length += len(text)
        pending_text = self.partial_line + text
        lines = pending_text.replace("\r", "\n").split("\n")
        self.partial_line = lines.pop()
        for line in lines[-MAX_REPORTED_LINES:]:
            if self.attempt and line.strip():
                self.attempt.progress.report(sanitise_text(line))

    def _collect(self, row: JobRow) -> None:
        """Read the ended job's result into `self.result`, then delete the row or mark the result as read."""
        self.result = jobs.parse_result(row.result)
        if row.state == JobState.SILENT:
            return  # the runner stopped responding; keep the job open in case a late result arrives
        if row.encrypted_response:
            self.result = self._decrypt_response(row)  # the same result, with the response as its `data`
        is_transient = self.job.read_only or self.job.kind == JobKind.HTTP  # not shown in the runner's job history
        if is_transient:
            self.rows.delete()
        else:
            self.rows.update(collected_at=Now())

    def _decrypt_response(self, row: JobRow) -> JobResult:
        try:
            data = encryption.decrypt(row.encrypted_response, jobs.get_encryption_context(self.job))
        except encryption.DecryptionError:
            return JobResult(JobStatus.SILENT, "The runner's response cannot be decrypted with ENCRYPTION_KEYS.")
        if self.response_key:
            data = jobs.unseal_response(data, self.response_key)
        return replace(jobs.parse_result(row.result), data=data)
