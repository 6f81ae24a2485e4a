"""A workload's revision history: each revision's pod template and pod counts.

Deployments and Rollouts store revisions as ReplicaSets; StatefulSets and DaemonSets as ControllerRevisions. A rollback
or restart gives the same content a new number, so a revision matches every number that its content has had, and its
reference is the lowest. Numbers start again when a workload is recreated, so a revision's identity is the workload's
UID and its pod template.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any

from rollback_portal.adapters.kubernetes import client
from rollback_portal.adapters.kubernetes.field_ownership import RESTARTED_ANNOTATION
from rollback_portal.adapters.kubernetes.workloads import argo_rollouts, images
from rollback_portal.adapters.kubernetes.workloads.resources import DEPLOYMENT, ROLLOUT, Workload
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.timestamps import parse_timestamp

REVISION_ANNOTATIONS = {
    DEPLOYMENT: "deployment.kubernetes.io/revision",
    ROLLOUT: "rollout.argoproj.io/revision",
}  # on ReplicaSets
# StatefulSets and DaemonSets drop the old number, so the patch that renumbers a revision also saves it here.
SAVED_NUMBERS_ANNOTATION = "rollback-portal/revisions"
CHANGE_CAUSE_ANNOTATION = "kubernetes.io/change-cause"
HASH_LABELS = (
    "pod-template-hash",
    "controller-revision-hash",
    argo_rollouts.TEMPLATE_HASH_LABEL,
)  # added by controllers
RESTART_ANNOTATIONS = ("kubectl.kubernetes.io/restartedAt", RESTARTED_ANNOTATION)  # only trigger a restart


class RevisionGoneError(ProviderError):
    """No retained revision has the requested identity. Its number may belong to other code by now."""

    def __init__(self, reference: object, owner: object) -> None:
        super().__init__(
            f"Revision {sanitise_text(reference)} is no longer available: {owner} was recreated, or the revision was "
            "pruned from its history. Select another release."
        )


@dataclass(frozen=True)
class Revision:
    """A revision: its numbers, the names of the objects that store it, its pod template and its pod counts."""

    numbers: tuple[int, ...]
    names: tuple[str, ...]
    template: dict[str, Any]
    created_at: datetime | None
    change_cause: str = ""
    pods: int = 0
    ready: int = 0

    @property
    def reference(self) -> str:
        """The stable reference: the lowest number that the revision has had."""
        return str(min(self.numbers))

    @property
    def fingerprint(self) -> str:
        return compute_fingerprint(self.template)

    def get_immutable_id(self, workload: Workload) -> str:
        """Return an ID that survives renumbering, but not the workload's deletion."""
        return f"{workload.uid}:{self.fingerprint}"


def list_revisions(access: ConnectionConfig, workload: Workload) -> list[Revision]:
    """List the retained revisions, highest number first. Raises ProviderError."""
    if annotation := REVISION_ANNOTATIONS.get(workload.ref.kind):  # Deployments and Rollouts
        replica_sets = _list_owned(access, workload, "replicasets")
        history = [_parse_replica_set(replica_set, annotation) for replica_set in replica_sets]
    else:  # StatefulSets and DaemonSets
        controller_revisions = _list_owned(access, workload, "controllerrevisions")
        pods = client.list_items(
            access, workload.ref.get_collection_path("pods", "/api/v1"), {"labelSelector": workload.selector}
        )
        history = [
            _parse_controller_revision(controller_revision, workload, pods)
            for controller_revision in controller_revisions
        ]

    numbered = [revision for revision in history if revision.numbers]
    latest_first = sorted(numbered, key=lambda revision: max(revision.numbers), reverse=True)
    return _merge_duplicates(latest_first)


def find_current(workload: Workload, history: Iterable[Revision]) -> Revision | None:
    """Return the revision in the workload's spec. It is briefly None after a change.

    A Rollout's template lacks the defaults that Kubernetes adds to its ReplicaSets, so it is matched by the
    controller's pod hash instead.
    """
    if workload.ref.kind is ROLLOUT:
        name_suffix = f"-{argo_rollouts.get_current_hash(workload)}"
        for revision in history:
            if any(name.endswith(name_suffix) for name in revision.names):
                return revision
        return None
    spec_fingerprint = compute_fingerprint(workload.template)
    return next((revision for revision in history if revision.fingerprint == spec_fingerprint), None)


