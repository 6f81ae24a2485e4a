"""The revisions that a cluster keeps of a workload: what each runs, and how many of its pods serve.

A Deployment or Rollout keeps them as ReplicaSets, a StatefulSet or DaemonSet as ControllerRevisions. A revision that is
rolled back to gets a new number, and so does one whose pods are restarted. So a revision is known by every number that
its content has had, and called by the first.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any

from apps.providers.adapters.kubernetes import argo_rollouts, client
from apps.providers.adapters.kubernetes.workloads import DEPLOYMENT, ROLLOUT, Workload
from rollback_portal.sdk.contract import Access, ProviderError
from rollback_portal.sdk.declarations import moment
from rollback_portal.sdk.outcomes import dig, quoted

NUMBERS = {DEPLOYMENT: "deployment.kubernetes.io/revision", ROLLOUT: "rollout.argoproj.io/revision"}  # on ReplicaSets
# A StatefulSet or DaemonSet forgets the old number. We write it down in the same change that makes it a new one.
NUMBERS_KEPT = "rollback-portal/revisions"
CAUSE = "kubernetes.io/change-cause"
HASHES = ("pod-template-hash", "controller-revision-hash", argo_rollouts.HASH)  # labels that are added to pods
RESTARTED = "rollback-portal/restarted"
RESTARTS = ("kubectl.kubernetes.io/restartedAt", RESTARTED)  # annotations that only replace the pods


@dataclass(frozen=True)
class Revision:
    """One revision: its numbers, the objects that keep it, what its pods are made from, and how many there are."""

    numbers: tuple[int, ...]
    names: tuple[str, ...]
    template: dict[str, Any]
    created_at: datetime | None
    cause: str = ""
    pods: int = 0
    ready: int = 0

    @property
    def reference(self) -> str:
        """What it is called for good: the first number that it had."""
        return str(min(self.numbers))

    @property
    def fingerprint(self) -> str:
        """What no other content has."""
        return fingerprint(self.template)


def revisions(access: Access, workload: Workload) -> list[Revision]:
    """Return what the cluster still has, the newest number first. Raises ProviderError."""
    if number := NUMBERS.get(workload.place.kind):
        found = [_of_replica_set(one, number) for one in _owned(access, workload, "replicasets")]
    else:
        kept = _owned(access, workload, "controllerrevisions")
        pods = client.listed(access, workload.place.beside("pods", "/api/v1"), {"labelSelector": workload.selector})
        found = [_of_controller_revision(one, workload, pods) for one in kept]
    newest_first = sorted((one for one in found if one.numbers), key=lambda one: max(one.numbers), reverse=True)
    return _together(newest_first)


def current(workload: Workload, known: Iterable[Revision]) -> Revision | None:
    """Return the revision that the workload is set to; None for a moment after a change.

    A Rollout keeps its template as people wrote it, and its ReplicaSets have Kubernetes' own values beside: so its
    controller is asked which one is meant.
    """
    if workload.place.kind is ROLLOUT:
        ending = f"-{argo_rollouts.current_hash(workload)}"
        return next((one for one in known if any(name.endswith(ending) for name in one.names)), None)
    wanted = fingerprint(workload.template)
    return next((one for one in known if one.fingerprint == wanted), None)


def set_to(workload: Workload, known: Iterable[Revision]) -> str:
    """Return the fingerprint of what the workload is set to; empty while only Argo Rollouts could tell."""
    now = current(workload, known)
    if now is None:
        return "" if workload.place.kind is ROLLOUT else fingerprint(workload.template)
    return now.fingerprint


def called(reference: Any, known: Sequence[Revision]) -> Revision:
    """Return the revision that a text means: a number that it has or had, or its name. Raises ProviderError."""
    text = str(reference or "").strip()
    found = next((one for one in known if text in one.names or text in map(str, one.numbers)), None)
    if found is None:
        there = ", ".join(one.reference for one in known) or "none"
        raise ProviderError(
            f"The cluster no longer has revision {quoted(text) or '(none)'}. It keeps only the newest ones "
            f"(revisionHistoryLimit); there are: {there}. Choose one of these, or deploy the wanted version anew."
        )
    return found


def fingerprint(template: Any) -> str:
    """Return what tells two templates apart, whatever Kubernetes itself has added to them."""
    text = json.dumps(plain(template), sort_keys=True, separators=(",", ":"))
    return hashlib.sha256(text.encode()).hexdigest()[:16]


def plain(template: Any) -> dict[str, Any]:
    """Return a template as people wrote it: without what Kubernetes adds, marks of restarts and what is empty."""
    found = {name: value for name, value in _without_nulls(template or {}).items() if name != "$patch"}
    metadata = found.get("metadata") or {}
    for group, added in (("labels", HASHES), ("annotations", RESTARTS)):
        kept = {name: value for name, value in (metadata.get(group) or {}).items() if name not in added}
        metadata = {
            **{name: value for name, value in metadata.items() if name != group},
            **({group: kept} if kept else {}),
        }
    return {**found, "metadata": metadata}


def _together(newest_first: Iterable[Revision]) -> list[Revision]:
    """Return revisions of one content as one."""
    found: dict[str, Revision] = {}
    for one in newest_first:
        newer = found.get(one.fingerprint)
        found[one.fingerprint] = one if newer is None else replace(
            newer, numbers=newer.numbers + one.numbers, names=newer.names + one.names, created_at=one.created_at,
            pods=newer.pods + one.pods, ready=newer.ready + one.ready,
        )  # fmt: skip
    return list(found.values())


def _without_nulls(value: Any) -> Any:
    if isinstance(value, list):
        return [_without_nulls(one) for one in value]
    if isinstance(value, dict):
        return {name: _without_nulls(one) for name, one in value.items() if one is not None}
    return value


def with_numbers(known: Iterable[Revision]) -> str:
    """Return the note that keeps the numbers of revisions that are about to get a new one."""
    kept = {name: sorted(one.numbers) for one in known for name in one.names}
    return json.dumps(kept, separators=(",", ":"), sort_keys=True)


def _owned(access: Access, workload: Workload, plural: str) -> list[Any]:
    """Return the objects of a kind that belong to the workload, and not to another one that chooses the same labels."""
    items = client.listed(access, workload.place.beside(plural), {"labelSelector": workload.selector})
    return [
        one for one in items if workload.uid in [dig(o, "uid") for o in dig(one, "metadata", "ownerReferences") or []]
    ]


def _of_replica_set(item: Any, number: str) -> Revision:
    notes = dig(item, "metadata", "annotations") or {}
    told = [notes.get(number, ""), *str(notes.get(f"{number}-history", "")).split(",")]
    return Revision(
        tuple(int(one) for one in told if one.strip().isdecimal()),
        (str(dig(item, "metadata", "name")),),
        plain(argo_rollouts.as_written(item)),
        moment(str(dig(item, "metadata", "creationTimestamp"))),
        str(notes.get(CAUSE, "")),
        int(dig(item, "status", "replicas") or 0),
        int(dig(item, "status", "readyReplicas") or 0),
    )


def _of_controller_revision(item: Any, workload: Workload, pods: Sequence[Any]) -> Revision:
    name, number = str(dig(item, "metadata", "name")), dig(item, "revision")
    own = [one for one in pods if _hash_of(one) and name.endswith(_hash_of(one))]
    return Revision(
        tuple({*([number] if isinstance(number, int) else []), *_kept_numbers(workload, name)}),
        (name,),
        plain(dig(item, "data", "spec", "template")),
        moment(str(dig(item, "metadata", "creationTimestamp"))),
        str(dig(item, "metadata", "annotations", CAUSE) or ""),
        len(own),
        sum(is_ready(one) for one in own),
    )


def _kept_numbers(workload: Workload, name: str) -> list[int]:
    try:
        kept = dig(json.loads(workload.annotations.get(NUMBERS_KEPT, "{}")), name)
    except ValueError:
        return []  # somebody else's text: then the number of now is all that is known
    return [one for one in kept if isinstance(one, int)] if isinstance(kept, list) else []


def _hash_of(pod: Any) -> str:
    return str(dig(pod, "metadata", "labels", "controller-revision-hash") or "")


def runs(pod: Any, revision: Revision | None) -> bool:
    """Say whether a pod was made from this revision."""
    labels = dig(pod, "metadata", "labels") or {}
    marks = [str(labels[name]) for name in HASHES if labels.get(name)]
    return revision is not None and any(name.endswith(mark) for name in revision.names for mark in marks)


def is_ready(pod: Any) -> bool:
    """Say whether a pod gets traffic: Kubernetes calls it ready, and it is not being taken away."""
    conditions = dig(pod, "status", "conditions") or []
    ready = any(dig(one, "type") == "Ready" and dig(one, "status") == "True" for one in conditions)
    return ready and not dig(pod, "metadata", "deletionTimestamp")
