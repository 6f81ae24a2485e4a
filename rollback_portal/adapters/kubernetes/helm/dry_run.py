"""Dry-run the requests of a Helm rollback, so that it does not fail after changing half of a release.

With `dryRun=All`, the API server runs authorisation, admission and validation, and stores nothing.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

from rollback_portal.adapters.kubernetes import client, field_ownership
from rollback_portal.adapters.kubernetes.helm.manifests import Resource
from rollback_portal.adapters.kubernetes.helm.objects import ReleaseObjects, migrate_managed_fields
from rollback_portal.adapters.kubernetes.helm.records import ApplyMethod
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import dig, sanitise_text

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


def run(release: ReleaseObjects, applies: Sequence[Resource], deletes: Sequence[Resource]) -> DryRunResult:
    """Dry-run the applies and deletes, and check write access to Helm's release Secrets. Raises ProviderError."""
    result = DryRunResult()
    cluster, access = release.cluster, release.cluster.access
    denied_secret_verbs = [
        verb
        for verb in ("create", "patch")
        if not client.is_allowed(access, cluster.release.namespace, verb, group="", resource="secrets")
    ]
    if denied_secret_verbs:
        verbs = " or ".join(denied_secret_verbs)
        result.forbidden.append(f"The service account cannot {verbs} Helm's release Secrets. Apply role-for-helm.yaml.")

    for resource in applies:
        _dry_run_apply(result, release, resource)
    for resource in deletes:
        # Send no body: if a DELETE has one, the API server ignores `dryRun` in the query and really deletes the object.
        response = client.send_read(access, cluster.path_of(resource), client.DRY_RUN, method="DELETE")
        if response.status != 404:  # a missing object needs no deletion
            _record(result, release, resource, "delete", response)

    # End the list with advice on granting permissions, unless the message about Secrets already gives some.
    if result.forbidden and not denied_secret_verbs:
        result.forbidden[-1] += f" {PERMISSION_ADVICE}"
    return result


def _dry_run_apply(result: DryRunResult, release: ReleaseObjects, resource: Resource) -> None:
    """Dry-run an apply, and warn if other field managers share the fields of a server-side apply."""
    cluster = release.cluster
    try:
        method, path, query, body, headers = release.build_request(resource, is_dry_run=True)
    except AccessDeniedError as error:  # client-side apply reads the object first
        result.request_count += 1
        result.forbidden.append(f"The service account is not allowed to apply {cluster.identifier(resource)}. {error}")
        return
    response = client.send_read(cluster.access, path, query, method=method, body=body, headers=headers)
    _record(result, release, resource, "apply", response)
    if not response.ok or release.method is not ApplyMethod.SERVER_SIDE:
        return
    if co_owners := _list_co_owners(response.json(), release.manager):
        names = sanitise_text(", ".join(co_owners))
        result.warnings.append(
            f"Fields of {cluster.identifier(resource)} are also owned by {names}. A "
            "Helm 4 upgrade that changes them needs --force-conflicts."
        )


def _record(result: DryRunResult, release: ReleaseObjects, resource: Resource, verb: str, response: Response) -> None:
    """Add a dry-run response to `result` as passed, forbidden, invalid or inconclusive."""
    result.request_count += 1
    if response.ok:
        result.passed_count += 1
        return
    operation = f"{verb} {release.cluster.identifier(resource)}"
    error_text = client.extract_error_text(release.cluster.access, response).rstrip(".")
    detail = f"The dry run returned {response.status}: “{error_text}”."
    if response.status in (401, 403):
        result.forbidden.append(f"The service account is not allowed to {operation}. {detail}")
    elif response.status == 422 and not _needs_field_migration(release, resource):
        result.invalid.append(f"Cannot {operation}. {detail}")
    else:
        # Inconclusive: a dependency may be missing, or a webhook may reject dry runs. On an object written by Helm 3,
        # a 422 can come from old fields that a server-side dry run keeps but a real rollback removes.
        result.warnings.append(f"Could not verify that a rollback can {operation}. {detail}")


def _needs_field_migration(release: ReleaseObjects, resource: Resource) -> bool:
    is_server_side = release.method is ApplyMethod.SERVER_SIDE
    return is_server_side and bool(migrate_managed_fields(release.cluster.read(resource), release.manager))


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
