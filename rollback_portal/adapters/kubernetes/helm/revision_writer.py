"""Create a rollback's Helm revision, change the objects, and record the result.

The revision is never pending, so it does not lock the release (see `records.UNFINISHED_ANNOTATION`). Instead, the step
gives way to a Helm command that starts while it runs.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from rollback_portal.adapters.kubernetes import outcomes
from rollback_portal.adapters.kubernetes.helm import manifests
from rollback_portal.adapters.kubernetes.helm import records as helm_records
from rollback_portal.adapters.kubernetes.helm.parser import Resource
from rollback_portal.adapters.kubernetes.helm.records import DEPLOYED, FAILED, SUPERSEDED, HelmRevision
from rollback_portal.adapters.kubernetes.workloads.resources import WorkloadRef
from rollback_portal.sdk.contract import AttemptContext, ConnectionConfig, Outcome, OutcomeKind, ProviderError
from rollback_portal.sdk.http_client import InvalidResponseError, ResponseLostError
from rollback_portal.sdk.outcomes import rejected_outcome


class ObjectOperation(NamedTuple):
    """`change` applies or deletes `resource`, and returns the failure or None."""

    change: Callable[[AttemptContext, Resource], Outcome | None]
    resource: Resource


def deploy(
    access: ConnectionConfig,
    attempt: AttemptContext,
    ref: WorkloadRef,
    history: Sequence[HelmRevision],
    target: HelmRevision,
    operations: Sequence[ObjectOperation],
) -> Outcome:
    """Create the next Helm revision, run the operations, and mark that revision as deployed."""
    latest = history[0]
    is_retry = any(revision.unfinished_step == attempt.idempotency_key for revision in history)
    if is_retry and latest.status.startswith("pending") and not latest.unfinished_step:
        return _build_interruption(ref, latest.number)

    has_target_content = (latest.fingerprint, latest.apply_method) == (target.fingerprint, target.apply_method)
    if latest.unfinished_step == attempt.idempotency_key and has_target_content:
        number = latest.number
    else:
        number = latest.number + 1
        creation = _create_revision(access, attempt, ref, history, target)
        if creation.kind is not OutcomeKind.SUCCEEDED:
            return creation

    # The new revision exists from here on, so any failure is a partial change.
    set_status = partial(helm_records.set_status, access, attempt, ref)
    try:
        if failure := _run_operations(access, attempt, ref, number, operations):
            is_permanent = failure.kind is OutcomeKind.REJECTED and not failure.retryable
            if is_permanent:  # otherwise the revision stays unfinished, so that the next attempt continues it
                set_status(number, FAILED, f"Rollback failed: {failure.message}")
            return replace(failure, partial=True)
        outcome = outcomes.run_in_sequence(
            *(partial(set_status, revision.number, SUPERSEDED) for revision in history if revision.status == DEPLOYED),
            partial(set_status, number, DEPLOYED, f"Rollback to {target.number}"),
        )
        return replace(outcome, partial=outcome.kind is not OutcomeKind.SUCCEEDED)
    except ResponseLostError, InvalidResponseError:
        raise  # the request's effect is unknown, so it must not be reported as rejected
    except ProviderError as error:
        message = f"Release {ref.name} is only partly updated: {error} The next attempt continues from this point."
        return Outcome(OutcomeKind.REJECTED, message, retryable=True, cause=error.cause, partial=True)


def _create_revision(
    access: ConnectionConfig,
    attempt: AttemptContext,
    ref: WorkloadRef,
    history: Sequence[HelmRevision],
    target: HelmRevision,
) -> Outcome:
    """Create the next Helm record, with the content of `target`."""
    latest_readable = next(revision for revision in history if not revision.problem)
    try:
        target_record = helm_records.get_record(access, ref, target.number)
        latest_record = helm_records.get_record(access, ref, latest_readable.number)
        labels = helm_records.get_custom_labels(access, ref, target.number)
    except ProviderError as error:
        # Raising would report that nothing changed, but this step may already have suspended a GitOps controller.
        return Outcome(OutcomeKind.REJECTED, str(error), retryable=True, cause=error.cause)
    record = helm_records.build_rollback_record(target_record, latest_record, history[0].number + 1)
    return helm_records.create_record(access, attempt, ref, record, labels)


def _run_operations(
    access: ConnectionConfig,
    attempt: AttemptContext,
    ref: WorkloadRef,
    number: int,
    operations: Sequence[ObjectOperation],
) -> Outcome | None:
    """Run the operations in order. Return the first failure with the progress so far, or None on success."""
    for index, (change, resource) in enumerate(operations):
        if stop_reason := attempt.progress.get_stop_reason():
            return Outcome(OutcomeKind.REJECTED, f"{stop_reason} Objects restored so far: {index}.", retryable=True)
        if failure := change(attempt, resource):
            message = f"{failure.message} {index} of {len(operations)} objects were restored before the failure."
            return replace(failure, message=message)
        attempt.progress.report(f"{manifests.get_kind(resource)} {manifests.get_name(resource)}")
        # Helm creates its revision before it changes an object, so only the last change can have overwritten one.
        if helm_records.has_record(access, ref, number + 1):
            interruption = _build_interruption(ref, number + 1)
            last_change = f"{manifests.get_kind(resource)} {manifests.get_name(resource)}"
            message = f"{interruption.message} Check {last_change}, which this step changed at the same time."
            return replace(interruption, message=message)
    return None


def _build_interruption(ref: WorkloadRef, number: int) -> Outcome:
    return rejected_outcome(
        f"This step stopped because someone else started revision {number} of {ref.name}. If you still need the "
        "rollback after that deployment, propose it again."
    )
