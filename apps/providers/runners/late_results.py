"""Closes the jobs that no worker waits for any more, and records their results in the audit log."""

from __future__ import annotations

from datetime import timedelta
from uuid import UUID

from django.db import transaction
from django.db.models import Q, QuerySet
from django.db.models.functions import Now

from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.providers import events
from apps.providers.models import JobState, RunnerJob
from apps.providers.runners import attempts, jobs
from apps.timeline.audit_log import SYSTEM, record_event
from rollback_portal.sdk.runners import JobKind, JobStatus

COLLECTION_TIMEOUT = timedelta(seconds=10)  # a live worker reacts to a change within a second
MAX_READ_AGE = timedelta(hours=2)  # longer than any caller waits
SUMMARIES = {
    JobStatus.REJECTED: "it rejected the job, and nothing was changed.",
    JobStatus.NOT_STARTED: "the job did not start, and nothing was changed.",
    JobStatus.TIMED_OUT: "the job timed out.",
    JobStatus.STOPPED: "the job was stopped.",
    JobStatus.INTERRUPTED: "the job was interrupted.",
}


def get_abandoned_jobs() -> QuerySet[RunnerJob]:
    """Return the open jobs whose worker, the portal process that waits for the result, must have died."""
    cutoff = Now() - COLLECTION_TIMEOUT  # a live worker would have reacted to anything before this
    never_started = Q(state__in=jobs.UNSTARTED_STATES, expires_at__lt=cutoff)
    # A worker first gives an unresponsive runner SILENCE_TIMEOUT to make contact.
    stopped_responding = Q(state=JobState.STARTED, last_contact_at__lt=cutoff - jobs.SILENCE_TIMEOUT)
    has_unread_result = Q(state=JobState.FINISHED, finished_at__lt=cutoff)
    is_abandoned_write_job = Q(read_only=False) & (never_started | stopped_responding | has_unread_result)
    is_abandoned_read_job = Q(read_only=True, expires_at__lt=Now() - MAX_READ_AGE)
    return RunnerJob.objects.filter(is_abandoned_write_job | is_abandoned_read_job, collected_at=None)


@periodic_task("close abandoned runner jobs", interval_seconds=5, due=[get_abandoned_jobs])
def close_abandoned_jobs() -> int:
    """Finish what dead workers have left, and return the number of jobs. Safe to run concurrently."""
    return sum(process_each(get_abandoned_jobs().values_list("pk", flat=True), _close_abandoned_job))


def _close_abandoned_job(job_id: UUID) -> int:
    """Close a job that no worker is waiting for, and return the number of rows closed."""
    abandoned = get_abandoned_jobs().filter(pk=job_id)
    closed_count, _ = abandoned.filter(read_only=True).delete()
    # Only if it has not started:
    closed_count += jobs.withdraw(abandoned, "No worker permitted the job to start in time.")
    # Only if it is running:
    closed_count += jobs.mark_silent(abandoned, "The runner stopped responding after the job had started.")
    with transaction.atomic():
        job = abandoned.filter(state=JobState.FINISHED).select_for_update(no_key=True, skip_locked=True).first()
        if job:
            record_late_result(job)
            closed_count += 1
    return closed_count


def record_late_result(job: RunnerJob) -> None:
    """Close a job whose result no worker is waiting for, and add it to the audit log. The caller locks the row."""
    assert job.result is not None
    RunnerJob.objects.filter(pk=job.pk).update(is_late=True, collected_at=Now(), encrypted_response="")
    rollback_step = attempts.find_origin(job.organisation, job.attempt_id)
    record_event(
        events.LATE_RESULT_RECEIVED,
        rollback_step.rollback if rollback_step else job.runner,
        by=SYSTEM,
        incident=rollback_step.incident_id if rollback_step else None,
        name=job.runner.name,
        target=job.target,
        summary=_summarize(job.kind, JobStatus(job.result["status"]), job.result["exit_code"]),
        job=str(job.pk),
        attempt=job.attempt_id,
        position=rollback_step.position if rollback_step else None,
        status=job.result["status"],
        exit_code=job.result["exit_code"],
    )


def _summarize(kind: str, status: JobStatus, exit_code: int | None) -> str:
    if status is not JobStatus.FINISHED:
        return SUMMARIES.get(status, "the outcome is unknown.")
    if kind == JobKind.HTTP or exit_code is None:
        return "the job finished."
    return f"the job finished with exit code {exit_code}."
