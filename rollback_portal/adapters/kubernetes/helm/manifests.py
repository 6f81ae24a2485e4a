"""Identify the objects of a Helm manifest, and read them from the cluster."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from copy import deepcopy
from typing import Any, NamedTuple

from rollback_portal.adapters.kubernetes import client, field_ownership
from rollback_portal.adapters.kubernetes.helm.parser import Resource as Resource
from rollback_portal.adapters.kubernetes.workloads.resources import WORKLOAD_KINDS, WorkloadKind, WorkloadRef
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import dig

DEFAULT_FIELD_MANAGER = "helm"
RELEASE_NAME_ANNOTATION = "meta.helm.sh/release-name"
RELEASE_NAMESPACE_ANNOTATION = "meta.helm.sh/release-namespace"
RESOURCE_POLICY_ANNOTATION = "helm.sh/resource-policy"


class ObjectKey(NamedTuple):
    """An object's identity, which is independent of its API version."""

    group: str
    kind: str
    namespace: str
    name: str


def get_kind(resource: Mapping[str, object]) -> str:
    return str(dig(resource, "kind") or "")


def get_name(resource: Mapping[str, object]) -> str:
    return str(dig(resource, "metadata", "name") or "")


def is_workload(resource: Mapping[str, object]) -> bool:
    """Return True if the object is a supported workload kind, whose pods can be monitored."""
    return _get_workload_kind(resource) is not None


def get_workload_refs(resources: Iterable[Resource], release: WorkloadRef) -> list[WorkloadRef]:
    refs = []
    for resource in resources:
        if kind := _get_workload_kind(resource):
            namespace = str(dig(resource, "metadata", "namespace") or release.namespace)
            refs.append(WorkloadRef(kind, namespace, get_name(resource)))
    return refs


def _get_workload_kind(resource: Mapping[str, object]) -> WorkloadKind | None:
    group, _, _version = str(dig(resource, "apiVersion")).partition("/")
    return next((kind for kind in WORKLOAD_KINDS if kind.title == get_kind(resource) and kind.api_group == group), None)


def has_keep_policy(resource: Resource) -> bool:
    """Return whether an object has the annotation that stops Helm from deleting it."""
    return bool(dig(resource, "metadata", "annotations", RESOURCE_POLICY_ANNOTATION) == "keep")


class ObjectReader:
    """Locates and reads the objects of a release in its cluster."""

    def __init__(self, access: ConnectionConfig, release: WorkloadRef) -> None:
        self.access, self.release = access, release
        self._discovery_cache: dict[str, Mapping[str, Any]] = {}  # by API version, then by kind

    def read(self, resource: Resource) -> Resource | None:
        """Return the live object, or None if it does not exist. Raises ProviderError."""
        return client.read_optional(self.access, self.path_of(resource))

    def key(self, resource: Resource) -> ObjectKey:
        group, _, _version = str(resource.get("apiVersion")).rpartition("/")
        namespace = str(dig(resource, "metadata", "namespace") or self.release.namespace)
        return ObjectKey(group, get_kind(resource), namespace, get_name(resource))

    def path_of(self, resource: Resource) -> str:
        """Return the object's API path. Raises ProviderError if the cluster does not serve its kind."""
        api_resource = self._get_discovery_entry(resource)  # its "name" is the plural, such as "pods"
        namespace = dig(resource, "metadata", "namespace") or self.release.namespace
        namespace_path = f"/namespaces/{namespace}" if dig(api_resource, "namespaced") else ""
        return f"{_api_path(resource)}{namespace_path}/{dig(api_resource, 'name')}/{get_name(resource)}"

    def identifier(self, resource: Resource) -> str:
        """Return the unique name by which a plan lists an object, such as "Deployment.apps shop/web"."""
        group, kind, namespace, name = self.key(resource)
        qualified_kind = f"{kind}.{group}" if group else kind
        is_namespaced = dig(self._get_discovery_entry(resource), "namespaced")
        return f"{qualified_kind} {namespace}/{name}" if is_namespaced else f"{qualified_kind} {name}"

    def add_helm_metadata(self, resource: Resource) -> Resource:
        """Return a copy of the object with Helm's ownership label and annotations."""
        desired = deepcopy(resource)
        metadata = desired.setdefault("metadata", {})
        release_annotations = {
            RELEASE_NAME_ANNOTATION: self.release.name,
            RELEASE_NAMESPACE_ANNOTATION: self.release.namespace,
        }
        for field, additions in (
            ("labels", {"app.kubernetes.io/managed-by": "Helm"}),
            ("annotations", release_annotations),
        ):
            # Helm sends an entry without a value as an empty string, where null would remove it.
            entries = {name: "" if value is None else value for name, value in (metadata.get(field) or {}).items()}
            metadata[field] = {**entries, **additions}
        return desired

    def find_field_manager(self, resources: Iterable[Resource]) -> str:
        """Return the field manager that deploys the release: the owner of its name annotation. Raises ProviderError.

        Helm uses the name of its executable, which differs in tools that embed it, such as Flux's helm-controller.
        """
        release_name_field = ("f:metadata", "f:annotations", f"f:{RELEASE_NAME_ANNOTATION}")
        for resource in resources:
            response = client.send_read(self.access, self.path_of(resource))
            if not response.ok:
                continue
            for entry in field_ownership.list_entries(response.json()):
                manager = str(entry.get("manager"))
                # kubectl sets the annotation when an existing object is adopted into a release.
                if release_name_field in field_ownership.get_fields(entry) and not manager.startswith("kubectl"):
                    return manager
        return DEFAULT_FIELD_MANAGER

    def _get_discovery_entry(self, resource: Resource) -> Any:
        """Return the API discovery entry for an object's kind. Raises ProviderError if there is none."""
        version = str(resource.get("apiVersion"))
        if version not in self._discovery_cache:
            discovery = client.get_json(self.access, _api_path(resource))
            entries = dig(discovery, "resources") or []
            # A name with a slash is a subresource, such as deployments/status.
            top_level = [entry for entry in entries if "/" not in str(dig(entry, "name"))]
            self._discovery_cache[version] = {str(dig(entry, "kind")): entry for entry in top_level}

        kind = get_kind(resource)
        if kind not in self._discovery_cache[version]:
            raise ProviderError(f"The revision contains a {kind} ({version}), which the cluster no longer supports.")
        return self._discovery_cache[version][kind]


def _api_path(resource: Resource) -> str:
    version = str(resource.get("apiVersion"))
    return f"/apis/{version}" if "/" in version else f"/api/{version}"
