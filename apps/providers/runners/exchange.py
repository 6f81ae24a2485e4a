"""What an enrolled runner can do: fetch its jobs, ask to start one, and send output and results."""

from __future__ import annotations

from collections.abc import Collection
from datetime import timedelta
from uuid import UUID

from django.db import transaction
from django.db.models import Value
from django.db.models.functions import Concat, Length, Now

from apps.core.clock import clock_timestamp
from apps.core.exceptions import NotFoundError
from apps.providers import encryption, events
from apps.providers.models import JobState, Runner, RunnerJob
from apps.providers.runners import jobs, late_results, messages, versions
from apps.timeline.audit_log import SYSTEM, record_event
from rollback_portal.distribution import VERSION
from rollback_portal.sdk.runners import JobKind

GRANT_WAIT_SECONDS = 5.0
GRANT_LIFETIME = timedelta(seconds=10)  # a retried request is granted again only this long
MAX_OUTPUT_LENGTH = 300_000  # a runner streams 256 KB and a notice
MAX_JOBS_PER_POLL = 20


def get_job(runner: Runner, job_id: UUID) -> RunnerJob:
    """Return one of the runner's own jobs. Raises NotFoundError."""
    job = runner.jobs.filter(pk=job_id).only("runner", "kind", "operation", "read_only").first()
    if job is None:
        raise NotFoundError("The runner has no such job.")
    return job


def record_heartbeat(runner: Runner, poll: messages.Poll) -> None:
    """Store that the runner is online, and what it has reported about itself."""
    reported = {"hostname": poll.hostname, "version": poll.version}
    changes = {name: value for name, value in reported.items() if getattr(runner, name) != value}
    # Matching on the token hash skips the update if the token was revoked during this request.
    runners = Runner.objects.filter(pk=runner.pk, token_hash=runner.token_hash)
    if runner.inventory != poll.inventory:
        with transaction.atomic():
            if runners.exclude(inventory=poll.inventory).update(inventory=poll.inventory):
                record_event(events.RUNNER_INVENTORY_CHANGED, runner, by=SYSTEM, name=runner.name)
    runners.update(last_seen_at=Now(), **changes)
    runner.version = poll.version
    versions.track_version(runner)


def deliver_jobs(runner: Runner, known_ids: Collection[str], is_final: bool) -> dict[str, object] | None:
    """Return the response to a long poll, or None to keep waiting.

    `known_ids` are the jobs that the runner already has. The poll ends when there are new jobs, when its time is up
    (`is_final`), or when the runner's token is revoked.
    """
    # Skip jobs that the portal has finished with (`collected_at`), and all jobs if the token is revoked mid-poll.
    queued = runner.jobs.filter(
        state=JobState.QUEUED, collected_at=None, expires_at__gt=Now(), runner__token_hash=runner.token_hash
    )
    candidates = queued.only("runner", "encrypted_payload").order_by("created_at")
    new_jobs = [job for job in candidates if str(job.pk) not in known_ids][:MAX_JOBS_PER_POLL]
    if new_jobs:
        queued.filter(pk__in=[job.pk for job in new_jobs], delivered_at=None).update(delivered_at=Now())
    payloads = [_decrypt_payload(job) for job in new_jobs]
    signed_jobs = [payload for payload in payloads if payload]  # None if decryption failed
    for payload in signed_jobs:
        payload.pop(jobs.RESPONSE_KEY, None)

    reloaded = Runner.objects.annotate(now=clock_timestamp()).values("token_hash", "now").get(pk=runner.pk)
    is_token_revoked = reloaded["token_hash"] != runner.token_hash
    if signed_jobs or is_final or is_token_revoked:
        return {"jobs": signed_jobs, "now": reloaded["now"].timestamp(), "version": VERSION}
    return None


def claim(job: RunnerJob, claim_id: str) -> None:
    """Ask the job's worker for permission to start. Only the first claim is recorded."""
    jobs.claim(RunnerJob.objects.filter(pk=job.pk), claim_id)


