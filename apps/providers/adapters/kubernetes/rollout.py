"""How far a rollout is, and why pods are not ready, in Kubernetes' own words."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any

from apps.providers.adapters.kubernetes import argo_rollouts, client, revisions
from apps.providers.adapters.kubernetes.revisions import is_ready
from apps.providers.adapters.kubernetes.workloads import DAEMON_SET, ROLLOUT, STATEFUL_SET, Workload
from rollback_portal.sdk.contract import Access, Proof, Verification
from rollback_portal.sdk.outcomes import dig, quoted

SHOWN = 5  # pods; where one image cannot be pulled, the others say the same
TIMED_OUT = "ProgressDeadlineExceeded"


@dataclass(frozen=True)
class Numbers:
    """How many pods there are to be, how many are of the newest template, available (of any), and of an older one."""

    wanted: int
    updated: int
    available: int
    older: int
    observed: bool  # whether the cluster has begun with the last change at all
    healthy: bool = True  # whether Argo Rollouts has gone through all steps; others have none

    @property
    def done(self) -> bool:
        """Whether every pod is of the newest template and ready, and none of an older one is left."""
        ready = self.updated >= self.wanted and self.available >= self.wanted and self.older == 0
        return self.observed and self.healthy and ready


def numbers(workload: Workload) -> Numbers:
    """Return what the workload's status says, as `kubectl rollout status` reads it."""
    status: dict[str, Any] = dig(workload.body, "status") or {}
    observed = workload.noticed
    if workload.place.kind is DAEMON_SET:
        wanted, updated = workload.replicas, int(status.get("updatedNumberScheduled") or 0)
        return Numbers(wanted, updated, int(status.get("numberAvailable") or 0), max(wanted - updated, 0), observed)
    updated, there = int(status.get("updatedReplicas") or 0), int(status.get("replicas") or 0)
    if workload.place.kind is STATEFUL_SET and status.get("updateRevision") == status.get("currentRevision"):
        updated = there  # it stops counting them when the rollout is over
    available = int(status.get("availableReplicas") or 0)
    if workload.place.kind is ROLLOUT:  # it may keep older pods for a while that get no requests
        return Numbers(workload.replicas, updated, available, 0, observed, argo_rollouts.is_healthy(workload))
    return Numbers(workload.replicas, updated, available, max(there - updated, 0), observed)


def verification(access: Access, workload: Workload, what: str) -> Verification:
    """Return whether the pods of the newest template serve, with a line for each that does not, and why.

    `what` is what they are to run, for sentences. Raises ProviderError.
    """
    found = numbers(workload)
    if found.done:
        if not found.wanted:
            text = f"{workload.place} is set to {what}, and is to have no pods: nothing runs."
            return Verification(Proof.SATISFIED, text, (("done", text),))
        text = f"All {found.wanted} pods of {workload.place} run {what} and are ready."
        return Verification(Proof.SATISFIED, text, (("done", text),))
    now = revisions.current(workload, revisions.revisions(access, workload))
    pods = client.listed(access, workload.place.beside("pods", "/api/v1"), {"labelSelector": workload.selector})
    troubles = [(pod_name(pod), why) for pod in pods if revisions.runs(pod, now) and (why := trouble(pod))]
    refused = conditions(workload)
    head = f"{now.ready if now else 0} of {found.wanted} pods run {what} and are ready"
    lines = [("running", f"{head}.")]
    lines += [("failed", text) for text in refused.values()]
    lines += [("failed", f"{name}: {why}") for name, why in troubles[:SHOWN]]
    because = next(iter(refused.values()), "") or (f"{troubles[0][0]}: {troubles[0][1]}" if troubles else "")
    text = f"{head}{'. ' + because if because else '.'}"
    given_up = found.observed and TIMED_OUT in refused
    return Verification(Proof.VIOLATED if given_up else Proof.NOT_YET, text, tuple(lines))


def conditions(workload: Workload) -> dict[str, str]:
    """Return what the cluster itself calls wrong with the rollout, by its reason: a quota, a refusal, no progress."""
    if workload.place.kind is ROLLOUT:
        return argo_rollouts.trouble(workload)
    found = {}
    for one in dig(workload.body, "status", "conditions") or []:
        kind, reason = dig(one, "type"), str(dig(one, "reason") or "")
        failing = kind == "ReplicaFailure" and dig(one, "status") == "True"
        if failing or (kind == "Progressing" and reason == TIMED_OUT):
            found[reason] = quoted(dig(one, "message"))
    return found


def trouble(pod: Any) -> str:
    """Return why a pod is not ready, or an empty text; what is being taken away is no trouble."""
    if is_ready(pod) or dig(pod, "metadata", "deletionTimestamp") or dig(pod, "status", "phase") == "Succeeded":
        return ""
    statuses = [
        *(dig(pod, "status", "initContainerStatuses") or []),
        *(dig(pod, "status", "containerStatuses") or []),
    ]
    return _of_containers(statuses) or _of_conditions(dig(pod, "status", "conditions") or []) or _of_phase(pod)


def pod_name(pod: Any) -> str:
    """Return how a pod is called."""
    return str(dig(pod, "metadata", "name") or "a pod")


def _of_containers(statuses: Sequence[Any]) -> str:
    """Return the reason of the first container that waits or has ended; one that is only being made has none yet."""
    for one in statuses:
        waiting, ended = dig(one, "state", "waiting"), dig(one, "state", "terminated")
        reason = str(dig(waiting, "reason") or "")
        if reason and reason not in ("ContainerCreating", "PodInitializing"):
            last = dig(one, "lastState", "terminated")
            return _sentence(reason, dig(waiting, "message"), last)
        if ended and dig(ended, "exitCode") != 0:
            return _sentence(str(dig(ended, "reason") or "Error"), dig(ended, "message"), ended)
    return ""


def _sentence(reason: str, message: Any, ended: Any) -> str:
    code = dig(ended, "exitCode")
    left = f" It ended with exit code {code} ({dig(ended, 'reason') or 'no reason given'})." if code else ""
    return f"{reason}{': ' + quoted(message) if message else '.'}{left}"


def _of_conditions(found: Iterable[Any]) -> str:
    told = {str(dig(one, "type")): one for one in found if dig(one, "status") == "False"}
    for kind in ("PodScheduled", "Initialized", "ContainersReady", "Ready"):
        if one := told.get(kind):
            message = dig(one, "message")
            return f"{dig(one, 'reason') or kind}{': ' + quoted(message) if message else '.'}"
    return ""


def _of_phase(pod: Any) -> str:
    reason, phase = dig(pod, "status", "reason"), str(dig(pod, "status", "phase") or "unknown")
    return f"{reason}: {quoted(dig(pod, 'status', 'message'))}" if reason else f"It is {phase.lower()}."


def replaced(workload: Workload, what: str) -> Verification:
    """Return that somebody has set the workload to something else since the change was made."""
    text = f"{workload.place} is no longer set to {what}: something else has changed it, perhaps Argo CD or Flux."
    return Verification(Proof.VIOLATED, text, (("failed", text),))
