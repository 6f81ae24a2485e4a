"""Apply the objects of a Helm manifest with server-side apply, as Helm does, and delete obsolete ones."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from copy import deepcopy
from typing import Any, NamedTuple

from ruamel.yaml import YAML
from ruamel.yaml.constructor import SafeConstructor
from ruamel.yaml.error import YAMLError
from ruamel.yaml.nodes import ScalarNode

from rollback_portal.adapters.kubernetes import client, field_ownership, outcomes
from rollback_portal.adapters.kubernetes.client import PatchOperation
from rollback_portal.adapters.kubernetes.workloads.resources import WORKLOAD_KINDS, WorkloadKind, WorkloadRef
from rollback_portal.sdk.contract import AttemptContext, ConnectionConfig, Outcome, ProviderError
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import dig

DEFAULT_FIELD_MANAGER = "helm"
RELEASE_NAME_ANNOTATION = "meta.helm.sh/release-name"
RELEASE_NAMESPACE_ANNOTATION = "meta.helm.sh/release-namespace"
APPLY_HEADERS = {"Content-Type": "application/apply-patch+yaml"}
RESOURCE_POLICY_ANNOTATION = "helm.sh/resource-policy"
YAML_1_1_HEADER = "%YAML 1.1\n---\n"  # so that 0644 is parsed as octal
Resource = dict[str, Any]


class ObjectKey(NamedTuple):
    """An object's identity, which is independent of its API version."""

    group: str
    kind: str
    namespace: str
    name: str


class _HelmYamlConstructor(SafeConstructor):
    """Parses scalars like Helm's YAML library: dates and values such as 12:30 remain strings."""

    def construct_yaml_int(self, node: ScalarNode) -> Any:
        """Parse an integer, but keep values with colons as strings instead of YAML 1.1 base-60 numbers."""
        return node.value if ":" in node.value else super().construct_yaml_int(node)


_HelmYamlConstructor.add_constructor("tag:yaml.org,2002:int", _HelmYamlConstructor.construct_yaml_int)
_HelmYamlConstructor.add_constructor("tag:yaml.org,2002:timestamp", _HelmYamlConstructor.construct_yaml_str)


def parse_objects(manifest: str) -> list[Resource]:
    """Return a manifest's objects in order, which is also their creation order. Raises ProviderError."""
    yaml = YAML(typ="safe", pure=True)
    yaml.Constructor = _HelmYamlConstructor
    try:
        documents = [document for document in yaml.load_all(f"{YAML_1_1_HEADER}{manifest}") if document]
    except (YAMLError, ValueError) as error:
        raise ProviderError(f"Could not parse the Helm manifest ({type(error).__name__}).") from None
    resources: list[Resource] = []
    for document in documents:
        if get_kind(document) == "List":
            resources.extend(document["items"])
        else:
            resources.append(document)
    return resources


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
        metadata["labels"] = {**(metadata.get("labels") or {}), "app.kubernetes.io/managed-by": "Helm"}
        release_annotations = {
            RELEASE_NAME_ANNOTATION: self.release.name,
            RELEASE_NAMESPACE_ANNOTATION: self.release.namespace,
        }
        metadata["annotations"] = {**(metadata.get("annotations") or {}), **release_annotations}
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


class ReleaseObjects(ObjectReader):
    """Applies and deletes the objects of a release."""

    def __init__(self, access: ConnectionConfig, attempt: AttemptContext, release: WorkloadRef) -> None:
        super().__init__(access, release)
        self.attempt = attempt

    def apply(self, resource: Resource, manager: str) -> Outcome | None:
        """Apply an object with server-side apply. Return the failure, or None on success. Raises ProviderError."""
        failure = outcomes.retry_on_conflict(lambda: self._take_ownership(resource, manager))
        if failure:
            return failure
        path = self.path_of(resource)
        desired = self.add_helm_metadata(resource)
        query = {"fieldManager": manager, "force": "true"}
        config = client.resolve_config(self.access)
        response = client.API.mutate(config, self.attempt, "PATCH", path, query, body=desired, headers=APPLY_HEADERS)
        return None if response.ok else self._build_failure(response, "apply", resource)

    def delete(self, resource: Resource) -> Outcome | None:
        """Delete an object unless its live state has the keep policy. Return the failure, or None.

        Raises ProviderError if the object cannot be read.
        """
        live_object = self.read(resource)
        if live_object is None or has_keep_policy(live_object):
            return None
        body = {"propagationPolicy": "Background", "preconditions": {"uid": dig(live_object, "metadata", "uid")}}
        config = client.resolve_config(self.access)
        response = client.API.mutate(config, self.attempt, "DELETE", self.path_of(resource), body=body)
        return None if response.ok or response.status == 404 else self._build_failure(response, "delete", resource)

    def _take_ownership(self, resource: Resource, manager: str) -> Outcome | None:
        """Convert Helm 3's field ownership to the form that server-side apply uses. Return the failure, or None."""
        path = self.path_of(resource)
        current_response = client.send_read(self.access, path)
        managed_fields = migrate_managed_fields(current_response.json(), manager) if current_response.ok else None
        if not managed_fields:
            return None
        resource_version = dig(current_response.json(), "metadata", "resourceVersion")
        operations: list[PatchOperation] = [
            {"op": "replace", "path": "/metadata/managedFields", "value": managed_fields},
            # This makes the patch fail with a conflict if the object has changed since it was read.
            {"op": "replace", "path": "/metadata/resourceVersion", "value": resource_version},
        ]
        response = client.patch(self.access, self.attempt, path, operations)
        return None if response.ok else self._build_failure(response, "take ownership of", resource)

    def _build_failure(self, response: Response, operation: str, resource: Resource) -> Outcome:
        return outcomes.build_failure(self.access, response, f"{operation} {get_kind(resource)} {get_name(resource)}")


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
