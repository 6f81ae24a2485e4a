"""End the pods of a revision that the workload is no longer set to, where Kubernetes does not do it by itself.

A StatefulSet waits for a broken pod to get ready before it replaces it, also after a rollback: its documents call the
way out a forced rollback, and it is to delete that pod.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Any

from apps.providers.adapters.kubernetes import argo_rollouts, client, outcomes, revisions
from apps.providers.adapters.kubernetes.action_kind import Way
from apps.providers.adapters.kubernetes.revisions import Revision
from apps.providers.adapters.kubernetes.workloads import ROLLOUT, STATEFUL_SET, Workload, workload
from rollback_portal.sdk.contract import (
    Access,
    Call,
    Observation,
    Outcome,
    OutcomeKind,
    Proof,
    Seen,
    Sending,
    Verification,
)
from rollback_portal.sdk.outcomes import dig, refused


def observe(access: Access, call: Call, sending: Sending | None = None) -> Observation:
    """Say how many pods of the revision are left. What the cluster no longer keeps has none."""
    found = workload(access)
    chosen = _revision(access, found, call)
    left = len(_left(access, found, chosen))
    text = f"{left or 'No'} pods of revision {call.parameters['deployment']} are left."
    seen = Seen.OTHER if left else Seen.DESIRED
    if left and chosen and argo_rollouts.is_idle(found, chosen.names):
        text, seen = f"{text} They get no requests, and Argo Rollouts ends them.", Seen.DESIRED
    return Observation(seen, text, {"left": left > 0}, {"pods": left}, datetime.now(UTC))


def apply(access: Access, call: Call, sending: Sending) -> Outcome:
    """Delete them, each with its time to end. Refused for the revision that the workload is set to."""
    found = workload(access)
    chosen = _revision(access, found, call)
    if chosen and chosen.fingerprint == revisions.set_to(found, [chosen]):
        text = f"{found.place} is set to revision {chosen.reference}: its pods would come back. Nothing was sent."
        return refused(f"{text} Roll back first.")
    if found.place.kind is ROLLOUT:
        text = "Argo Rollouts ends the older pods as soon as the new ones are ready. Nothing was sent."
        return Outcome(OutcomeKind.RETRY_LATER, text, retry_after_seconds=5.0, retryable=True)
    return end(access, sending, found, _left(access, found, chosen))


def in_the_way(access: Access, found: Workload, chosen: Revision) -> list[Any]:
    """Return the broken pods that keep a StatefulSet from going on to `chosen`. Raises ProviderError."""
    if found.place.kind is not STATEFUL_SET or dig(found.body, "spec", "podManagementPolicy") == "Parallel":
        return []
    pods = [pod for pod in pods_of(access, found) if not dig(pod, "metadata", "deletionTimestamp")]
    return [pod for pod in pods if not revisions.is_ready(pod) and not revisions.runs(pod, chosen)]


def end(access: Access, sending: Sending, found: Workload, pods: Sequence[Any]) -> Outcome:
    """Delete these very pods, and none that has taken a name meanwhile. Raises NotSent or Lost."""
    for pod in pods:
        name, uid = dig(pod, "metadata", "name"), dig(pod, "metadata", "uid")
        path, only = f"{found.place.beside('pods', '/api/v1')}/{name}", {"preconditions": {"uid": uid}}
        answer = client.API.change(client.reached(access), sending, "DELETE", path, body=only)
        if not answer.ok and answer.status != 404:
            return outcomes.outcome(access, answer, f"delete the pod {name}")
    names = ", ".join(str(dig(pod, "metadata", "name")) for pod in pods)
    return Outcome(OutcomeKind.SUCCEEDED, f"Told to end: {names or 'no pod'}.")


def verify(access: Access, call: Call, sending: Sending) -> Verification:
    """Say whether none is left. Raises ProviderError."""
    seen = observe(access, call)
    done = seen.seen is Seen.DESIRED
    mark = "done" if done else "running"
    return Verification(Proof.SATISFIED if done else Proof.NOT_YET, seen.summary, ((mark, seen.summary),))


def pods_of(access: Access, found: Workload) -> list[Any]:
    """Return the pods of the workload. Raises ProviderError."""
    return client.listed(access, found.place.beside("pods", "/api/v1"), {"labelSelector": found.selector})


def _revision(access: Access, found: Workload, call: Call) -> Revision | None:
    text = str(call.parameters["deployment"]).strip()
    known = revisions.revisions(access, found)
    return next((one for one in known if text in (*one.names, *map(str, one.numbers))), None)


def _left(access: Access, found: Workload, chosen: Revision | None) -> list[Any]:
    return [pod for pod in pods_of(access, found) if revisions.runs(pod, chosen)] if chosen and chosen.pods else []


WAY = Way(observe, apply, verify, stays=("What these pods were just doing is ended with them.",))
