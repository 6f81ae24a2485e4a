"""Rollout progress, and the reasons that Kubernetes reports for pods that are not ready."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from apps.providers.adapters.kubernetes import client
from apps.providers.adapters.kubernetes.workloads import argo_rollouts, revisions
from apps.providers.adapters.kubernetes.workloads.resources import DAEMON_SET, ROLLOUT, STATEFUL_SET, Workload
from apps.providers.adapters.kubernetes.workloads.revisions import is_ready
from rollback_portal.sdk.contract import ConnectionConfig, Verification, VerificationStatus
from rollback_portal.sdk.outcomes import dig, sanitise_text

MAX_REPORTED_PODS = 5  # further pods usually repeat the same error
DEADLINE_EXCEEDED_REASON = "ProgressDeadlineExceeded"


@dataclass(frozen=True)
class RolloutProgress:
    """Pod counts: desired, on the latest template, available (any template), and on an older template."""

    desired: int
    updated: int
    available: int
    outdated: int
    observed: bool  # the controller has observed the latest spec
    healthy: bool = True  # Argo Rollouts only: all steps are complete

    @property
    def is_complete(self) -> bool:
        """Whether all pods are updated and available, and no outdated pod remains."""
        ready = self.updated >= self.desired and self.available >= self.desired and self.outdated == 0
        return self.observed and self.healthy and ready


def get_progress(workload: Workload) -> RolloutProgress:
    """Interpret the workload's status as `kubectl rollout status` does."""
    status: dict[str, Any] = dig(workload.body, "status") or {}
    observed = workload.is_observed
    if workload.ref.kind is DAEMON_SET:
        desired, updated = workload.replicas, int(status.get("updatedNumberScheduled") or 0)
        available = int(status.get("numberAvailable") or 0)
        return RolloutProgress(desired, updated, available, outdated=max(desired - updated, 0), observed=observed)
    updated, total = int(status.get("updatedReplicas") or 0), int(status.get("replicas") or 0)
    if workload.ref.kind is STATEFUL_SET and status.get("updateRevision") == status.get("currentRevision"):
        updated = total  # not counted once the rollout is complete
    available = int(status.get("availableReplicas") or 0)
    if workload.ref.kind is ROLLOUT:  # may keep idle old pods for a while
        return RolloutProgress(
            workload.replicas,
            updated,
            available,
            outdated=0,
            observed=observed,
            healthy=argo_rollouts.is_healthy(workload),
        )
    return RolloutProgress(workload.replicas, updated, available, outdated=max(total - updated, 0), observed=observed)


def verify_pods(access: ConnectionConfig, workload: Workload, target_label: str) -> Verification:
    """Verify that the pods of the latest template are ready, with readings for those that are not.

    `target_label` names the revision in messages. Raises ProviderError.
    """
    progress = get_progress(workload)
    if progress.is_complete:
        if not progress.desired:
            message = f"{workload.ref} is set to {target_label} and scaled to 0. No pods are running."
            return Verification(VerificationStatus.SATISFIED, message, (("done", message),))
        message = f"All {progress.desired} pods of {workload.ref} are ready on {target_label}."
        return Verification(VerificationStatus.SATISFIED, message, (("done", message),))
    current = revisions.find_current(workload, revisions.list_revisions(access, workload))
    pods = client.list_items(
        access, workload.ref.get_collection_path("pods", "/api/v1"), {"labelSelector": workload.selector}
    )
    errors_by_pod = {get_pod_name(pod): get_pod_error(pod) for pod in pods if revisions.owns_pod(pod, current)}
    pod_errors = [f"{name}: {reason}" for name, reason in errors_by_pod.items() if reason]
    rollout_errors = get_rollout_errors(workload)
    errors = [*rollout_errors.values(), *pod_errors[:MAX_REPORTED_PODS]]
    headline = f"{current.ready if current else 0} of {progress.desired} pods are ready on {target_label}."
    readings = [("running", headline), *(("failed", error) for error in errors)]
    message = f"{headline} {errors[0]}" if errors else headline
    timed_out = progress.observed and DEADLINE_EXCEEDED_REASON in rollout_errors
    return Verification(
        VerificationStatus.VIOLATED if timed_out else VerificationStatus.NOT_YET, message, tuple(readings)
    )


