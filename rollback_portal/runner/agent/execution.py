"""Takes one verified job from the allowlist check to its result."""

from __future__ import annotations

import logging
import threading
import time
import traceback
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import replace
from pathlib import Path

from rollback_portal.runner.agent import reporting
from rollback_portal.runner.agent.history_recorder import HistoryRecorder
from rollback_portal.runner.agent.journal import Journal, JournalState
from rollback_portal.runner.agent.portal_client import PortalClient
from rollback_portal.runner.config.loading import Configuration
from rollback_portal.runner.local.target import list_local_targets
from rollback_portal.runner.protocol import Job, JobEnvelope, JobKind, JobResult, JobStatus
from rollback_portal.runner.system.locks import lock_target
from rollback_portal.runner.system.masking import Masker
from rollback_portal.runner.system.output import JobOutput
from rollback_portal.runner.system.state import Identity, create_target_directory
from rollback_portal.runner.targets import access, probes
from rollback_portal.runner.targets.base import JobRejectedError, PreparedJob
from rollback_portal.runner.targets.job_context import RunningJob

logger = logging.getLogger(__name__)

MAX_CLOCK_SKEW_SECONDS = 300
MAX_CONCURRENT_READS, MAX_CONCURRENT_MUTATIONS = 8, 8  # separate, so that reads can never hold up a rollback
SHUTDOWN_REASON = "The runner is shutting down."


class JobNotStartedError(Exception):
    """A job did not get to start, and a new one might."""


