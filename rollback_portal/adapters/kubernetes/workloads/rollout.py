"""Rollout progress, and the reasons that Kubernetes reports for pods that are not ready."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from rollback_portal.adapters.kubernetes import client
from rollback_portal.adapters.kubernetes.workloads import argo_rollouts, revisions
from rollback_portal.adapters.kubernetes.workloads.resources import DAEMON_SET, ROLLOUT, STATEFUL_SET, Workload
from rollback_portal.adapters.kubernetes.workloads.revisions import Revision, is_ready
from rollback_portal.sdk.contract import ConnectionConfig, Verification, VerificationStatus
from rollback_portal.sdk.outcomes import MAX_QUOTE_LENGTH, dig, sanitise_text
from rollback_portal.text import format_count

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
    desired = workload.replicas
    if workload.ref.kind is DAEMON_SET:
        updated = int(status.get("updatedNumberScheduled") or 0)
        available = int(status.get("numberAvailable") or 0)
        return RolloutProgress(desired, updated, available, outdated=max(desired - updated, 0), observed=observed)

    updated = int(status.get("updatedReplicas") or 0)
    total = int(status.get("replicas") or 0)
    if workload.ref.kind is STATEFUL_SET and status.get("updateRevision") == status.get("currentRevision"):
        updated = total  # a StatefulSet stops counting updated pods once its rollout is complete
    available = int(status.get("availableReplicas") or 0)
    if workload.ref.kind is ROLLOUT:  # Argo Rollouts keeps idle old pods for a while, so they are not counted
        healthy = argo_rollouts.is_healthy(workload)
        return RolloutProgress(desired, updated, available, outdated=0, observed=observed, healthy=healthy)
    return RolloutProgress(desired, updated, available, outdated=max(total - updated, 0), observed=observed)


def verify_pods(access: ConnectionConfig, workload: Workload, target_label: str) -> Verification:
    """Verify that the pods of the workload's latest revision are ready, and report the errors of those that are not.

    `target_label` names the revision in messages. Raises ProviderError.
    """
    progress = get_progress(workload)
    if progress.is_complete:
        if not progress.desired:
            message = f"{workload.ref} is set to {target_label} and scaled to 0. No pods are running."
        else:
            message = f"All {progress.desired} pods of {workload.ref} are ready on {target_label}."
        return Verification(VerificationStatus.SATISFIED, message, readings=(("done", message),))
    return _verify_incomplete_rollout(access, workload, progress, target_label)


def _verify_incomplete_rollout(
    access: ConnectionConfig, workload: Workload, progress: RolloutProgress, target_label: str
) -> Verification:
    """Report the ready pod count and any errors. The rollout fails only once it exceeds its progress deadline."""
    history = revisions.list_revisions(access, workload)
    current = revisions.find_current(workload, history)
    pods = client.list_items(
        access, workload.ref.get_collection_path("pods", "/api/v1"), {"labelSelector": workload.selector}
    )
    pod_errors = list_pod_errors(revisions.filter_pods(pods, current))
    rollout_errors = get_rollout_errors(workload)
    errors = [*pod_errors[:MAX_REPORTED_PODS], *rollout_errors.values()]

    ready_count = current.ready if current else 0
    headline = f"{ready_count} of {progress.desired} pods are ready on {target_label}."
    display_lines = [("running", headline)]
    display_lines += [("failed", error) for error in errors]
    sentences = [headline, *pod_errors[:1], *rollout_errors.values()]
    if errors:
        sentences.append(_describe_serving(workload, history, current))
    # Until the controller has observed the latest change, a deadline error belongs to the previous rollout.
    timed_out = progress.observed and DEADLINE_EXCEEDED_REASON in rollout_errors
    status = VerificationStatus.VIOLATED if timed_out else VerificationStatus.NOT_YET
    return Verification(status, " ".join(sentences), readings=tuple(display_lines))


def _describe_serving(workload: Workload, history: Sequence[Revision], current: Revision | None) -> str:
    """Say what an incomplete rollout has left in place."""
    if other_count := sum(revision.ready for revision in history if revision is not current):
        other_pods = format_count(other_count, "ready pod")
        return f"{workload.ref} is set to that revision, and still has {other_pods} of another."
    if current and current.ready:
        return f"{workload.ref} is set to that revision, and has no ready pod of another."
    return f"{workload.ref} is set to that revision and has no ready pod, so it is down."


def list_pod_errors(pods: Iterable[Mapping[str, object]]) -> list[str]:
    """Return a sentence for each pod that is not ready. Those with a failed container come first."""
    failed_first = sorted(pods, key=lambda pod: not _get_container_error(pod))
    errors = [(get_pod_name(pod), get_pod_error(pod)) for pod in failed_first]
    return [f"Pod {name}: {error}" for name, error in errors if error]


def get_rollout_errors(workload: Workload) -> dict[str, str]:
    """Return the rollout's failure messages by reason, such as an exceeded quota or progress deadline."""
    if workload.ref.kind is ROLLOUT:
        return argo_rollouts.get_stall_reasons(workload)
    errors = {}
    for condition in dig(workload.body, "status", "conditions") or []:
        condition_type = dig(condition, "type")
        reason = str(dig(condition, "reason") or "")
        has_replica_failure = condition_type == "ReplicaFailure" and dig(condition, "status") == "True"
        has_timed_out = condition_type == "Progressing" and reason == DEADLINE_EXCEEDED_REASON
        if has_replica_failure or has_timed_out:
            errors[reason] = _quote(dig(condition, "message") or reason)
    return errors


