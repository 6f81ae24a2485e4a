"""Put the objects of a manifest into a cluster as Helm does, by server-side apply, and take away what is not in it."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from copy import deepcopy
from typing import Any

from ruamel.yaml import YAML
from ruamel.yaml.constructor import SafeConstructor
from ruamel.yaml.error import YAMLError
from ruamel.yaml.nodes import ScalarNode

from apps.providers.adapters.kubernetes import client, outcomes
from apps.providers.adapters.kubernetes.workloads import KINDS, Kind, Place
from rollback_portal.sdk.contract import Access, Outcome, ProviderError, Sending
from rollback_portal.sdk.http_client import Answer
from rollback_portal.sdk.outcomes import dig

MANAGER = "helm"
APPLY = {"Content-Type": "application/apply-patch+yaml"}
KEEP = "helm.sh/resource-policy"
AS_GO = "%YAML 1.1\n---\n"  # where 0644 is a number to the base of 8
Body = dict[str, Any]


class _AsGo(SafeConstructor):
    """Reads scalars as Helm's YAML library does: a date or 12:30 is a text."""

    def construct_yaml_int(self, node: ScalarNode) -> Any:
        """Return a whole number, or the text with colons that YAML 1.1 would take for one to the base of 60."""
        return node.value if ":" in node.value else super().construct_yaml_int(node)


_AsGo.add_constructor("tag:yaml.org,2002:int", _AsGo.construct_yaml_int)
_AsGo.add_constructor("tag:yaml.org,2002:timestamp", _AsGo.construct_yaml_str)


def objects(manifest: str) -> list[Body]:
    """Return the objects of a manifest in its order, which is the one to make them in. Raises ProviderError."""
    yaml = YAML(typ="safe", pure=True)
    yaml.Constructor = _AsGo
    try:
        found = [one for one in yaml.load_all(f"{AS_GO}{manifest}") if one]
    except (YAMLError, ValueError) as error:
        raise ProviderError(f"Helm's manifest cannot be read ({type(error).__name__}).") from None
    return [item for one in found for item in (one["items"] if kind_of(one) == "List" else [one])]


def kind_of(item: Any) -> str:
    """Return the kind of an object."""
    return str(dig(item, "kind") or "")


def name_of(item: Any) -> str:
    """Return the name of an object."""
    return str(dig(item, "metadata", "name") or "")


def is_workload(item: Any) -> bool:
    """Say whether an object is one whose pods can be followed."""
    return _workload_kind(item) is not None


def workloads(items: Iterable[Body], release: Place) -> list[Place]:
    """Return where the workloads among some objects are."""
    return [
        Place(kind, str(dig(one, "metadata", "namespace") or release.namespace), name_of(one))
        for one in items
        if (kind := _workload_kind(one))
    ]


def _workload_kind(item: Any) -> Kind | None:
    group = str(dig(item, "apiVersion")).partition("/")[0]
    return next((kind for kind in KINDS if (kind.title, kind.api) == (kind_of(item), group)), None)


def has_keep_policy(item: Body) -> bool:
    """Return whether an object has the annotation that stops Helm from deleting it."""
    return bool(dig(item, "metadata", "annotations", KEEP) == "keep")


class ObjectReader:
    """Locates and reads the objects of a release in its cluster."""

    def __init__(self, access: Access, release: Place) -> None:
        self.access, self.release = access, release
        self.kinds: dict[str, Mapping[str, Any]] = {}

    def read(self, item: Body) -> Body | None:
        """Return the live object, or None if it does not exist. Raises ProviderError."""
        return client.read_optional(self.access, self.path_of(item))

    def key(self, item: Body) -> tuple[str, str, str, str]:
        """Return what tells an object from all others, whatever the version of its kind."""
        group = str(item.get("apiVersion")).rpartition("/")[0]
        return group, kind_of(item), str(dig(item, "metadata", "namespace") or self.release.namespace), name_of(item)

    def path_of(self, item: Body) -> str:
        """Return where the cluster has an object. Raises ProviderError for a kind that it does not know."""
        kind = self._resource(item)
        namespace = dig(item, "metadata", "namespace") or self.release.namespace
        within = f"/namespaces/{namespace}" if dig(kind, "namespaced") else ""
        return f"{_api_path(item)}{within}/{dig(kind, 'name')}/{name_of(item)}"

    def identifier(self, item: Body) -> str:
        """Return the unique name by which a plan lists an object, such as "Deployment.apps shop/web"."""
        group, kind, namespace, name = self.key(item)
        qualified_kind = f"{kind}.{group}" if group else kind
        is_namespaced = dig(self._resource(item), "namespaced")
        return f"{qualified_kind} {namespace}/{name}" if is_namespaced else f"{qualified_kind} {name}"

    def _resource(self, item: Body) -> Any:
        """Return the API discovery entry for an object's kind. Raises ProviderError if there is none."""
        version = str(item.get("apiVersion"))
        if version not in self.kinds:
            resources = dig(client.read(self.access, _api_path(item)), "resources") or []
            self.kinds[version] = {
                str(dig(resource, "kind")): resource for resource in resources if "/" not in str(dig(resource, "name"))
            }
        if kind_of(item) not in self.kinds[version]:
            raise ProviderError(
                f"The cluster no longer knows {kind_of(item)} of {version}, which the revision contains."
            )
        return self.kinds[version][kind_of(item)]


