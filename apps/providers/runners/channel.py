"""The `RunnerChannel` of a connection: decides whether a job may be sent, queues it and waits for its result."""

from __future__ import annotations

import logging
import threading
import time
from dataclasses import replace
from datetime import datetime, timedelta
from typing import NamedTuple

from django.db import DatabaseError, IntegrityError, InterfaceError, transaction
from django.db.models import Q

from apps.core.clock import clock_timestamp
from apps.core.database_errors import log_database_error
from apps.core.ids import new_id
from apps.core.wakeups import Channel, Topic, listener
from apps.providers import encryption, runner_environments
from apps.providers.models import Connection, JobState, Runner, RunnerJob, RunnerState
from apps.providers.runners import attempts, jobs, versions
from apps.providers.runners.job_waiter import DATABASE_ERROR_MESSAGE, JobWaiter, borrow_connection
from rollback_portal.sdk.runners import (
    MAX_JOB_SECONDS,
    Job,
    JobAttempt,
    JobEnvelope,
    JobKind,
    JobResult,
    JobStatus,
    RunnerStatus,
    sign,
)

logger = logging.getLogger(__name__)

RESULT_SECONDS = 2.0  # for the result of a job that used all of its time


class JobRefusedError(Exception):
    """A job was not queued."""

    def __init__(self, status: JobStatus, message: str) -> None:
        super().__init__(message)
        self.result = JobResult(status, message)


