"""What is particular to a Rollout of Argo Rollouts: a release reaches people in steps, and can be aborted on the way.

The controller tells everything in the status, and takes its orders there too: `abort`, which sends all requests back to
the stable revision, and `promoteFull`, which skips the steps, pauses and analyses that are left. An aborted release is
still what the Rollout is set to and would be tried again, so the earlier template has to follow.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from copy import deepcopy
from typing import Any

from apps.providers.adapters.kubernetes import client, outcomes
from apps.providers.adapters.kubernetes.workloads import ROLLOUT, Workload
from rollback_portal.sdk.contract import Access, Outcome, OutcomeKind, Sending
from rollback_portal.sdk.outcomes import dig, quoted

HASH = "rollouts-pod-template-hash"
INJECTED = "rollout.argoproj.io/ephemeral-metadata"  # what the pods have only while they are the canary, or stable


def current_hash(found: Workload) -> str:
    """Return the hash of the pods that the Rollout is set to; empty until its controller has seen the last change."""
    return str(_status(found, "currentPodHash") or "") if found.noticed else ""


def is_aborted(found: Workload) -> bool:
    """Say whether the release was given up, and the stable revision serves alone."""
    return _status(found, "abort") is True


def is_stable(found: Workload, names: Iterable[str]) -> bool:
    """Say whether the stable ReplicaSet is one of these."""
    return any(name.endswith(f"-{_status(found, 'stableRS')}") for name in names)


def is_under_way(found: Workload) -> bool:
    """Say whether a release is between its first step and its last."""
    stable = _status(found, "stableRS")
    return bool(stable) and stable != _status(found, "currentPodHash")


def is_healthy(found: Workload) -> bool:
    """Say whether the controller calls the last release complete."""
    return _status(found, "phase") == "Healthy" and not is_under_way(found)


def directed(found: Workload) -> Mapping[str, int]:
    """Return which pods get how much of the requests, by their hash. Empty where each pod gets its share."""
    if active := _status(found, "blueGreen", "activeSelector"):
        return {str(active): 100}
    weights: dict[str, int] = {}
    for name in ("stable", "canary"):
        told = _status(found, "canary", "weights", name)
        if told and dig(told, "weight"):
            weights[str(dig(told, "podTemplateHash"))] = int(dig(told, "weight"))
    return weights


def is_idle(found: Workload, names: Iterable[str]) -> bool:
    """Say whether these ReplicaSets have pods to which no requests are sent."""
    weights = directed(found)
    return bool(weights) and not any(name.rpartition("-")[2] in weights for name in names)


def trouble(found: Workload) -> dict[str, str]:
    """Return why the release does not go on, in the controller's words."""
    phase, message = str(_status(found, "phase") or ""), quoted(_status(found, "message") or "no reason given")
    if phase == "Paused":
        message += f". Type `kubectl argo rollouts promote {found.place.name}` to go on"
    return {phase: f"{phase}: {message}."} if found.noticed and phase in ("Paused", "Degraded") else {}


def standstill(found: Workload) -> str:
    """Return why a revision that the Rollout is set to does not get all requests, or an empty text."""
    if found.place.kind is not ROLLOUT:
        return ""
    if found.paused:
        return "Its rollout is paused."
    if is_aborted(found):
        return "Its release was aborted."
    return "It goes there step by step." if is_under_way(found) and not _status(found, "promoteFull") else ""


def abort(access: Access, sending: Sending, found: Workload) -> Outcome | None:
    """Send all requests back to the stable revision. Returns how that ended, or None where no release is under way."""
    if found.place.kind is not ROLLOUT or not is_under_way(found) or is_aborted(found):
        return None
    return _order(access, sending, found, {"abort": True}, f"The release of {found.place} is aborted.")


def finish(access: Access, sending: Sending, found: Workload) -> Outcome:
    """Let the revision that the Rollout is set to have all requests as soon as its pods are ready."""
    if found.paused:
        changes = [_same(found, "/metadata/uid"), {"op": "replace", "path": "/spec/paused", "value": False}]
        answer = client.patch(access, sending, found.place.path, changes)
        if not answer.ok:
            return outcomes.outcome(access, answer, f"go on with {found.place}")
    orders = {"abort": (is_aborted(found), False), "promoteFull": (is_under_way(found), True)}
    wanted = {name: value for name, (needed, value) in orders.items() if needed}
    text = f"{found.place} goes there without steps."
    return _order(access, sending, found, wanted, text) if wanted else Outcome(OutcomeKind.SUCCEEDED, text)


def as_written(replica_set: Any) -> Any:
    """Return the pod template of a ReplicaSet without what Argo Rollouts adds to it for the time of a release."""
    template = deepcopy(dig(replica_set, "spec", "template"))
    added = json.loads(dig(replica_set, "metadata", "annotations", INJECTED) or "{}")
    for group, own in added.items():
        for name in own or {}:
            (dig(template, "metadata", group) or {}).pop(name, None)
    affinity = dig(template, "spec", "affinity")
    against = dig(affinity, "podAntiAffinity") or {}
    if HASH in json.dumps(against):
        kept = {name: [one for one in terms if HASH not in json.dumps(one)] for name, terms in against.items()}
        affinity["podAntiAffinity"] = {name: terms for name, terms in kept.items() if terms} or None
        template["spec"]["affinity"] = affinity if any(affinity.values()) else None
    return template


def _order(access: Access, sending: Sending, found: Workload, wanted: Mapping[str, bool], text: str) -> Outcome:
    """Write orders into the status, if the Rollout is still at the release that was seen."""
    changes = [_same(found, "/metadata/uid"), _same(found, "/status/currentPodHash")]
    changes += [{"op": "add", "path": f"/status/{name}", "value": value} for name, value in wanted.items()]
    answer = client.patch(access, sending, f"{found.place.path}/status", changes)
    if not answer.ok:
        return outcomes.outcome(access, answer, f"change the status of {found.place}")
    return Outcome(OutcomeKind.SUCCEEDED, text, status=answer.status)


def _same(found: Workload, path: str) -> dict[str, Any]:
    return {"op": "test", "path": path, "value": dig(found.body, *path.split("/")[1:])}


def _status(found: Workload, *names: str) -> Any:
    return dig(found.body, "status", *names)
