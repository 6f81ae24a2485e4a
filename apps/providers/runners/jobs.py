"""The state transitions of runner jobs. Each is one conditional UPDATE, so that of two racing ones only one applies.

A trigger announces every change on a NOTIFY channel; see `apps.core.wakeups`.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import asdict
from datetime import timedelta
from typing import Any

from cryptography.fernet import Fernet
from django.db.models import QuerySet
from django.db.models.functions import Now

from apps.providers.models import JobState, Runner, RunnerJob
from rollback_portal.runner.protocol import (
    AFTER_SWITCH_MASKED_KEY,
    AFTER_SWITCH_OUTPUT_KEY,
    AFTER_SWITCH_WITHHELD_KEY,
    LOGS_OPERATION,
)
from rollback_portal.sdk.runners import JobKind, JobResult, JobStatus
from rollback_portal.stored_json import parse_stored

UNSTARTED_STATES = (JobState.QUEUED, JobState.CLAIMED)
RUNNING_STATES = (JobState.STARTED, JobState.SILENT)  # started, with no result yet
JOB_LIFETIME = timedelta(seconds=10)  # to be delivered and granted
SILENCE_TIMEOUT = timedelta(seconds=30)  # a running job calls in every second
RESPONSE_KEY = "response_key"  # in a stored payload; see `seal_response`
UNMASKED_OUTPUT_REASON = (
    "The runner was too old to mask the project's variables in it. Upgrade it to see the output of later runs."
)


def get_encryption_context(row: Runner | RunnerJob) -> str:
    """Return the context that binds a ciphertext to this runner or job."""
    return f"{row._meta.model_name}:{row.pk}"


def has_private_response(kind: str, operation: str) -> bool:
    """Return whether a job's data must be unreadable even in a backup, which has ENCRYPTION_KEYS."""
    return kind == JobKind.COMPOSE and operation == LOGS_OPERATION


def withhold_unmasked_output(data: Mapping[str, Any]) -> dict[str, Any]:
    """Return a result's data, without after_switch output that the runner did not mask."""
    safe_data = dict(data)
    if data.get(AFTER_SWITCH_MASKED_KEY) is not True and safe_data.pop(AFTER_SWITCH_OUTPUT_KEY, ""):
        safe_data[AFTER_SWITCH_WITHHELD_KEY] = UNMASKED_OUTPUT_REASON
    return safe_data


def generate_response_key() -> str:
    return Fernet.generate_key().decode()


def seal_response(data: object, key: str) -> str:
    """Encrypt a private response with its job's own key.

    The key is in the job's payload, which the UPDATE that stores the response erases. No snapshot of the database has
    both, and only the thread that waits for the job can read the response.
    """
    return Fernet(key).encrypt(json.dumps(data).encode()).decode()


def unseal_response(token: str, key: str) -> Any:
    return json.loads(Fernet(key).decrypt(token))


def parse_result(stored: dict[str, Any]) -> JobResult:
    return parse_stored(JobResult, stored, status=JobStatus(stored["status"]))


def claim(jobs: QuerySet[RunnerJob], claim_id: str) -> int:
    """Record the first request for permission to start."""
    claimable = jobs.filter(state=JobState.QUEUED, read_only=False, expires_at__gt=Now())
    return claimable.update(state=JobState.CLAIMED, claim=claim_id, encrypted_payload="")


def grant(jobs: QuerySet[RunnerJob]) -> int:
    """Permit claimed jobs to start."""
    grantable = jobs.filter(state=JobState.CLAIMED, expires_at__gt=Now())
    return grantable.update(state=JobState.STARTED, started_at=Now(), last_contact_at=Now())


def withdraw(jobs: QuerySet[RunnerJob], reason: str) -> int:
    """Ensure that jobs which have not started never will."""
    return jobs.filter(state__in=UNSTARTED_STATES).update(
        state=JobState.WITHDRAWN,
        result=asdict(JobResult(JobStatus.NOT_STARTED, reason)),
        encrypted_payload="",
        finished_at=Now(),
        collected_at=Now(),  # closes the job: no worker needs to read this result
    )


def mark_silent(jobs: QuerySet[RunnerJob], reason: str) -> int:
    """Stop waiting for started jobs. Their results are still accepted, as late ones."""
    result = asdict(JobResult(JobStatus.SILENT, reason))
    return jobs.filter(state=JobState.STARTED).update(state=JobState.SILENT, result=result)


def finish(jobs: QuerySet[RunnerJob], result: dict[str, object], encrypted_response: str) -> int:
    """Store the first result that the runner sends."""
    return jobs.exclude(state__in=[JobState.FINISHED, JobState.WITHDRAWN]).update(
        state=JobState.FINISHED,
        result=result,
        encrypted_response=encrypted_response,
        encrypted_payload="",
        finished_at=Now(),
    )


def disconnect(runner: Runner, reason: str) -> None:
    """End the open jobs of a runner whose token is no longer valid."""
    withdraw(runner.jobs.all(), reason)
    mark_silent(runner.jobs.all(), reason)