class DatabaseChannel:
    """Exchanges jobs with a runner through the `RunnerJob` table, from any thread. Creating one runs no query.

    With `has_secrets`, jobs go only to the machine that was enrolled when `connection.runner` was loaded.
    """

    def __init__(self, connection: Connection, *, has_secrets: bool = False) -> None:
        self.runner_id = str(connection.runner_id)
        self._connection = connection
        self._has_secrets = has_secrets
        # Identifies the machine that may receive the secrets, in case another one enrols before a job is queued.
        self._enrolled_at = connection.runner.enrolled_at if has_secrets and connection.runner else None

    def get_status(self) -> RunnerStatus:
        """Return the runner's state, without contacting it."""
        with borrow_connection():
            runner, now = self._load_runner()
            reason = _get_unavailable_reason(runner, now) or self._get_read_denial(runner)
        return RunnerStatus(runner.name, reason, runner.last_seen_at, runner.inventory, runner.version)

    def run(self, job: Job, attempt: JobAttempt | None = None) -> JobResult:
        """Deliver a job and wait for its result. Call it outside a transaction, or the runner cannot see the job.

        `attempt` is the approved operation that the job belongs to. Only a read-only job can run without one.
        """
        if attempt is None and not job.read_only:
            return JobResult(JobStatus.REJECTED, "A job that makes changes needs an approved attempt.")

        limits = _compute_time_limits(job, attempt)
        deadline = time.monotonic() + limits.wait_seconds

        # Only a job that makes changes stores its attempt, which is used to detect a duplicate.
        attempt_id = attempt.attempt_id if attempt and not job.read_only else ""
        # Not saved yet, so that the subscription to its ID starts before the runner can change the row.
        row = RunnerJob(id=new_id(), attempt_id=attempt_id)
        response_key = jobs.generate_response_key() if jobs.has_private_response(job.kind, job.operation) else ""
        row_changed = threading.Event()
        with listener.subscribe(Topic(Channel.RUNNER_JOBS, str(row.pk)), row_changed.set):
            try:
                with borrow_connection():
                    self._enqueue(row, replace(job, timeout_seconds=limits.run_seconds), response_key)
            except JobRefusedError as error:
                return error.result
            except encryption.DecryptionError, encryption.EncryptionKeysError:
                message = "The runner's signing key cannot be decrypted. Restore ENCRYPTION_KEYS or enrol it again."
                return JobResult(JobStatus.REJECTED, message)
            except (DatabaseError, InterfaceError) as error:  # even if stored, the job is never permitted to start
                log_database_error(logger, error, f"Queueing runner job {row.pk}")
                return JobResult(JobStatus.NOT_STARTED, DATABASE_ERROR_MESSAGE)
            return JobWaiter(row, attempt, deadline, response_key).wait(row_changed)

    def _load_runner(self) -> tuple[Runner, datetime]:
        runners = Runner.objects.annotate(now=clock_timestamp())
        runner = runners.get(pk=self.runner_id, organisation_id=self._connection.organisation_id)
        return runner, runner.now

    def _enqueue(self, row: RunnerJob, job: Job, response_key: str) -> None:
        """Fill in the row with the signed job and insert it. Raises JobRefusedError if the job may not be sent."""
        runner, now = self._load_runner()
        self._require_deliverable(runner, row, job, now)

        row.organisation_id = runner.organisation_id
        row.runner = runner
        row.connection_id = self._connection.pk
        row.kind = job.kind
        row.target = job.target
        row.operation = job.operation
        row.read_only = job.read_only
        row.timeout_seconds = job.timeout_seconds
        row.expires_at = now + jobs.JOB_LIFETIME

        key_hex = encryption.decrypt(runner.encrypted_signing_key, jobs.get_encryption_context(runner))
        key = bytes.fromhex(key_hex)
        envelope = JobEnvelope(str(row.pk), self.runner_id, row.attempt_id, row.expires_at.timestamp(), job)
        payload = sign(envelope, key)
        if response_key:
            payload[jobs.RESPONSE_KEY] = response_key
        row.encrypted_payload = encryption.encrypt(payload, jobs.get_encryption_context(row))
        try:
            self._insert(row)
        except IntegrityError:
            earlier_jobs = RunnerJob.objects.filter(organisation_id=row.organisation_id, attempt_id=row.attempt_id)
            is_duplicate = earlier_jobs.exists()
            if not is_duplicate:
                raise
            # The earlier job may have run, so report SILENT (outcome unknown) instead of NOT_STARTED.
            raise JobRefusedError(JobStatus.SILENT, "This attempt has already sent a job to the runner.") from None

    def _require_deliverable(self, runner: Runner, row: RunnerJob, job: Job, now: datetime) -> None:
        """Raise JobRefusedError if the job is not allowed on the runner, or the runner cannot take it now."""
        denial = self._get_read_denial(runner) if job.read_only else self._get_write_denial(runner, row)
        if denial:
            raise JobRefusedError(JobStatus.REJECTED, denial)
        if unavailable_reason := _get_unavailable_reason(runner, now):
            raise JobRefusedError(JobStatus.NOT_STARTED, unavailable_reason)
        if job.read_only:
            return  # it may run alongside other jobs
        if overlap_message := self._describe_overlapping_job(job, now):
            raise JobRefusedError(JobStatus.NOT_STARTED, overlap_message)

    def _insert(self, row: RunnerJob) -> None:
        """Insert the job. If it may carry secrets, first check that the same machine is still enrolled."""
        if not self._has_secrets:
            row.save(force_insert=True)
            return
        # With the lock, a concurrent enrolment either commits first and is detected here, or withdraws this job.
        runners = Runner.objects.select_for_update(no_key=True).filter(pk=self.runner_id)
        with transaction.atomic():
            enrolled_at = runners.values_list("enrolled_at", flat=True).get()
            if enrolled_at != self._enrolled_at:
                message = f"Another machine has enrolled as the runner of “{self._connection}”. Nothing was sent."
                raise JobRefusedError(JobStatus.REJECTED, message)
            row.save(force_insert=True)

    def _get_read_denial(self, runner: Runner) -> str:
        """Return a denial if the connection has environments and none of them may use the runner, otherwise ""."""
        denials = self._list_denials(runner)
        return denials[0] if denials and all(denials) else ""

    def _get_write_denial(self, runner: Runner, row: RunnerJob) -> str:
        """Return why a job that makes changes is denied, or "" if it is allowed."""
        unchanged_connection = Connection.objects.filter(pk=self._connection.pk, version=self._connection.version)
        if not unchanged_connection.exists():
            return f"The connection “{self._connection}” or its runner changed while the rollback was running."
        if rollback_step := attempts.find_origin(runner.organisation, row.attempt_id):
            return runner_environments.get_denial(runner, rollback_step.environment)
        # Outside a rollback, the runner must be allowed in every environment that uses the connection.
        return next((denial for denial in self._list_denials(runner) if denial), "")

    def _list_denials(self, runner: Runner) -> list[str]:
        """Return a denial message for each of the connection's environments, with "" for those that are allowed."""
        if self._connection.pk is None:  # not saved yet
            return []
        assigned_environments = runner_environments.list_assignments(self._connection)
        return [runner_environments.get_denial(runner, environment) for environment in assigned_environments]

    def _describe_overlapping_job(self, job: Job, now: datetime) -> str:
        """Return a message if an earlier job on this connection may still be running, otherwise "".

        A running HTTP job does not count, unless the runner has stopped responding.
        """
        is_unresponsive = Q(state=JobState.SILENT)
        is_running_exclusively = Q(state=JobState.STARTED) & ~Q(kind=JobKind.HTTP)
        running = RunnerJob.objects.filter(
            is_unresponsive | is_running_exclusively,
            connection=self._connection,
            collected_at=None,  # no result has been read yet
        )
        for started_at, timeout_seconds in running.values_list("started_at", "timeout_seconds"):
            if started_at is None:
                continue
            ends_at = started_at + timedelta(seconds=timeout_seconds)
            if ends_at > now:
                return f"An earlier job for “{job.target}” may still be running, until {ends_at:%-d %b, %H:%M:%S} UTC."
        return ""