def get_rollout_errors(workload: Workload) -> dict[str, str]:
    """Return the rollout's failure messages by reason, such as an exceeded quota or progress deadline."""
    if workload.ref.kind is ROLLOUT:
        return argo_rollouts.get_stall_reasons(workload)
    errors = {}
    for condition in dig(workload.body, "status", "conditions") or []:
        condition_type, reason = dig(condition, "type"), str(dig(condition, "reason") or "")
        failing = condition_type == "ReplicaFailure" and dig(condition, "status") == "True"
        if failing or (condition_type == "Progressing" and reason == DEADLINE_EXCEEDED_REASON):
            errors[reason] = sanitise_text(dig(condition, "message"))
    return errors


def get_pod_error(pod: Mapping[str, object]) -> str:
    """Return why a pod is not ready, or "". Terminating and completed pods have no error."""
    if is_ready(pod) or dig(pod, "metadata", "deletionTimestamp") or dig(pod, "status", "phase") == "Succeeded":
        return ""
    statuses = [
        *(dig(pod, "status", "initContainerStatuses") or []),
        *(dig(pod, "status", "containerStatuses") or []),
    ]
    return (
        _get_container_error(statuses)
        or _get_condition_error(dig(pod, "status", "conditions") or [])
        or _get_phase_error(pod)
    )


def get_pod_name(pod: Mapping[str, object]) -> str:
    return str(dig(pod, "metadata", "name") or "a pod")


def _get_container_error(statuses: Sequence[Mapping[str, object]]) -> str:
    """Return the reason of the first waiting or failed container, ignoring those still being created."""
    for status in statuses:
        waiting, terminated = dig(status, "state", "waiting"), dig(status, "state", "terminated")
        reason = str(dig(waiting, "reason") or "")
        if reason and reason not in ("ContainerCreating", "PodInitializing"):
            last_termination = dig(status, "lastState", "terminated")
            return _format_container_error(reason, dig(waiting, "message"), last_termination)
        if terminated and dig(terminated, "exitCode") != 0:
            return _format_container_error(
                str(dig(terminated, "reason") or "Error"), dig(terminated, "message"), terminated
            )
    return ""


def _format_container_error(reason: str, message: object, termination: object) -> str:
    exit_code = dig(termination, "exitCode")
    exit_note = (
        f" Exited with code {exit_code} ({dig(termination, 'reason') or 'no reason given'})." if exit_code else ""
    )
    return f"{reason}{': ' + sanitise_text(message) if message else '.'}{exit_note}"


def _get_condition_error(conditions: Iterable[Mapping[str, object]]) -> str:
    failing_by_type = {str(dig(entry, "type")): entry for entry in conditions if dig(entry, "status") == "False"}
    for condition_type in ("PodScheduled", "Initialized", "ContainersReady", "Ready"):
        if condition := failing_by_type.get(condition_type):
            message = dig(condition, "message")
            return f"{dig(condition, 'reason') or condition_type}{': ' + sanitise_text(message) if message else '.'}"
    return ""


def _get_phase_error(pod: Mapping[str, object]) -> str:
    reason, phase = dig(pod, "status", "reason"), str(dig(pod, "status", "phase") or "unknown")
    return f"{reason}: {sanitise_text(dig(pod, 'status', 'message'))}" if reason else f"Pod status: {phase.lower()}."


def build_drift_violation(workload: Workload, target_label: str) -> Verification:
    """Return a violation for a workload whose spec was changed again after the action."""
    message = (
        f"{workload.ref} is no longer set to {target_label}. It was changed outside the portal, possibly by "
        "Argo CD or Flux."
    )
    return Verification(VerificationStatus.VIOLATED, message, (("failed", message),))
