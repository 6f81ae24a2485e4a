"""Apply a revision's objects with the method that Helm recorded for it, and delete obsolete ones."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from rollback_portal.adapters.kubernetes import client, field_ownership, outcomes
from rollback_portal.adapters.kubernetes.client import PatchOperation
from rollback_portal.adapters.kubernetes.helm import manifests, merge
from rollback_portal.adapters.kubernetes.helm.manifests import ObjectReader
from rollback_portal.adapters.kubernetes.helm.parser import Resource
from rollback_portal.adapters.kubernetes.helm.records import ApplyMethod
from rollback_portal.sdk.contract import AttemptContext, Outcome
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import dig

APPLY_HEADERS = {"Content-Type": "application/apply-patch+yaml"}
# The built-in API groups whose names have a dot. Custom resources can end in .k8s.io too, as the Gateway API's do.
QUALIFIED_BUILT_IN_GROUPS = (
    "admissionregistration.k8s.io",
    "apiextensions.k8s.io",
    "certificates.k8s.io",
    "coordination.k8s.io",
    "discovery.k8s.io",
    "flowcontrol.apiserver.k8s.io",
    "networking.k8s.io",
    "node.k8s.io",
    "rbac.authorization.k8s.io",
    "resource.k8s.io",
    "scheduling.k8s.io",
    "storage.k8s.io",
)


class ApplyRequest(NamedTuple):
    method: str
    path: str
    query: Mapping[str, str]
    body: Resource
    headers: Mapping[str, str]


class ReleaseObjects:
    """Applies and deletes the objects of a release, as the field manager of the tool that deploys it."""

    def __init__(
        self, cluster: ObjectReader, method: ApplyMethod, current: Sequence[Resource], target: Sequence[Resource]
    ) -> None:
        """`current` are the objects of the revisions that `target` replaces. Raises ProviderError."""
        self.cluster, self.method, self.current = cluster, method, current
        self.manager = cluster.find_field_manager([*target, *current])

    def build_request(self, resource: Resource, *, is_dry_run: bool = False) -> ApplyRequest:
        """Return the request that applies an object. Raises ProviderError."""
        path = self.cluster.path_of(resource)
        desired = self.cluster.add_helm_metadata(resource)
        query = {"fieldManager": self.manager, **(client.DRY_RUN if is_dry_run else {})}
        if self.method is ApplyMethod.SERVER_SIDE:
            return ApplyRequest("PATCH", path, {**query, "force": "true"}, desired, APPLY_HEADERS)

        live_object = self.cluster.read(resource)
        if live_object is None:
            collection_path, _, _name = path.rpartition("/")
            return ApplyRequest("POST", collection_path, query, desired, {})
        key = self.cluster.key(resource)
        earlier = [other for other in self.current if self.cluster.key(other) == key]
        is_built_in = "." not in key.group or key.group in QUALIFIED_BUILT_IN_GROUPS
        # In a custom resource, Helm sets only what differs between the manifests. An Argo Rollout is an exception,
        # because the step must also replace an image that was set outside Helm.
        if not is_built_in and not manifests.is_workload(resource):
            patch = merge.build_two_way_patch(earlier, desired)
        else:
            patch = merge.build_three_way_patch(earlier, desired, live_object, is_built_in=is_built_in)
            if not is_dry_run:  # the patch replaces whole lists, so it must fail if they have changed since the read
                patch.setdefault("metadata", {})["resourceVersion"] = dig(live_object, "metadata", "resourceVersion")
        return ApplyRequest("PATCH", path, query, patch, client.MERGE_PATCH_HEADERS)

    def apply(self, attempt: AttemptContext, resource: Resource) -> Outcome | None:
        """Apply an object. Return the failure, or None on success. Raises ProviderError."""
        return outcomes.retry_on_conflict(lambda: self._apply_once(attempt, resource))

    def delete(self, attempt: AttemptContext, resource: Resource) -> Outcome | None:
        """Delete an object unless its live state has the keep policy. Return the failure, or None.

        Raises ProviderError if the object cannot be read.
        """
        live_object = self.cluster.read(resource)
        if live_object is None or manifests.has_keep_policy(live_object):
            return None
        body = {"propagationPolicy": "Background", "preconditions": {"uid": dig(live_object, "metadata", "uid")}}
        config = client.resolve_config(self.cluster.access)
        response = client.API.mutate(config, attempt, "DELETE", self.cluster.path_of(resource), body=body)
        return None if response.ok or response.status == 404 else self._build_failure(response, "delete", resource)

    def _apply_once(self, attempt: AttemptContext, resource: Resource) -> Outcome | None:
        failure = self._take_ownership(attempt, resource) if self.method is ApplyMethod.SERVER_SIDE else None
        if failure:
            return failure
        method, path, query, body, headers = self.build_request(resource)
        config = client.resolve_config(self.cluster.access)
        response = client.API.mutate(config, attempt, method, path, query, body=body, headers=headers)
        return None if response.ok else self._build_failure(response, "apply", resource)

    def _take_ownership(self, attempt: AttemptContext, resource: Resource) -> Outcome | None:
        """Convert Helm 3's field ownership to the form that server-side apply uses. Return the failure, or None."""
        path = self.cluster.path_of(resource)
        current_response = client.send_read(self.cluster.access, path)
        managed_fields = migrate_managed_fields(current_response.json(), self.manager) if current_response.ok else None
        if not managed_fields:
            return None
        resource_version = dig(current_response.json(), "metadata", "resourceVersion")
        operations: list[PatchOperation] = [
            {"op": "replace", "path": "/metadata/managedFields", "value": managed_fields},
            # This makes the patch fail with a conflict if the object has changed since it was read.
            {"op": "replace", "path": "/metadata/resourceVersion", "value": resource_version},
        ]
        response = client.patch(self.cluster.access, attempt, path, operations)
        return None if response.ok else self._build_failure(response, "take ownership of", resource)

    def _build_failure(self, response: Response, operation: str, resource: Resource) -> Outcome:
        subject = f"{manifests.get_kind(resource)} {manifests.get_name(resource)}"
        return outcomes.build_failure(self.cluster.access, response, f"{operation} {subject}")


def migrate_managed_fields(live_object: Resource | None, manager: str) -> list[Resource] | None:
    """Merge Helm 3's `Update` entries in managedFields into one `Apply` entry. Return None if there are none.

    Without this, server-side apply would not remove fields that the older revision lacks.
    """
    managed_fields = field_ownership.list_entries(live_object)
    helm_entries = [
        entry for entry in managed_fields if entry.get("manager") == manager and not entry.get("subresource")
    ]
    if not any(entry.get("operation") == "Update" for entry in helm_entries):
        return None
    merged_entry = {**helm_entries[0], "operation": "Apply", "fieldsV1": {}}
    for entry in helm_entries:
        merged_entry["fieldsV1"] = _deep_merge(merged_entry["fieldsV1"], entry.get("fieldsV1") or {})
    other_entries = [entry for entry in managed_fields if entry not in helm_entries]
    return [merged_entry, *other_entries]


def _deep_merge(base: Resource, overrides: Resource) -> Resource:
    shared = {name: _deep_merge(base[name], overrides[name]) for name in base.keys() & overrides.keys()}
    return {**base, **overrides, **shared}