def build_discovery_channel(runner: Runner) -> DatabaseChannel:
    """Return a channel for the reads that setup makes before a connection is saved."""
    connection = Connection(organisation_id=runner.organisation_id, runner=runner)
    connection.pk = None  # drop the default ID, so that jobs do not refer to an unsaved row
    return DatabaseChannel(connection)


def _get_unavailable_reason(runner: Runner, now: datetime) -> str:
    if runner.is_outdated:
        return f"{versions.describe_outdated(runner)} The runner's page shows how."
    match runner.get_state(now):
        case RunnerState.REVOKED:
            return f"The runner “{runner}” is revoked."
        case RunnerState.PENDING:
            return f"The runner “{runner}” is not enrolled yet."
        case RunnerState.OFFLINE if runner.last_seen_at:
            return f"The runner “{runner}” is offline. It was last seen on {runner.last_seen_at:%-d %B at %H:%M} UTC."
        case RunnerState.OFFLINE:
            return f"The runner “{runner}” is enrolled, but has not connected yet."
    return ""


class _TimeLimits(NamedTuple):
    """How long a job may run, and how long the portal waits for it in total."""

    run_seconds: float
    wait_seconds: float


def _compute_time_limits(job: Job, attempt: JobAttempt | None) -> _TimeLimits:
    """Return the job's time limits, shortened to fit the attempt's deadline."""
    run_seconds = min(job.timeout_seconds, MAX_JOB_SECONDS)
    # The wait covers getting permission to start, running the job and receiving its result.
    permission_seconds = 0 if job.read_only else jobs.JOB_LIFETIME.total_seconds()
    wait_seconds = run_seconds + permission_seconds + RESULT_SECONDS
    if attempt is None:
        return _TimeLimits(run_seconds, wait_seconds)

    wait_seconds = min(wait_seconds, attempt.deadline_seconds)
    # Leave time for the result to arrive, but give the job at least half of the wait.
    max_run_seconds = max(wait_seconds - RESULT_SECONDS, wait_seconds / 2)
    return _TimeLimits(min(run_seconds, max_run_seconds), wait_seconds)