class JobExecutor:
    """Runs jobs on the calling threads. `draining` refuses new jobs, and `aborting` stops the running ones."""

    def __init__(
        self,
        configuration: Configuration,
        identity: Identity,
        client: PortalClient,
        journal: Journal,
        state_directory: Path,
    ) -> None:
        self.draining = threading.Event()  # set at shutdown, to refuse new jobs
        self.aborting = threading.Event()  # set on a second shutdown signal, to stop running jobs too
        self.history_recorder = HistoryRecorder(list_local_targets(configuration, state_directory))
        self._configuration = configuration
        self._runner_id = identity.id
        self._client = client
        self._journal = journal
        self._state_directory = state_directory
        self._masker = Masker([*configuration.list_secrets(), identity.token, identity.signing_key])
        self._read_semaphore = threading.BoundedSemaphore(MAX_CONCURRENT_READS)
        self._prober = probes.Prober(configuration.get_probe_urls())
        self._lock = threading.Lock()
        self._busy_targets: set[tuple[JobKind, str]] = set()

    def run(self, envelope: JobEnvelope) -> JobResult:
        """Return the job's masked result, whatever happens to it."""
        try:
            result = self._run(envelope)
            return reporting.finalise_result(result, envelope.job.kind, self._masker)
        except Exception as error:  # a bug in a target must not leave the portal waiting
            logger.error("Job %s failed unexpectedly.\n%s", envelope.id, self._format_traceback(error))
            return JobResult(JobStatus.INTERRUPTED, f"The runner failed ({type(error).__name__}). See its log.")

    def _run(self, envelope: JobEnvelope) -> JobResult:
        """Validate the job, and run it as a URL health check, a job that makes changes or a read-only job."""
        try:
            self._validate_envelope(envelope)
            is_url_check = envelope.job.kind is JobKind.HTTP and envelope.job.operation == probes.OPERATION
            if is_url_check:
                return self._prober.run(envelope.job)
            prepared = self._prepare(envelope)
            self.history_recorder.observe_job(envelope.job)  # so that it skips targets that the portal polls
            with closing(prepared):
                if not envelope.job.read_only:
                    return self._run_mutation(envelope, prepared)
                with self._read_semaphore:
                    self._require_accepting()
                    # The portal never stops a read-only job.
                    return self._execute(envelope.job, prepared, JobOutput(), get_portal_stop_reason=lambda: "")
        except JobRejectedError as error:
            return JobResult(JobStatus.REJECTED, str(error))
        except JobNotStartedError as error:
            return JobResult(JobStatus.NOT_STARTED, str(error))

    def _validate_envelope(self, envelope: JobEnvelope) -> None:
        if envelope.runner_id != self._runner_id:
            raise JobRejectedError("The job is addressed to another runner.")
        overdue_seconds = time.time() - envelope.expires_at
        if overdue_seconds > MAX_CLOCK_SKEW_SECONDS:
            raise JobRejectedError(
                f"The job expired {overdue_seconds / 60:.0f} minutes ago by the runner's clock, which may differ from "
                f"the portal's by up to {MAX_CLOCK_SKEW_SECONDS // 60} minutes. Check both clocks."
            )

    def _prepare(self, envelope: JobEnvelope) -> PreparedJob:
        prepared = self._configuration.prepare(envelope.job)
        if envelope.job.read_only and not prepared.read_only:
            prepared.close()
            raise JobRejectedError("The job is marked as read-only, but its operation can make changes.")
        return prepared

    def _run_mutation(self, envelope: JobEnvelope, prepared: PreparedJob) -> JobResult:
        """Run a job that makes changes, once the portal permits it. The journal keeps it from running twice."""
        with self._reserve_target(envelope, prepared), self._exclude_local_rollbacks(envelope.job):
            self._require_accepting()
            self._write_journal(envelope.id, JournalState.CLAIMED)  # permission may be requested; nothing has run
            deadline = time.monotonic() + reporting.MAX_GRANT_SECONDS
            claim = self._journal.read_claim(envelope.id)  # a random token that identifies this copy of the job
            refusal = reporting.request_start(self._client, envelope.id, claim, deadline)
            if refusal:
                raise JobNotStartedError(refusal)
            self._write_journal(envelope.id, JournalState.STARTED)
            if time.monotonic() > deadline:  # the rollback may have been frozen or stopped since it was permitted
                raise JobNotStartedError("The permission to start arrived too late to be used.")
            logger.info("Job %s: started.", envelope.id)
            output = JobOutput()
            with reporting.OutputStreamer(self._client, envelope.id, output) as streamer:
                return self._execute(envelope.job, prepared, output, lambda: streamer.stop_reason)

    def _execute(
        self, job: Job, prepared: PreparedJob, output: JobOutput, get_portal_stop_reason: Callable[[], str]
    ) -> JobResult:
        """Run a prepared job with its target's state directory and time limit, and return its result."""
        if job.operation == access.CHECK_OPERATION:
            # Report an unusable state directory first, because the code below writes to it.
            problems = access.list_state_problems(self._state_directory)
            if problems:
                return access.build_result(problems)

        target_directory = create_target_directory(self._state_directory, job.kind, job.target)
        context = RunningJob(
            state_directory=target_directory,
            masker=self._masker,
            output=output,
            get_stop_reason=lambda: SHUTDOWN_REASON if self.aborting.is_set() else get_portal_stop_reason(),
            started_at=time.monotonic(),
            timeout_seconds=min(prepared.timeout_seconds, job.timeout_seconds),
        )
        result = prepared.execute(context)
        if not result.output:
            result = replace(result, output=output.get_excerpt())
        return result

    @contextmanager
    def _reserve_target(self, envelope: JobEnvelope, prepared: PreparedJob) -> Iterator[None]:
        """Lock the job's target and count the job towards the concurrency limit. Raises if either is unavailable."""
        job = envelope.job
        # Non-exclusive jobs (HTTP requests) may share a target, so their key includes the job ID and never conflicts.
        reservation_name = job.target if prepared.is_exclusive else f"{job.target} {envelope.id}"
        key = (job.kind, reservation_name)
        with self._lock:
            if key in self._busy_targets:
                raise JobRejectedError(f"Another job is still changing [{job.kind}.{job.target}] on the runner.")
            if len(self._busy_targets) >= MAX_CONCURRENT_MUTATIONS:
                raise JobNotStartedError(f"The runner is already running {MAX_CONCURRENT_MUTATIONS} jobs.")
            self._busy_targets.add(key)
        try:
            yield
        finally:
            with self._lock:
                self._busy_targets.remove(key)

    @contextmanager
    def _exclude_local_rollbacks(self, job: Job) -> Iterator[None]:
        """Hold the lock that `runner.pyz rollback` takes, if the target supports that command."""
        with ExitStack() as stack:
            if job.kind.has_releases:
                try:
                    directory = create_target_directory(self._state_directory, job.kind, job.target)
                    stack.enter_context(lock_target(directory))
                except OSError as error:
                    raise JobNotStartedError(f"The runner could not lock the target ({error.strerror}).") from None
            yield

    def _require_accepting(self) -> None:
        if self.draining.is_set():
            raise JobNotStartedError(SHUTDOWN_REASON)

    def _write_journal(self, job_id: str, state: JournalState) -> None:
        try:
            self._journal.write(job_id, state)
        except OSError as error:
            raise JobNotStartedError(f"The runner could not write its journal ({error.strerror}).") from None

    def _format_traceback(self, error: Exception) -> str:
        return self._masker.sanitise("".join(traceback.format_exception(error)))
