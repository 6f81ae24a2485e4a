"""Lets the engine follow an attempt's job after the worker that queued it has stopped waiting."""

from __future__ import annotations

from datetime import datetime, timedelta
from uuid import UUID

from django.db import transaction

from apps.providers.models import JobState, RunnerJob
from apps.providers.runners import jobs, late_results
from rollback_portal.sdk.runners import JobResult


def find_latest_job(attempt_id: UUID) -> RunnerJob | None:
    """Return the attempt's last mutating job. A command's attempt, for example, first has one for its backup."""
    attempt_jobs = RunnerJob.objects.filter(attempt_id=str(attempt_id)).select_related("runner").defer("output")
    return attempt_jobs.order_by("created_at").last()


def is_result_expected(job: RunnerJob, now: datetime, taken_over_at: datetime | None) -> bool:
    """Return whether the job is running within its time limit, on a runner that is still reporting.

    `taken_over_at` is when another worker took over. The portal may have been down until then, so earlier silence does
    not count against the runner.
    """
    if job.state not in jobs.RUNNING_STATES or job.runner.revoked_at:
        return False
    assert job.started_at
    assert job.last_contact_at
    silent_since = min(job.last_contact_at, job.started_at + timedelta(seconds=job.timeout_seconds))
    return now - max(silent_since, taken_over_at or silent_since) <= jobs.SILENCE_TIMEOUT


def withdraw_unstarted(attempt_id: UUID) -> bool:
    """Withdraw the attempt's waiting jobs. Return True if none of its stored jobs was ever permitted to start."""
    attempt_jobs = RunnerJob.objects.filter(attempt_id=str(attempt_id))
    jobs.withdraw(attempt_jobs, "The worker stopped before it permitted the job to start.")
    return not attempt_jobs.exclude(state=JobState.WITHDRAWN).exists()


def request_stop(job: RunnerJob, reason: str) -> None:
    """Tell the runner to stop the job, in the response to its next heartbeat."""
    RunnerJob.objects.filter(pk=job.pk, stop_reason="").update(stop_reason=reason)


@transaction.atomic
def collect_result(job: RunnerJob) -> JobResult:
    """Return a finished job's result, and record it as late if no worker has read it. Idempotent."""
    assert job.result is not None
    uncollected = RunnerJob.objects.filter(pk=job.pk, state=JobState.FINISHED, collected_at=None)
    if locked_job := uncollected.select_for_update(no_key=True).first():
        late_results.record_late_result(locked_job)
    return jobs.parse_result(job.result)
