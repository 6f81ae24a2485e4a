"""Estimate how long a workload's own settings let a rollout take, and whether they cause downtime."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from rollback_portal.adapters.kubernetes.workloads.resources import DAEMON_SET, STATEFUL_SET
from rollback_portal.adapters.kubernetes.workloads.stuck_rollouts import get_progress_deadline
from rollback_portal.sdk.contract import ResolvedParameters
from rollback_portal.sdk.outcomes import dig

Manifest = Mapping[str, object]

DEFAULT_BATCH_SHARE = "25%"  # of both `maxSurge` and `maxUnavailable`


def with_rollout_time(resolved: ResolvedParameters, workloads: Iterable[Manifest]) -> ResolvedParameters:
    """Add the waiting time and the progress deadline that the workloads are configured with."""
    return with_longest_rollout_time(resolved, [_estimate(workload) for workload in workloads])


def with_longest_rollout_time(
    resolved: ResolvedParameters, members: Sequence[ResolvedParameters]
) -> ResolvedParameters:
    """Add the longest waiting time and progress deadline of several workloads, which roll out in parallel."""
    return replace(
        resolved,
        rollout_seconds=max((member.rollout_seconds for member in members), default=0),
        progress_deadline_seconds=max((member.progress_deadline_seconds for member in members), default=0),
    )


def with_spec(workload: Manifest, spec: Mapping[str, object]) -> Manifest:
    """Return the workload with these fields of its spec replaced."""
    current_spec = dig(workload, "spec") or {}
    return {**workload, "spec": {**current_spec, **spec}}


def with_downtime(resolved: ResolvedParameters, workloads: Iterable[Manifest]) -> ResolvedParameters:
    """Warn of each workload that stops all of its pods first. Pass only those whose pods the step replaces."""
    for workload in workloads:
        if cause := _explain_downtime(workload):
            name = f"{str(workload.get('kind')).lower()}/{dig(workload, 'metadata', 'name')}"
            message = (
                f"{name} stops every pod before a new one is ready, because {cause}. It is down in the meantime, and "
                "stays down if the new pods cannot start."
            )
            resolved = replace(resolved, notes=(*resolved.notes, ("warning", message)), stops_first=True)
    return resolved


def _explain_downtime(workload: Manifest) -> str:
    """Return the setting that lets a rollout leave no pod available, or "" if it always keeps one."""
    pods = _count_pods(workload)
    strategy = dig(workload, "spec", "strategy") or dig(workload, "spec", "updateStrategy")
    limits = dig(strategy, "rollingUpdate") or dig(strategy, "canary")
    if not pods or dig(strategy, "type") == "OnDelete" or dig(strategy, "blueGreen") or dig(limits, "partition"):
        return ""
    if dig(strategy, "type") == "Recreate":
        return "its strategy is Recreate"
    if dig(limits, "trafficRouting"):  # Argo Rollouts then keeps the stable pods until traffic has moved
        return ""

    surge, limit = dig(limits, "maxSurge"), dig(limits, "maxUnavailable")
    if workload.get("kind") in (STATEFUL_SET.title, DAEMON_SET.title):
        has_surge = _to_pod_count(surge or 0, pods) > 0
        round_limit = math.ceil if workload.get("kind") == DAEMON_SET.title else math.floor
        unavailable = round_limit(_to_pod_count(limit or 0, pods))
    else:
        has_surge = _to_pod_count(surge, pods) > 0
        unavailable = math.floor(_to_pod_count(limit, pods))
    if unavailable >= pods:
        return f"its maxUnavailable of {limit} covers all of them"
    return "it has one pod and starts no extra one" if pods == 1 and not has_surge else ""


def _count_pods(workload: Manifest) -> int:
    if workload.get("kind") == DAEMON_SET.title:
        return _read_integer(workload, "status", "desiredNumberScheduled", default=1)
    return _read_integer(workload, "spec", "replicas", default=1)


def _estimate(workload: Manifest) -> ResolvedParameters:
    return ResolvedParameters(
        rollout_seconds=_count_batches(workload) * _get_batch_seconds(workload),
        progress_deadline_seconds=get_progress_deadline(workload).total_seconds(),
    )


def _get_batch_seconds(workload: Manifest) -> int:
    """Return the minimum time until a new pod counts as available."""
    probe_delays = [
        _read_integer(container, probe, "initialDelaySeconds")
        for container in dig(workload, "spec", "template", "spec", "containers") or []
        for probe in ("startupProbe", "readinessProbe")
    ]
    return max(probe_delays, default=0) + _read_integer(workload, "spec", "minReadySeconds")


def _count_batches(workload: Manifest) -> int:
    pods = _count_pods(workload)
    batch_size = max(_get_batch_size(workload, pods), 1)
    return math.ceil(pods / batch_size)


def _get_batch_size(workload: Manifest, pods: int) -> int:
    """Return how many pods the workload's update strategy replaces at once, out of `pods`."""
    if workload.get("kind") == STATEFUL_SET.title:
        return 1  # its `maxUnavailable` depends on a feature gate
    if workload.get("kind") == DAEMON_SET.title:
        limits = dig(workload, "spec", "updateStrategy", "rollingUpdate")
        limit = dig(limits, "maxSurge") or dig(limits, "maxUnavailable") or 1
        return math.ceil(_to_pod_count(limit, pods))

    strategy = dig(workload, "spec", "strategy")
    if dig(strategy, "type") == "Recreate" or dig(strategy, "blueGreen"):
        return pods
    limits = dig(strategy, "rollingUpdate") or dig(strategy, "canary")
    surge = _to_pod_count(dig(limits, "maxSurge"), pods)
    unavailable = _to_pod_count(dig(limits, "maxUnavailable"), pods)
    return math.ceil(surge) + math.floor(unavailable)  # Kubernetes rounds the two limits in these directions


def _to_pod_count(limit: object, pods: int) -> float:
    """Convert a `maxSurge` or `maxUnavailable` value, such as 2 or "25%", to a number of pods.

    An invalid value counts as 0, so that the rollout is assumed to be slow rather than fast.
    """
    text = DEFAULT_BATCH_SHARE if limit is None else str(limit)
    digits = text.removesuffix("%")
    if not digits.isdecimal():
        return 0
    return int(digits) * pods / 100 if text.endswith("%") else int(digits)


def _read_integer(manifest: object, *path: str, default: int = 0) -> int:
    value = dig(manifest, *path)
    return value if isinstance(value, int) else default
