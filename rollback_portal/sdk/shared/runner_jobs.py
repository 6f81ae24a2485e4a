"""Helpers for adapters that execute jobs on a runner: its availability, reads, and the outcome of unfinished jobs."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Protocol, runtime_checkable

from rollback_portal.sdk.contract import (
    ActionCall,
    ConnectionConfig,
    ErrorCategory,
    ErrorCause,
    Outcome,
    OutcomeKind,
    ProviderError,
)
from rollback_portal.sdk.http_client import NotSentError
from rollback_portal.sdk.outcomes import UNKNOWN_EFFECT_MESSAGE, rejected_outcome, sanitise_text
from rollback_portal.sdk.runners import Job, JobKind, JobResult, JobStatus, RunnerChannel

MAX_OUTPUT_LINES = 60
UNREACHABLE = ErrorCause(ErrorCategory.UNREACHABLE)


@runtime_checkable
class ClassifiesJobResults(Protocol):
    """A provider whose jobs' results prove an outcome, even if the worker that called `apply` is gone."""

    def classify_job_result(self, call: ActionCall, operation: str, result: JobResult) -> Outcome:
        """Return the outcome of an attempt whose last job had this operation and result. Sends no request."""


def get_runner(access: ConnectionConfig) -> RunnerChannel:
    """Return the connection's runner. Raises NotSentError if it has none."""
    if access.runner is None:
        raise NotSentError("The connection has no runner. Select one in the connection's settings.", cause=UNREACHABLE)
    return access.runner


def describe_target(access: ConnectionConfig, kind: JobKind, name: str) -> Mapping[str, Any]:
    """Return the runner's latest description of a target, even if it is offline now. Raises ProviderError."""
    status = get_runner(access).get_status()
    targets = status.inventory.get(kind, {})
    if isinstance(targets.get(name), Mapping):
        return dict(targets[name])
    if status.unavailable_reason:
        raise NotSentError(status.unavailable_reason, cause=UNREACHABLE)
    message = f"The configuration of runner “{status.name}” has no [{kind}.{name}] table."
    if targets:
        target_names = sanitise_text(", ".join(targets))
        message += f" It has: {target_names}."
    raise ProviderError(message)


def read_from_runner(access: ConnectionConfig, job: Job) -> Mapping[str, Any]:
    """Run a read-only job and return its data. Raises ProviderError."""
    return get_job_data(job, get_runner(access).run(job))


def get_job_data(job: Job, result: JobResult) -> Mapping[str, Any]:
    """Return the data of a read-only job. Raises ProviderError if the job failed."""
    if result.status is JobStatus.FINISHED and not result.exit_code:
        return result.data
    is_unreachable = result.status in (JobStatus.NOT_STARTED, JobStatus.SILENT)
    message = result.message or f"The runner could not read “{job.target}”."
    raise ProviderError(message, cause=UNREACHABLE if is_unreachable else None)


def build_evidence(result: JobResult) -> dict[str, Any]:
    """Return the exit code and the last lines of output, to be stored with the attempt."""
    lines = [sanitise_text(line) for line in result.output.splitlines() if line.strip()]
    return {"exit_code": result.exit_code, "output": lines[-MAX_OUTPUT_LINES:]}


def refused_outcome(message: str) -> Outcome:
    """Return the outcome of a job or command that was refused before it started. An operator decides what follows."""
    return replace(rejected_outcome(message, needs_operator=True), not_started=True)


def classify_unfinished_job(result: JobResult) -> Outcome | None:
    """Return the outcome of a job that did not run to its end, or None if it did.

    A job that started and has no exit code is ambiguous and waits for an operator, so it is never repeated.
    """
    if result.status is JobStatus.FINISHED:
        return None
    if result.status is JobStatus.NOT_STARTED:
        message = _end_with(result.message, "Nothing was changed.")
        return Outcome(OutcomeKind.NOT_SENT, message, retryable=True, cause=UNREACHABLE, not_started=True)
    if result.status is JobStatus.REJECTED:
        return refused_outcome(_end_with(result.message, "Nothing was changed."))
    message = _end_with(result.message, UNKNOWN_EFFECT_MESSAGE)
    return Outcome(OutcomeKind.AMBIGUOUS, message, needs_operator=True, evidence=build_evidence(result))


def _end_with(message: str, sentence: str) -> str:
    return f"{message} {sentence}".strip()
