"""Determine which objects a Helm rollback deletes, and which of those hold data."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from rollback_portal.adapters.kubernetes.actions import DELETES, UNDO_DELETES
from rollback_portal.adapters.kubernetes.helm import manifests
from rollback_portal.adapters.kubernetes.helm.manifests import ObjectReader, Resource
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import ResolvedParameters
from rollback_portal.sdk.outcomes import dig

DATA_BY_KIND = {
    "PersistentVolumeClaim": "the data on its volume",
    "PersistentVolume": "its data",
    "VolumeSnapshot": "its data",
    "VolumeSnapshotContent": "its data",
    "Namespace": "everything in it, including volumes",
    "CustomResourceDefinition": "every object of that kind",
}


def removed_objects(cluster: ObjectReader, current: Sequence[Resource], target: Sequence[Resource]) -> list[Resource]:
    """Return each object that `target` lacks once, although `current` may have several versions of it."""
    target_keys = {cluster.key(item) for item in target}
    return list({cluster.key(item): item for item in current if cluster.key(item) not in target_keys}.values())


def select_listed(cluster: ObjectReader, removed: Sequence[Resource], parameters: Mapping[str, Any]) -> list[Resource]:
    """Return the removed objects that a call's parameters list for deletion. Raises ProviderError."""
    return [item for item in removed if cluster.identifier(item) in (parameters.get(DELETES.name) or ())]


def _list_undo_deletes(cluster: ObjectReader, current: Sequence[Resource], target: Sequence[Resource]) -> list[str]:
    """Return the objects that a rollback from `current` to `target` creates, and that undoing it may delete.

    An undo has no data loss confirmation, so objects that may hold data, including custom resources, are left out.
    """
    resources = removed_objects(cluster, current=target, target=current)  # an undo runs in the opposite direction
    return [
        cluster.identifier(resource)
        for resource in resources
        if not _data_in(resource) and not _is_custom_resource(resource)
    ]


def plan(cluster: ObjectReader, current: Sequence[Resource], target: Sequence[Resource]) -> ResolvedParameters:
    """Plan which objects a Helm rollback and its undo delete, with warnings and data losses. Raises ProviderError."""
    deletes, findings, losses = [], [], []
    for item in removed_objects(cluster, current, target):
        identifier = cluster.identifier(item)
        try:
            live_object = cluster.read(item)
        except AccessDeniedError as error:
            findings.append(
                ("warning", f"{identifier} will not be deleted because its resource policy could not be read: {error}")
            )
            continue
        if live_object is None:
            continue
        if manifests.has_keep_policy(live_object):
            message = (
                f"{identifier} will be kept because it has the {manifests.RESOURCE_POLICY_ANNOTATION}=keep annotation."
            )
            findings.append(("ok", message))
            continue
        deletes.append(identifier)
        caveat = " Its operator may also delete associated data." if _is_custom_resource(item) else ""
        findings.append(("warning", f"This step deletes {identifier}, which is not in the target revision.{caveat}"))
        if data := _data_in(live_object):
            losses.append(f"{identifier} will be deleted, along with {data}.")

    undo_deletes = _list_undo_deletes(cluster, current, target)
    parameters = {}
    if deletes:
        parameters[DELETES.name] = sorted(deletes)
    if undo_deletes:
        parameters[UNDO_DELETES.name] = sorted(undo_deletes)
    return ResolvedParameters(parameters, findings, losses)


def unapproved(cluster: ObjectReader, removed: Sequence[Resource], approved: Sequence[str]) -> list[str]:
    """Return the objects that `helm rollback` would delete, but whose deletion is not in the approved plan.

    `removed` are the objects that the target revision lacks, and `approved` are identifiers. Raises ProviderError.
    """
    identifiers = []
    for item in removed:
        if cluster.identifier(item) in approved:
            continue
        try:
            live_object = cluster.read(item)
        except AccessDeniedError:
            identifiers.append(cluster.identifier(item))  # unreadable, so assume that it exists
            continue
        if live_object and not manifests.has_keep_policy(live_object):
            identifiers.append(cluster.identifier(item))
    return identifiers


def _data_in(item: Resource) -> str:
    """Describe the data that is deleted with an object; empty if none is known."""
    if dig(item, "spec", "persistentVolumeClaimRetentionPolicy", "whenDeleted") == "Delete":
        return "the data on the volumes of its pods" if dig(item, "spec", "volumeClaimTemplates") else ""
    return DATA_BY_KIND.get(manifests.get_kind(item), "")


def _is_custom_resource(item: Resource) -> bool:
    group, _, _version = str(item.get("apiVersion")).rpartition("/")
    return "." in group and not group.endswith(".k8s.io")
