"""Delete the pods of a superseded revision when Kubernetes does not do so itself.

A StatefulSet waits for a broken pod to become ready before replacing it, even after a rollback. The documented remedy
(“forced rollback”) is to delete that pod.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime

from rollback_portal.adapters.kubernetes import client, outcomes
from rollback_portal.adapters.kubernetes.action_handler import KubernetesActionHandler
from rollback_portal.adapters.kubernetes.actions import IMAGE_DIGEST, IMMUTABLE_ID
from rollback_portal.adapters.kubernetes.workloads import argo_rollouts, images, revisions
from rollback_portal.adapters.kubernetes.workloads.resources import ROLLOUT, STATEFUL_SET, Workload, fetch_workload
from rollback_portal.adapters.kubernetes.workloads.revisions import Revision
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.http_client import NotSentError
from rollback_portal.sdk.outcomes import dig, rejected_outcome


def observe(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None = None) -> Observation:
    """Report DESIRED once the old revision's pods are gone, or Argo Rollouts has stopped sending them traffic."""
    workload = fetch_workload(access)
    revision = find_revision(access, workload, call)
    pods = _list_revision_pods(access, workload, revision, call)
    pod_count = len(pods)
    summary = describe_remaining(pods, f"revision {call.parameters['deployment']}")
    are_pods_idle = bool(pod_count and revision and argo_rollouts.is_idle(workload, revision.names))
    if are_pods_idle:
        summary += " They receive no traffic, and Argo Rollouts will terminate them."
    state = ObservedState.DESIRED if pod_count == 0 or are_pods_idle else ObservedState.OTHER
    # `identity` is compared between observations to detect drift, so it says only whether any pods are left.
    return Observation(
        state, summary, identity={"left": pod_count > 0}, readings={"pods": pod_count}, as_of=datetime.now(UTC)
    )