def get_grant(job: RunnerJob, claim_id: str, is_final: bool) -> dict[str, object] | None:
    """Tell a polling runner whether it may start the job, or return None to keep it waiting.

    `claim_id` identifies the runner process that is asking. Only the first to claim the job may start it, once a portal
    worker has moved it from CLAIMED to STARTED. If the poll has timed out (`is_final`), a waiting job is withdrawn.
    """
    rows = RunnerJob.objects.filter(pk=job.pk)
    if is_final:
        jobs.withdraw(rows.filter(claim=claim_id), "No worker permitted the job to start in time.")

    row = rows.annotate(now=clock_timestamp()).values("state", "claim", "result", "started_at", "now").first()
    refusal = {"granted": False, "reason": "The job has expired, or has already been started."}
    if row is None:
        return refusal
    is_own_claim = row["claim"] == claim_id
    if is_own_claim and row["state"] == JobState.CLAIMED:
        return None
    # Permission stays valid for a while, so that the runner can retry its request.
    if is_own_claim and row["state"] == JobState.STARTED and row["now"] - row["started_at"] < GRANT_LIFETIME:
        return {"granted": True}
    if row["state"] == JobState.WITHDRAWN and row["result"]:
        return {"granted": False, "reason": row["result"]["message"]}
    return refusal


@transaction.atomic
def append_output(job: RunnerJob, chunk: messages.Output) -> dict[str, object]:
    """Append a chunk of a running job's output, skipping text that is already stored or over the size limit.

    The response gives the runner the offset to send next, and the reason to stop the job ("" to keep running).
    """
    # A SILENT job has started, but the portal has stopped waiting for its result.
    rows = RunnerJob.objects.filter(pk=job.pk, state__in=jobs.RUNNING_STATES)
    row = rows.select_for_update(no_key=True).values("stop_reason", length=Length("output")).first()
    chunk_end = chunk.offset + len(chunk.text)
    if row is None:  # discard the output of a job that is read-only, never started or already finished
        return {"next_offset": chunk_end, "stop": ""}

    stored_length = row["length"]
    free_length = MAX_OUTPUT_LENGTH - stored_length
    has_gap = chunk.offset > stored_length
    if has_gap:
        new_text = ""
        # Ask for the missing output again, unless there is no room for it anyway.
        next_offset = stored_length if free_length > 0 else chunk_end
    else:
        overlap = stored_length - chunk.offset
        unseen_text = chunk.text[overlap:]
        new_text = unseen_text[:free_length]
        next_offset = max(stored_length, chunk_end)

    if new_text:
        rows.update(last_contact_at=Now(), output=Concat("output", Value(new_text)))
    else:
        rows.update(last_contact_at=Now())
    return {"next_offset": next_offset, "stop": row["stop_reason"]}


@transaction.atomic
def store_result(job: RunnerJob, result: messages.Result) -> None:
    """Store the result that a runner reports for a job, unless the job already has one."""
    rows = RunnerJob.objects.filter(pk=job.pk)
    locked_row = rows.select_for_update(no_key=True).values_list("state", "claim").first()
    state, claim_id = locked_row or ("", "")  # the job may have been deleted
    is_claimed_by_other = bool(claim_id) and claim_id != result.claim
    if result.status.changed_nothing and is_claimed_by_other:
        # A duplicate runner process was refused the job and reports it as not started. Storing that would trigger
        # a retry while the first process is still running the job.
        return

    fields = result.model_dump(mode="json", exclude={"claim", "data"})
    encrypted_response = ""
    if job.kind == JobKind.HTTP:
        encrypted_response = encryption.encrypt(result.data, jobs.get_encryption_context(job))
    elif jobs.has_private_response(job.kind, job.operation):
        # There is no payload once the job has ended, and this result is then discarded.
        if state == JobState.QUEUED and (payload := _decrypt_payload(job)):
            sealed_data = jobs.seal_response(result.data, payload[jobs.RESPONSE_KEY])
            encrypted_response = encryption.encrypt(sealed_data, jobs.get_encryption_context(job))
    else:
        fields["data"] = jobs.withhold_unmasked_output(result.data)
    finished_count = jobs.finish(rows, fields, encrypted_response)
    is_late = state == JobState.SILENT  # the portal had stopped waiting for this result
    if finished_count and is_late:
        late_results.record_late_result(rows.get())


def _decrypt_payload(job: RunnerJob) -> dict[str, str] | None:
    try:
        return dict(encryption.decrypt(job.encrypted_payload, jobs.get_encryption_context(job)))
    except encryption.DecryptionError:
        jobs.withdraw(RunnerJob.objects.filter(pk=job.pk), "The job cannot be decrypted with ENCRYPTION_KEYS.")
        return None
