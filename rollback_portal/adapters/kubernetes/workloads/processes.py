"""Report the containers that have restarted, are crashing or have not started."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from rollback_portal.adapters.kubernetes.workloads import revisions, rollout
from rollback_portal.adapters.kubernetes.workloads.resources import Workload
from rollback_portal.sdk.capabilities.hosting import ProcessStatus
from rollback_portal.sdk.outcomes import dig

CRASH_REASONS = ("CrashLoopBackOff", "RunContainerError")


def list_unstable(pods: Iterable[Mapping[str, object]]) -> tuple[ProcessStatus, ...]:
    """Return the containers that have restarted or are crashing, including sidecars and init containers."""
    processes = [
        _parse_container_status(pod, status)
        for pod in pods
        if not _has_ended(pod)
        for group in ("initContainerStatuses", "containerStatuses")
        for status in dig(pod, "status", group) or []
    ]
    return tuple(process for process in processes if not process.is_stable)


def is_worker(workload: Workload) -> bool:
    """Return True if a workload that is released with the main one declares no port. Pass no CronJob."""
    containers = dig(workload.template, "spec", "containers") or []
    return not any(container.get("ports") for container in containers)


def get_health_path(workload: Workload) -> str:
    """Return the path of the first HTTP readiness probe, or else liveness probe, or ""."""
    containers = dig(workload.template, "spec", "containers") or []
    probes = ("readinessProbe", "livenessProbe")
    paths = (dig(container, probe, "httpGet", "path") for container in containers for probe in probes)
    return str(next(filter(None, paths), ""))


def describe_wait(pods: Iterable[Mapping[str, object]]) -> str:
    """Return which init container the pods wait for, or "" if any pod has started or crashed."""
    active = [pod for pod in pods if not _has_ended(pod)]
    if list_unstable(active) or any(dig(pod, "status", "phase") != "Pending" for pod in active):
        return ""
    names = [
        dig(status, "name")
        for pod in active
        for status in dig(pod, "status", "initContainerStatuses") or []
        if dig(status, "state", "running") is not None and not dig(status, "ready")  # a sidecar is ready
    ]
    return f"Init container {names[0]} is running." if names else ""


def has_started(pods: Iterable[Mapping[str, object]]) -> bool:
    """Return True if any pod has run all of its containers, whether or not they work, or has crashed on the way."""
    active = [pod for pod in pods if not _has_ended(pod)]
    # A pod is pending until its last container has been started, even if a sidecar is already running.
    return bool(list_unstable(active)) or any(dig(pod, "status", "phase") == "Running" for pod in active)


def _has_ended(pod: Mapping[str, object]) -> bool:
    """Return True if the pod is terminating or was evicted, in which case its exit codes do not indicate a crash."""
    return revisions.is_terminating(pod) or revisions.has_exited(pod)


def _parse_container_status(pod: Mapping[str, object], status: Mapping[str, object]) -> ProcessStatus:
    is_backing_off = dig(status, "state", "waiting", "reason") in CRASH_REASONS
    has_exited_with_error = bool(dig(status, "state", "terminated", "exitCode"))
    return ProcessStatus(
        name=f"{rollout.get_pod_name(pod)}/{dig(status, 'name')}",
        restarts=int(dig(status, "restartCount") or 0),
        is_crashing=is_backing_off or has_exited_with_error,
    )