def apply(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Delete the revision's pods gracefully. Rejected if it is the workload's current revision."""
    workload = fetch_workload(access)
    revision = find_revision(access, workload, call)
    if revision and _would_recreate_pods(workload, revision, call):
        message = (
            f"{workload.ref} is still set to revision {revision.reference}, so its pods would be recreated. "
            "No pod was deleted."
        )
        return rejected_outcome(f"{message} Roll back first.")
    pods = _list_revision_pods(access, workload, revision, call)
    running_pods = [pod for pod in pods if not revisions.is_terminating(pod)]
    if workload.ref.kind is ROLLOUT or not running_pods:
        return wait_for_controller(pods, "Argo Rollouts")
    return delete_pods(access, attempt, workload, running_pods)


def wait_for_controller(pods: Sequence[Mapping[str, object]], controller: str) -> Outcome:
    """Send nothing, and ask for another attempt until the pods are terminating. Verification waits for their exit."""
    if all(revisions.is_terminating(pod) for pod in pods):
        return Outcome(OutcomeKind.SUCCEEDED, "The remaining pods are already terminating.")
    message = f"{controller} terminates the old pods once the new ones are ready."
    return Outcome(OutcomeKind.RETRY_LATER, message, retry_after_seconds=5.0, retryable=True)


def describe_remaining(pods: Sequence[Mapping[str, object]], origin: str) -> str:
    summary = f"{len(pods) or 'No'} {'pod remains' if len(pods) == 1 else 'pods remain'} from {origin}."
    if terminating_count := sum(revisions.is_terminating(pod) for pod in pods):
        summary += f" Terminating, and possibly still running until the grace period ends: {terminating_count}."
    return summary


def filter_remaining(pods: Iterable[Mapping[str, object]], revision: Revision) -> list[Mapping[str, object]]:
    """Return the revision's pods that may still run. Unlike a ReplicaSet's count, this includes terminating ones."""
    return [pod for pod in revisions.filter_pods(pods, revision) if not revisions.has_exited(pod)]


def list_blocking_pods(
    access: ConnectionConfig, workload: Workload, target: Revision
) -> Sequence[Mapping[str, object]]:
    """Return the broken pods that block a StatefulSet from moving to `target`. Raises ProviderError."""
    # Only a StatefulSet that replaces pods in order waits for a broken old pod to become ready.
    if workload.ref.kind is not STATEFUL_SET or dig(workload.body, "spec", "podManagementPolicy") == "Parallel":
        return []
    pods = [pod for pod in list_pods(access, workload) if not dig(pod, "metadata", "deletionTimestamp")]
    return [pod for pod in pods if not revisions.is_ready(pod) and not revisions.owns_pod(pod, target)]


def delete_pods(
    access: ConnectionConfig, attempt: AttemptContext, workload: Workload, pods: Sequence[Mapping[str, object]]
) -> Outcome:
    """Delete the pods, with a UID precondition so that a replacement with the same name is spared.

    Raises ResponseLostError, or NotSentError if no pod was deleted.
    """
    pods_path = workload.ref.get_collection_path("pods", "/api/v1")
    for index, pod in enumerate(pods):
        name = dig(pod, "metadata", "name")
        path = f"{pods_path}/{name}"
        delete_options = {"preconditions": {"uid": dig(pod, "metadata", "uid")}}
        has_deleted_pods = index > 0
        try:
            response = client.API.mutate(client.resolve_config(access), attempt, "DELETE", path, body=delete_options)
        except NotSentError as error:
            if not has_deleted_pods:
                raise
            message = f"The request to delete pod {name} could not be sent."
            return Outcome(OutcomeKind.REJECTED, message, retryable=True, partial=True, cause=error.cause)
        if not response.ok and response.status != 404:
            failure = outcomes.build_failure(access, response, f"delete pod {name}")
            return replace(failure, partial=has_deleted_pods)
    names = ", ".join(str(dig(pod, "metadata", "name")) for pod in pods)
    return Outcome(OutcomeKind.SUCCEEDED, f"Terminating pods: {names or 'none'}.")


def verify(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Verification:
    """Verify that no pod of the revision remains. Raises ProviderError."""
    observation = observe(access, call)
    done = observation.state is ObservedState.DESIRED
    reading_state = "done" if done else "running"
    return Verification(
        VerificationStatus.SATISFIED if done else VerificationStatus.NOT_YET,
        observation.summary,
        ((reading_state, observation.summary),),
    )


def list_pods(access: ConnectionConfig, workload: Workload) -> Sequence[Mapping[str, object]]:
    """List the workload's pods. Raises ProviderError."""
    return client.list_items(
        access, workload.ref.get_collection_path("pods", "/api/v1"), {"labelSelector": workload.selector}
    )


def find_revision(access: ConnectionConfig, workload: Workload, call: ActionCall) -> Revision | None:
    """Return the call's revision, or None if it was pruned. Raises ProviderError."""
    reference = str(call.parameters["deployment"]).strip()
    history = revisions.list_revisions(access, workload)
    if immutable_id := call.parameters.get(IMMUTABLE_ID.name):
        return revisions.find_by_immutable_id(immutable_id, workload, history)
    return revisions.find_by_name_or_number(reference, history)


def _is_in_spec(workload: Workload, revision: Revision) -> bool:
    return revision.fingerprint == revisions.get_spec_fingerprint(workload, [revision])


def _would_recreate_pods(workload: Workload, revision: Revision, call: ActionCall) -> bool:
    """Return True if the workload still specifies this revision, and no rollback has changed its image digest."""
    return _is_in_spec(workload, revision) and not _get_replaced_digest(workload, revision, call)


def _get_replaced_digest(workload: Workload, revision: Revision, call: ActionCall) -> str:
    """Return the old image digest if a rollback kept the revision and only changed its digest, or else "".

    The old and new pods then belong to the same revision, so only the digest tells them apart.
    """
    digest_to_delete = str(call.parameters.get(IMAGE_DIGEST.name) or "")
    rollback_digest = images.get_pinned_digest(workload.template)  # "" unless a rollback set one
    if not rollback_digest or rollback_digest == digest_to_delete:
        return ""
    is_revision_kept = _is_in_spec(workload, revision)
    return digest_to_delete if is_revision_kept else ""


def _list_revision_pods(
    access: ConnectionConfig, workload: Workload, revision: Revision | None, call: ActionCall
) -> Sequence[Mapping[str, object]]:
    """List the revision's pods. If a rollback replaced only its image digest, list those with the old digest."""
    if revision is None:
        return []
    pods = filter_remaining(list_pods(access, workload), revision)
    if digest := _get_replaced_digest(workload, revision, call):
        image = images.get_main_image(revision.template, workload.ref.name)
        return [pod for pod in pods if digest in images.list_pod_digests(pod, image)]
    return pods


STALE_PODS_HANDLER = KubernetesActionHandler(
    observe, apply, verify, lasting_effects=("Work in progress on the terminated pods is interrupted.",)
)
