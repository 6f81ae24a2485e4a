"""What a Helm rollback does to the release's pods: which are replaced, and whether their Services still fit."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from rollback_portal.adapters.kubernetes.helm import manifests
from rollback_portal.adapters.kubernetes.helm.records import HelmRevision
from rollback_portal.adapters.kubernetes.helm.releases import list_objects
from rollback_portal.adapters.kubernetes.workloads import images, services
from rollback_portal.adapters.kubernetes.workloads.resources import WorkloadRef
from rollback_portal.adapters.kubernetes.workloads.rollout_time import with_spec
from rollback_portal.sdk.contract import ConnectionConfig
from rollback_portal.sdk.outcomes import dig


def list_restarted_workloads(
    cluster: manifests.ObjectReader,
    current_objects: Sequence[manifests.Resource],
    objects: Sequence[manifests.Resource],
) -> list[Mapping[str, object]]:
    """Return the workloads among `objects` whose pods would be replaced, unlike a chart's unchanged database."""
    current_specs = {cluster.key(resource): dig(resource, "spec") for resource in current_objects}
    restarted = []
    for workload in filter(manifests.is_workload, objects):
        template, live_workload = dig(workload, "spec", "template"), cluster.read(workload)
        if live_workload is None:
            continue
        # A failed upgrade or `kubectl set image` leaves other images than the deployed revision's.
        has_same_images = _list_images(template) == _list_images(dig(live_workload, "spec", "template"))
        current_spec = current_specs.get(cluster.key(workload)) or {}
        if not has_same_images or template != current_spec.get("template"):
            # A field that only the current revision sets, such as the strategy, returns to its default.
            restarted.append(with_spec(live_workload, {**dict.fromkeys(current_spec), **workload["spec"]}))
    return restarted


def _list_images(template: object) -> list[object]:
    return [dig(container, "image") for container in images.list_containers(template)]


def check_services(
    access: ConnectionConfig,
    ref: WorkloadRef,
    history: Sequence[HelmRevision],
    target: HelmRevision,
    deletions: Sequence[manifests.Resource] = (),
) -> services.ServiceCheck:
    """Check the Services that the rollback neither restores nor deletes. Raises ProviderError."""
    readable = (revision for revision in history if not revision.problem)
    replaced = next((revision for revision in readable if revision.fingerprint != target.fingerprint), None)
    replaced_templates = _index_templates(list_objects(access, ref, replaced), ref)
    target_objects = list_objects(access, ref, target)
    changes = [
        services.TemplateChange(workload_ref, replaced_templates[workload_ref], template)
        for workload_ref, template in _index_templates(target_objects, ref).items()
        if replaced_templates.get(workload_ref) not in (None, template)
    ]
    planned_services: dict[services.ServiceKey, services.Service | None] = {}
    for resource in (*target_objects, *deletions):
        key = manifests.ObjectReader(access, ref).key(resource)
        if (key.group, key.kind) == ("", "Service"):
            planned_services[services.ServiceKey(key.namespace, key.name)] = None if resource in deletions else resource
    return services.check(access, changes, planned_services)


def _index_templates(objects: Sequence[manifests.Resource], release: WorkloadRef) -> dict[WorkloadRef, object]:
    """Return the pod template of each workload that is meant to have pods."""
    workloads = [
        resource
        for resource in objects
        if manifests.is_workload(resource)
        and dig(resource, "spec", "replicas") != 0
        # Helm also stores the manifest of an upgrade that the API server rejected.
        and isinstance(dig(resource, "spec", "template", "metadata", "labels") or {}, dict)
    ]
    refs = manifests.get_workload_refs(workloads, release)
    return {ref: dig(workload, "spec", "template") for ref, workload in zip(refs, workloads, strict=True)}