def _api_path(item: Body) -> str:
    version = str(item.get("apiVersion"))
    return f"/apis/{version}" if "/" in version else f"/api/{version}"


class Objects(ObjectReader):
    """Applies and deletes the objects of a release."""

    def __init__(self, access: Access, sending: Sending, release: Place) -> None:
        super().__init__(access, release)
        self.sending = sending

    def apply(self, item: Body) -> Outcome | None:
        """Make an object what the manifest says. Returns how that failed, or None. Raises ProviderError."""
        path, wanted = self.path_of(item), self._ours(item)
        there = client.ask(self.access, path)
        if there.ok and (fields := _taken_over(dig(there.json(), "metadata", "managedFields") or [])):
            version = dig(there.json(), "metadata", "resourceVersion")
            answer = client.patch(self.access, self.sending, path, [
                {"op": "replace", "path": "/metadata/managedFields", "value": fields},
                {"op": "replace", "path": "/metadata/resourceVersion", "value": version},
            ])  # fmt: skip
            if not answer.ok:
                return self._failed(answer, "take over", item)
        query = {"fieldManager": MANAGER, "force": "true"}
        api = client.API
        answer = api.change(client.reached(self.access), self.sending, "PATCH", path, query, body=wanted, headers=APPLY)
        return None if answer.ok else self._failed(answer, "apply", item)

    def delete(self, item: Body) -> Outcome | None:
        """Delete an object unless its live state has the keep policy. Return the failure, or None.

        Raises ProviderError if the object cannot be read.
        """
        live_object = self.read(item)
        if live_object is None or has_keep_policy(live_object):
            return None
        body = {"propagationPolicy": "Background", "preconditions": {"uid": dig(live_object, "metadata", "uid")}}
        api = client.API
        answer = api.change(client.reached(self.access), self.sending, "DELETE", self.path_of(item), body=body)
        return None if answer.ok or answer.status == 404 else self._failed(answer, "delete", item)

    def _ours(self, item: Body) -> Body:
        """Return the object with the marks by which Helm knows its own."""
        wanted = deepcopy(item)
        metadata = wanted.setdefault("metadata", {})
        metadata["labels"] = {**(metadata.get("labels") or {}), "app.kubernetes.io/managed-by": "Helm"}
        own = {"meta.helm.sh/release-name": self.release.name, "meta.helm.sh/release-namespace": self.release.namespace}
        metadata["annotations"] = {**(metadata.get("annotations") or {}), **own}
        return wanted

    def _failed(self, answer: Answer, doing: str, item: Body) -> Outcome:
        return outcomes.outcome(self.access, answer, f"{doing} {kind_of(item)} {name_of(item)}")


def _taken_over(fields: Sequence[Body]) -> list[Body] | None:
    """Return who manages which fields, with what Helm 3 has written counted as applied; None where nothing changes.

    Otherwise fields that the older revision does not have would stay.
    """
    mine = [one for one in fields if one.get("manager") == MANAGER and not one.get("subresource")]
    if not any(one.get("operation") == "Update" for one in mine):
        return None
    together = {**mine[0], "operation": "Apply", "fieldsV1": {}}
    for one in mine:
        together["fieldsV1"] = _merged(together["fieldsV1"], one.get("fieldsV1") or {})
    return [together, *(one for one in fields if one not in mine)]


def _merged(one: Body, other: Body) -> Body:
    both = {name: _merged(one[name], other[name]) for name in one.keys() & other.keys()}
    return {**one, **other, **both}