def get_pod_error(pod: Mapping[str, object]) -> str:
    """Return why a pod is not ready, or "". Terminating and completed pods have no error."""
    if is_ready(pod) or dig(pod, "metadata", "deletionTimestamp") or dig(pod, "status", "phase") == "Succeeded":
        return ""
    return (
        _get_container_error(pod)
        or _get_probe_error(pod)
        or _get_condition_error(dig(pod, "status", "conditions") or [])
        or _get_phase_error(pod)
    )


def get_pod_name(pod: Mapping[str, object]) -> str:
    return str(dig(pod, "metadata", "name") or "a pod")


def _get_container_error(pod: Mapping[str, object]) -> str:
    """Return the reason of the first waiting or failed container, ignoring those still being created."""
    statuses = [
        *(dig(pod, "status", "initContainerStatuses") or []),
        *(dig(pod, "status", "containerStatuses") or []),
    ]
    for status in statuses:
        waiting = dig(status, "state", "waiting")
        terminated = dig(status, "state", "terminated")
        reason = str(dig(waiting, "reason") or "")
        if reason and reason not in ("ContainerCreating", "PodInitializing"):
            last_termination = dig(status, "lastState", "terminated")
            return _format_container_error(reason, dig(waiting, "message"), last_termination)
        if terminated and dig(terminated, "exitCode") != 0:
            return _format_container_error(
                str(dig(terminated, "reason") or "Error"), dig(terminated, "message"), terminated
            )
    return ""


def _get_probe_error(pod: Mapping[str, object]) -> str:
    """Name the probe that keeps a running container from being ready, or return ""."""
    containers = {dig(container, "name"): container for container in dig(pod, "spec", "containers") or []}
    for status in dig(pod, "status", "containerStatuses") or []:
        name = dig(status, "name")
        probe = "startup" if dig(status, "started") is False else "readiness"
        is_running = dig(status, "state", "running") is not None
        if is_running and not dig(status, "ready") and dig(containers.get(name), f"{probe}Probe"):
            return f"Container {name} is running, but its {probe} probe is not passing."
    return ""


def _format_container_error(reason: str, message: object, termination: object) -> str:
    text = _format_reason(reason, message)
    if exit_code := dig(termination, "exitCode"):
        exit_reason = dig(termination, "reason") or "no reason given"
        text += f" Exited with code {exit_code} ({exit_reason})."
    return text


def _format_reason(reason: str, message: object) -> str:
    return f"{reason}: {_quote(message)}" if message else f"{reason}."


def _quote(message: object) -> str:
    """Return Kubernetes' message as a sentence. A long one loses its middle, because the cause comes last."""
    text = str(message)
    if len(text) > MAX_QUOTE_LENGTH:
        kept_length = MAX_QUOTE_LENGTH // 2 - 1
        text = f"{text[:kept_length]}…{text[-kept_length:]}"
    return f"{sanitise_text(text).rstrip('.')}."


def _get_condition_error(conditions: Iterable[Mapping[str, object]]) -> str:
    """Describe the first unmet pod condition in startup order, or return ""."""
    failing_by_type = {str(dig(entry, "type")): entry for entry in conditions if dig(entry, "status") == "False"}
    for condition_type in ("PodScheduled", "Initialized", "ContainersReady", "Ready"):
        if condition := failing_by_type.get(condition_type):
            reason = dig(condition, "reason") or condition_type
            return _format_reason(reason, dig(condition, "message"))
    return ""


def _get_phase_error(pod: Mapping[str, object]) -> str:
    if reason := dig(pod, "status", "reason"):
        return _format_reason(reason, dig(pod, "status", "message"))
    phase = str(dig(pod, "status", "phase") or "unknown")
    return f"Pod status: {phase.lower()}."


def build_drift_violation(workload: Workload, target_label: str) -> Verification:
    """Return a violation for a workload whose spec was changed again after the action."""
    message = (
        f"{workload.ref} is no longer set to {target_label}. It was changed outside the portal, possibly by "
        "Argo CD or Flux."
    )
    return Verification(VerificationStatus.VIOLATED, message, (("failed", message),))
