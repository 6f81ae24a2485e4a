"""Support for Argo Rollouts, which shifts traffic to a release in steps and can abort it midway.

The controller reports progress in the status and also reads commands from it: `abort` sends all traffic back to the
stable revision, and `promoteFull` skips the remaining steps, pauses and analyses. An aborted release is still in the
spec and would be retried, so the earlier template must be restored afterwards.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from copy import deepcopy
from functools import partial
from typing import Any

from rollback_portal.adapters.kubernetes import client, field_ownership, outcomes
from rollback_portal.adapters.kubernetes.client import PatchOperation
from rollback_portal.adapters.kubernetes.workloads.resources import ROLLOUT, Workload
from rollback_portal.sdk.contract import AttemptContext, ConnectionConfig, Outcome, OutcomeKind
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.shared.partial_changes import continue_after_change

TEMPLATE_HASH_LABEL = "rollouts-pod-template-hash"
EPHEMERAL_METADATA_ANNOTATION = "rollout.argoproj.io/ephemeral-metadata"  # canary or stable pod metadata


def get_current_hash(rollout: Workload) -> str:
    """Return the pod template hash of the spec, or "" until the controller has observed the latest change."""
    return str(_get_status_field(rollout, "currentPodHash") or "") if rollout.is_observed else ""


def is_aborted(rollout: Workload) -> bool:
    """Return True if the release was aborted and only the stable revision serves traffic."""
    return _get_status_field(rollout, "abort") is True


def is_stable(rollout: Workload, replica_set_names: Iterable[str]) -> bool:
    """Return True if one of these ReplicaSets is the stable one."""
    return any(name.endswith(f"-{_get_status_field(rollout, 'stableRS')}") for name in replica_set_names)


def is_in_progress(rollout: Workload) -> bool:
    """Return True if a release has started and has not yet become the stable revision."""
    stable_hash = _get_status_field(rollout, "stableRS")
    return bool(stable_hash) and stable_hash != _get_status_field(rollout, "currentPodHash")


def is_healthy(rollout: Workload) -> bool:
    """Return True if the controller reports the latest release as complete."""
    return _get_status_field(rollout, "phase") == "Healthy" and not is_in_progress(rollout)


def get_traffic_weights(rollout: Workload) -> Mapping[str, int]:
    """Return the traffic percentage by pod template hash. Empty if traffic is spread evenly across pods."""
    if active_hash := _get_status_field(rollout, "blueGreen", "activeSelector"):
        return {str(active_hash): 100}
    weights: dict[str, int] = {}
    for role in ("stable", "canary"):
        destination = _get_status_field(rollout, "canary", "weights", role)
        if destination and dig(destination, "weight"):
            weights[str(dig(destination, "podTemplateHash"))] = int(dig(destination, "weight"))
    return weights


def is_idle(rollout: Workload, replica_set_names: Iterable[str]) -> bool:
    """Return True if traffic is routed by weight and these ReplicaSets receive none."""
    weights = get_traffic_weights(rollout)
    pod_hashes = (name.split("-")[-1] for name in replica_set_names)  # a name ends with its pod template hash
    return bool(weights) and not any(pod_hash in weights for pod_hash in pod_hashes)


def get_stall_reasons(rollout: Workload) -> dict[str, str]:
    """Return the controller's message, keyed by phase, if the release is paused or degraded."""
    phase = str(_get_status_field(rollout, "phase") or "")
    if not rollout.is_observed:  # the status is stale until the controller has seen the latest spec
        return {}
    if phase not in ("Paused", "Degraded"):
        return {}
    message = sanitise_text(_get_status_field(rollout, "message") or "no reason given")
    if phase == "Paused":
        message += f". Run `kubectl argo rollouts promote {rollout.ref.name}` to continue"
    return {phase: f"{phase}: {message}."}


def get_hold_reason(rollout: Workload) -> str:
    """Return why an Argo Rollout is holding traffic back from its latest revision, or "" if it is not."""
    if rollout.ref.kind is not ROLLOUT:
        return ""
    if rollout.paused:
        return "The rollout is paused."
    if is_aborted(rollout):
        return "The rollout was aborted."
    if is_in_progress(rollout) and not _get_status_field(rollout, "promoteFull"):  # that flag skips the steps
        return "The rollout is still progressing through its steps."
    return ""


