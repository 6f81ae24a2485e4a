"""Dry-run the requests of a Helm rollback, so that it does not fail after changing half of a release.

With `dryRun=All`, the API server runs authorisation, admission and validation, and stores nothing.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

from rollback_portal.adapters.kubernetes import client, field_ownership
from rollback_portal.adapters.kubernetes.helm import manifests
from rollback_portal.adapters.kubernetes.helm.manifests import ObjectReader, Resource
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import dig, sanitise_text

DRY_RUN = {"dryRun": "All"}
PERMISSION_ADVICE = (
    "If a permission is missing, add it to the Role in role-for-helm.yaml. Cluster-wide objects need a ClusterRole."
)


@dataclass
class DryRunResult:
    """Messages about the requests that were forbidden, invalid or inconclusive."""

    forbidden: list[str] = field(default_factory=list)
    invalid: list[str] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    request_count: int = 0
    passed_count: int = 0

    @property
    def summary(self) -> str:
        return f"The dry run passed for {self.passed_count} of {self.request_count} objects."


def run(cluster: ObjectReader, applies: Sequence[Resource], deletes: Sequence[Resource]) -> DryRunResult:
    """Dry-run the applies and deletes, and check write access to Helm's release Secrets. Raises ProviderError."""
    result = DryRunResult()
    access = cluster.access
    denied_secret_verbs = [
        verb
        for verb in ("create", "patch")
        if not client.is_allowed(access, cluster.release.namespace, verb, group="", resource="secrets")
    ]
    if denied_secret_verbs:
        verbs = " or ".join(denied_secret_verbs)
        result.forbidden.append(f"The service account cannot {verbs} Helm's release Secrets. Apply role-for-helm.yaml.")

    manager = cluster.find_field_manager([*applies, *deletes])
    for resource in applies:
        _dry_run_apply(result, cluster, resource, manager)
    for resource in deletes:
        # Send no body: if a DELETE has one, the API server ignores `dryRun` in the query and really deletes the object.
        response = client.send_read(access, cluster.path_of(resource), DRY_RUN, method="DELETE")
        if response.status != 404:  # a missing object needs no deletion
            _record(result, cluster, resource, "delete", response, manager)

    # End the list with advice on granting permissions, unless the message about Secrets already gives some.
    if result.forbidden and not denied_secret_verbs:
        result.forbidden[-1] += f" {PERMISSION_ADVICE}"
    return result


def _dry_run_apply(result: DryRunResult, cluster: ObjectReader, resource: Resource, manager: str) -> None:
    """Dry-run a server-side apply, and warn if other field managers share the object's fields."""
    response = client.send_read(
        cluster.access,
        cluster.path_of(resource),
        {**DRY_RUN, "fieldManager": manager, "force": "true"},
        method="PATCH",
        body=cluster.add_helm_metadata(resource),
        headers=manifests.APPLY_HEADERS,
    )
    _record(result, cluster, resource, "apply", response, manager)
    if not response.ok:
        return
    if co_owners := _list_co_owners(response.json(), manager):
        names = sanitise_text(", ".join(co_owners))
        result.warnings.append(
            f"Fields of {cluster.identifier(resource)} are also owned by {names}. A "
            "Helm 4 upgrade that changes them needs --force-conflicts."
        )


def _record(
    result: DryRunResult, cluster: ObjectReader, resource: Resource, verb: str, response: Response, manager: str
) -> None:
    """Add a dry-run response to `result` as passed, forbidden, invalid or inconclusive."""
    result.request_count += 1
    if response.ok:
        result.passed_count += 1
        return
    operation = f"{verb} {cluster.identifier(resource)}"
    error_text = client.extract_error_text(cluster.access, response).rstrip(".")
    detail = f"The dry run returned {response.status}: “{error_text}”."
    if response.status in (401, 403):
        result.forbidden.append(f"The service account is not allowed to {operation}. {detail}")
    elif response.status == 422 and not _has_helm_3_fields(cluster, resource, manager):
        result.invalid.append(f"Cannot {operation}. {detail}")
    else:
        # Inconclusive: a dependency may be missing, or a webhook may reject dry runs. On an object written by Helm 3,
        # a 422 can come from old fields that the dry run keeps but a real rollback removes.
        result.warnings.append(f"Could not verify that a rollback can {operation}. {detail}")


def _has_helm_3_fields(cluster: ObjectReader, resource: Resource, manager: str) -> bool:
    return bool(manifests.migrate_managed_fields(cluster.read(resource), manager))


def _list_co_owners(resource: Resource, manager: str) -> list[str]:
    """Return the other field managers that own any of the same fields as Helm's `manager`, ignoring the metadata."""
    fields_by_manager: dict[str, set[field_ownership.FieldPath]] = {}
    for entry in field_ownership.list_entries(resource):
        owner = str(dig(entry, "manager"))
        fields_by_manager.setdefault(owner, set()).update(field_ownership.get_fields(entry))
    helm_fields = fields_by_manager.pop(manager, set())

    # Compare only leaf fields: two managers can share a parent, such as a container, and own different values in it.
    helm_leaves = {path for path in _get_leaf_paths(helm_fields) if path[0] != "f:metadata"}
    return sorted(name for name, fields in fields_by_manager.items() if fields.intersection(helm_leaves))


def _get_leaf_paths(paths: set[field_ownership.FieldPath]) -> set[field_ownership.FieldPath]:
    """Drop each path that is a prefix of another, such as ("spec",) next to ("spec", "replicas")."""
    prefixes: set[field_ownership.FieldPath] = set()
    for path in paths:
        prefixes.update(path[:length] for length in range(len(path)))
    return paths - prefixes
