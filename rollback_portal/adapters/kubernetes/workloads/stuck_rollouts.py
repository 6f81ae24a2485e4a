"""Detect a rollout that is stuck, as opposed to one that is still in progress."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import UTC, datetime, timedelta

from rollback_portal.adapters.kubernetes.workloads import argo_rollouts, revisions, rollout, stale_pods
from rollback_portal.adapters.kubernetes.workloads.resources import DAEMON_SET, ROLLOUT, STATEFUL_SET, Workload
from rollback_portal.adapters.kubernetes.workloads.revisions import Revision
from rollback_portal.sdk.contract import ConnectionConfig
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.timestamps import parse_timestamp

FAILURE_REASONS = frozenset(
    {
        "CrashLoopBackOff",
        "CreateContainerConfigError",
        "CreateContainerError",
        "ErrImageNeverPull",
        "ErrImagePull",
        "ImagePullBackOff",
        "InvalidImageName",
        "RunContainerError",
    }
)
CRASH_LOOP_RESTARTS = 2  # between back-offs, a crash-looping container is briefly running or terminated
# StatefulSets and DaemonSets have no progress deadline, so they get the default of a Deployment.
PROGRESS_DEADLINE = timedelta(minutes=10)
NO_PROGRESS_DEADLINE = 2**31 - 1  # turns a Deployment's deadline off


def stuck_reason(access: ConnectionConfig, workload: Workload, desired: Revision) -> str:
    """Return why the rollout of `desired` is stuck, or an empty string if it is not. Raises ProviderError."""
    if not workload.is_observed:
        return ""  # the controller has not seen the latest generation, so the status describes the previous rollout
    if argo_rollouts.is_aborted(workload):
        return "The rollout was aborted."
    pods = revisions.filter_pods(stale_pods.list_pods(access, workload), desired)
    for pod in pods:
        if rollout.get_pod_error(pod) and _has_failed(pod, workload):  # otherwise it is ready or still starting
            return rollout.list_pod_errors([pod])[0]
    # An Argo Rollout reports failure as "Degraded", a Deployment as an exceeded progress deadline.
    failure_reason = "Degraded" if workload.ref.kind is ROLLOUT else rollout.DEADLINE_EXCEEDED_REASON
    errors = rollout.get_rollout_errors(workload)
    if failure_reason not in errors:
        return ""
    return " ".join([*rollout.list_pod_errors(pods)[:1], *errors.values()])


def get_progress_deadline(workload: Mapping[str, object]) -> timedelta:
    """Return the progress deadline in a workload's manifest, or the default if it has none."""
    seconds = dig(workload, "spec", "progressDeadlineSeconds")
    is_set = isinstance(seconds, int) and 0 < seconds < NO_PROGRESS_DEADLINE
    return timedelta(seconds=seconds) if is_set else PROGRESS_DEADLINE


def _has_failed(pod: Mapping[str, object], workload: Workload) -> bool:
    """Return whether a pod that is not ready has failed, rather than still starting."""
    for group in ("initContainerStatuses", "containerStatuses"):
        for container in dig(pod, "status", group) or []:
            restart_count = dig(container, "restartCount") or 0
            crash_looping = not dig(container, "ready") and restart_count >= CRASH_LOOP_RESTARTS
            if crash_looping or dig(container, "state", "waiting", "reason") in FAILURE_REASONS:
                return True

    # StatefulSets and DaemonSets have no progress deadline of their own, so the portal applies one. It does so for
    # the Recreate strategy too, where Kubernetes may not enforce the deadline on a return to an earlier ReplicaSet.
    created_at = parse_timestamp(str(dig(pod, "metadata", "creationTimestamp")))
    overdue = created_at is not None and datetime.now(UTC) - created_at > get_progress_deadline(workload.body)
    is_recreated = dig(workload.body, "spec", "strategy", "type") == "Recreate"
    return overdue and (is_recreated or workload.ref.kind in (STATEFUL_SET, DAEMON_SET))