def get_spec_fingerprint(workload: Workload, history: Iterable[Revision]) -> str:
    """Return the hash of the pod template in the workload's spec, or "" until Argo Rollouts has observed a change."""
    current = find_current(workload, history)
    if current is not None:
        return current.fingerprint
    if workload.ref.kind is ROLLOUT:
        return ""  # its template lacks Kubernetes' defaults, so its hash would match no revision
    return compute_fingerprint(workload.template)


def resolve(reference: object, history: Sequence[Revision]) -> Revision:
    """Return the revision with this current or former number, or object name. Raises ProviderError."""
    requested = str(reference or "").strip()
    match = find_by_name_or_number(requested, history)
    if match is None:
        available = ", ".join(revision.reference for revision in history) or "none"
        raise ProviderError(
            f"Revision {sanitise_text(requested) or '(none)'} is no longer in the cluster's history (see "
            f"revisionHistoryLimit). Available revisions: {available}. Choose one of these, or redeploy the "
            "version you need."
        )
    return match


def find_by_name_or_number(reference: str, history: Iterable[Revision]) -> Revision | None:
    """Return the revision with this object name, or with this current or former number."""
    for revision in history:
        numbers = [str(number) for number in revision.numbers]
        if reference in revision.names or reference in numbers:
            return revision
    return None


def find_by_immutable_id(immutable_id: str, workload: Workload, history: Iterable[Revision]) -> Revision | None:
    """Return the revision with this identity, whatever its number is now."""
    return next((revision for revision in history if revision.get_immutable_id(workload) == immutable_id), None)


def compute_fingerprint(template: object) -> str:
    """Hash a pod template, ignoring what Kubernetes adds to it."""
    canonical_json = json.dumps(normalise_template(template), sort_keys=True, separators=(",", ":"))
    return hashlib.sha256(canonical_json.encode()).hexdigest()[:16]


def normalise_template(template: object) -> dict[str, Any]:
    """Return a pod template in a form for comparison, without the parts that vary between rollouts of the same content.

    Those are hash labels, restart annotations, nulls, and any image digest that the portal added during a rollback.
    """
    without_nulls = _strip_nulls(template or {})  # a deep copy, so it is safe to modify
    cleaned = images.unpin(without_nulls)
    cleaned.pop("$patch", None)  # a merge directive in ControllerRevisions

    metadata = cleaned.get("metadata") or {}
    ignored_keys_by_section = {"labels": HASH_LABELS, "annotations": (*RESTART_ANNOTATIONS, images.PIN_ANNOTATION)}
    for section, ignored_keys in ignored_keys_by_section.items():
        values = metadata.pop(section, None) or {}
        remaining = {name: value for name, value in values.items() if name not in ignored_keys}
        if remaining:
            metadata[section] = remaining
    return {**cleaned, "metadata": metadata}


def _merge_duplicates(latest_first: Iterable[Revision]) -> list[Revision]:
    """Merge revisions with the same pod template, adding up their pod counts and keeping the oldest's creation time."""
    by_fingerprint: dict[str, Revision] = {}
    for revision in latest_first:
        newer = by_fingerprint.get(revision.fingerprint)
        if newer is None:
            by_fingerprint[revision.fingerprint] = revision
        else:
            by_fingerprint[revision.fingerprint] = replace(
                newer,
                numbers=newer.numbers + revision.numbers,
                names=newer.names + revision.names,
                created_at=revision.created_at,
                pods=newer.pods + revision.pods,
                ready=newer.ready + revision.ready,
            )
    return list(by_fingerprint.values())


def _strip_nulls(value: object) -> Any:
    if isinstance(value, list):
        return [_strip_nulls(child) for child in value]
    if isinstance(value, dict):
        return {name: _strip_nulls(child) for name, child in value.items() if child is not None}
    return value


def serialize_numbers(history: Iterable[Revision]) -> str:
    """Return the annotation value that preserves revision numbers before a rollback reassigns them."""
    numbers_by_name = {name: sorted(revision.numbers) for revision in history for name in revision.names}
    return json.dumps(numbers_by_name, separators=(",", ":"), sort_keys=True)


def _list_owned(access: ConnectionConfig, workload: Workload, plural: str) -> Sequence[Mapping[str, object]]:
    """List the objects of a kind that the workload owns, excluding others that match the same selector."""
    candidates = client.list_items(
        access, workload.ref.get_collection_path(plural), {"labelSelector": workload.selector}
    )
    owned = []
    for candidate in candidates:
        owners = dig(candidate, "metadata", "ownerReferences") or []
        if any(dig(owner, "uid") == workload.uid for owner in owners):
            owned.append(candidate)
    return owned