def abort(access: ConnectionConfig, attempt: AttemptContext, rollout: Workload) -> Outcome | None:
    """Send all traffic back to the stable revision. Return None if no release is in progress."""
    if rollout.ref.kind is not ROLLOUT or not is_in_progress(rollout) or is_aborted(rollout):
        return None
    return _patch_status(access, attempt, rollout, {"abort": True}, f"Aborted the rollout of {rollout.ref}.")


def promote_fully(access: ConnectionConfig, attempt: AttemptContext, rollout: Workload) -> Outcome:
    """Resume the rollout and skip its steps, so the revision gets all traffic as soon as its pods are ready."""
    was_paused = rollout.paused
    ownership_warning = ""
    if was_paused:
        operations: list[PatchOperation] = [
            _build_test_operation(rollout, "/metadata/uid"),
            {"op": "replace", "path": "/spec/paused", "value": False},
        ]
        # This also hands `spec.paused` back to its Kubernetes field manager, and returns a warning if it cannot.
        response, ownership_warning = field_ownership.patch(access, attempt, rollout.ref.path, rollout.body, operations)
        if not response.ok:
            return outcomes.build_failure(access, response, f"resume {rollout.ref}")

    status_updates = {}
    if is_aborted(rollout):
        status_updates["abort"] = False
    if is_in_progress(rollout):
        status_updates["promoteFull"] = True
    message = f"Fully promoting {rollout.ref}, skipping the remaining steps.{ownership_warning}"
    if not status_updates:
        return Outcome(OutcomeKind.SUCCEEDED, message)
    promote = partial(_patch_status, access, attempt, rollout, status_updates, message)
    if was_paused:  # call `promote` through a wrapper that still reports the resume if it fails
        return continue_after_change(f"Resumed {rollout.ref}.", promote)
    return promote()


def get_original_template(replica_set: Mapping[str, object]) -> Any:
    """Return a ReplicaSet's pod template without the metadata and anti-affinity that Argo Rollouts injects."""
    template = deepcopy(dig(replica_set, "spec", "template"))
    # The annotation lists what was injected, such as {"labels": {"role": "canary"}}.
    ephemeral_metadata = json.loads(dig(replica_set, "metadata", "annotations", EPHEMERAL_METADATA_ANNOTATION) or "{}")
    for section, entries in ephemeral_metadata.items():
        section_values = dig(template, "metadata", section) or {}
        for name in entries or {}:
            section_values.pop(name, None)
    _remove_injected_anti_affinity(template)
    return template


def _remove_injected_anti_affinity(template: object) -> None:
    """Remove the anti-affinity terms that mention Argo Rollouts' hash label. Emptied sections become None."""
    spec = dig(template, "spec")
    affinity = dig(spec, "affinity")
    anti_affinity = dig(affinity, "podAntiAffinity") or {}
    if TEMPLATE_HASH_LABEL not in json.dumps(anti_affinity):
        return

    remaining = {}
    for name, terms in anti_affinity.items():
        original_terms = [term for term in terms if TEMPLATE_HASH_LABEL not in json.dumps(term)]
        if original_terms:
            remaining[name] = original_terms
    affinity["podAntiAffinity"] = remaining or None
    if not any(affinity.values()):
        spec["affinity"] = None


def _patch_status(
    access: ConnectionConfig,
    attempt: AttemptContext,
    rollout: Workload,
    status_updates: Mapping[str, bool],
    message: str,
) -> Outcome:
    """Set status flags such as `abort`, which the Argo Rollouts controller acts on. `message` reports success.

    The patch applies only if the Rollout's UID and pod hash are unchanged.
    """
    operations: list[PatchOperation] = [
        _build_test_operation(rollout, "/metadata/uid"),
        _build_test_operation(rollout, "/status/currentPodHash"),
    ]
    operations += [{"op": "add", "path": f"/status/{name}", "value": value} for name, value in status_updates.items()]
    response = client.patch(access, attempt, f"{rollout.ref.path}/status", operations)
    if not response.ok:
        return outcomes.build_failure(access, response, f"update the status of {rollout.ref}")
    return Outcome(OutcomeKind.SUCCEEDED, message, status=response.status)


def _build_test_operation(rollout: Workload, path: str) -> PatchOperation:
    """Return a JSON Patch precondition that the value at `path` is unchanged since the Rollout was read."""
    return {"op": "test", "path": path, "value": dig(rollout.body, *path.split("/")[1:])}


def _get_status_field(rollout: Workload, *path: str) -> Any:
    return dig(rollout.body, "status", *path)