def _parse_replica_set(replica_set: Mapping[str, object], annotation: str) -> Revision:
    """Convert a ReplicaSet. `annotation` is the name of the annotation that holds its revision number."""
    annotations = dig(replica_set, "metadata", "annotations") or {}
    current_number = annotations.get(annotation, "")
    former_numbers = str(annotations.get(f"{annotation}-history", "")).split(",")
    raw_numbers = [current_number, *former_numbers]
    return Revision(
        numbers=tuple(int(raw_number) for raw_number in raw_numbers if raw_number.strip().isdecimal()),
        names=(str(dig(replica_set, "metadata", "name")),),
        template=normalise_template(argo_rollouts.get_original_template(replica_set)),
        created_at=parse_timestamp(str(dig(replica_set, "metadata", "creationTimestamp"))),
        change_cause=str(annotations.get(CHANGE_CAUSE_ANNOTATION, "")),
        pods=int(dig(replica_set, "status", "replicas") or 0),
        ready=int(dig(replica_set, "status", "readyReplicas") or 0),
    )


def _parse_controller_revision(
    controller_revision: Mapping[str, object], workload: Workload, pods: Sequence[Mapping[str, object]]
) -> Revision:
    """Convert a StatefulSet's or DaemonSet's ControllerRevision, and count the pods that run it."""
    name = str(dig(controller_revision, "metadata", "name"))
    current_number = dig(controller_revision, "revision")
    numbers = {current_number} if isinstance(current_number, int) else set()
    # A rollback renumbers a revision, so add its former numbers, which the portal saves in an annotation.
    numbers.update(_get_saved_numbers(workload, name))
    # A revision's name ends with the hash with which its pods are labelled.
    revision_pods = [pod for pod in pods if _get_revision_hash(pod) and name.endswith(_get_revision_hash(pod))]
    return Revision(
        numbers=tuple(numbers),
        names=(name,),
        template=normalise_template(dig(controller_revision, "data", "spec", "template")),
        created_at=parse_timestamp(str(dig(controller_revision, "metadata", "creationTimestamp"))),
        change_cause=str(dig(controller_revision, "metadata", "annotations", CHANGE_CAUSE_ANNOTATION) or ""),
        pods=len(revision_pods),
        ready=sum(is_ready(pod) for pod in revision_pods),
    )


def _get_saved_numbers(workload: Workload, name: str) -> list[int]:
    """Return the former numbers of the ControllerRevision `name`, which rollbacks save in a JSON annotation."""
    try:
        saved = dig(json.loads(workload.annotations.get(SAVED_NUMBERS_ANNOTATION, "{}")), name)
    except ValueError:
        return []  # invalid annotation: only the current number is known
    return [number for number in saved if isinstance(number, int)] if isinstance(saved, list) else []


def _get_revision_hash(pod: Mapping[str, object]) -> str:
    return str(dig(pod, "metadata", "labels", "controller-revision-hash") or "")


def owns_pod(pod: Mapping[str, object], revision: Revision | None) -> bool:
    """Return True if the pod was created from this revision."""
    if revision is None:
        return False
    labels = dig(pod, "metadata", "labels") or {}
    pod_hashes = tuple(str(labels[name]) for name in HASH_LABELS if labels.get(name))
    # The name of a ReplicaSet or ControllerRevision ends with the hash with which its pods are labelled.
    return any(name.endswith(pod_hashes) for name in revision.names)


def filter_pods(pods: Iterable[Mapping[str, object]], revision: Revision | None) -> list[Mapping[str, object]]:
    """Return the pods that were created from this revision."""
    return [pod for pod in pods if owns_pod(pod, revision)]


def is_ready(pod: Mapping[str, object]) -> bool:
    """Return True if the pod receives traffic: it is Ready and not terminating."""
    conditions = dig(pod, "status", "conditions") or []
    ready = any(dig(condition, "type") == "Ready" and dig(condition, "status") == "True" for condition in conditions)
    return ready and not is_terminating(pod)


def is_terminating(pod: Mapping[str, object]) -> bool:
    """Return True if the pod was deleted. Its containers can keep running until their grace period ends."""
    return bool(dig(pod, "metadata", "deletionTimestamp"))


def has_exited(pod: Mapping[str, object]) -> bool:
    """Return True if the pod's containers have stopped for good, as after an eviction."""
    return dig(pod, "status", "phase") in ("Failed", "Succeeded")
