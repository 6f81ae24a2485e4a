"""Patch an object without breaking the team's next deployment.

A JSON Patch makes the portal the field manager of everything that it changes, so the next server-side apply (Helm 4,
`kubectl apply --server-side`) would fail with a conflict. The API server offers no way to patch as an applier, so a
second request edits `managedFields`. See https://kubernetes.io/docs/reference/using-api/server-side-apply/.

Client-side apply has no conflicts, but it removes only the fields in its `last-applied-configuration` annotation.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, NamedTuple

from rollback_portal.adapters.kubernetes import client
from rollback_portal.adapters.kubernetes.client import PatchOperation
from rollback_portal.sdk.contract import AttemptContext, ConnectionConfig, ProviderError
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import dig

LAST_APPLIED_ANNOTATION = "kubectl.kubernetes.io/last-applied-configuration"
RESTARTED_ANNOTATION = "rollback-portal/restarted"
MAX_TRANSFER_ATTEMPTS = 4  # a controller's status update can reorder the entries
RESTORED_SECTIONS = (("f:spec", "f:template"), ("f:spec", "f:jobTemplate"), ("f:data",), ("f:binaryData",))
CONFLICT_ADVICE = "If the next server-side apply or Helm 4 upgrade reports a conflict, run it with --force-conflicts."
LAST_APPLIED_FIELD = ("f:metadata", "f:annotations", f"f:{LAST_APPLIED_ANNOTATION}")
FieldPath = tuple[str, ...]


class PatchResult(NamedTuple):
    """`warning` is for the outcome's message. It is empty unless the portal still owns the changed fields."""

    response: Response
    warning: str = ""


def patch(
    access: ConnectionConfig,
    attempt: AttemptContext,
    path: str,
    current: Mapping[str, object],
    operations: list[PatchOperation],
) -> PatchResult:
    """Patch an object, then give ownership of the changed fields back to their previous field managers.

    `current` is the object before the patch. Raises NotSentError or ResponseLostError, but a failed ownership transfer
    only adds a warning.
    """
    response = client.patch(access, attempt, path, operations)
    if not response.ok:
        return PatchResult(response)
    try:
        transfer_error = _transfer_fields(access, attempt, path, before=current, after=response.json())
    except ProviderError:  # the change itself is applied, so the step must not fail
        transfer_error = "the request did not complete"
    if not transfer_error:
        return PatchResult(response)
    return PatchResult(
        response, f" Could not return the changed fields to their owner ({transfer_error}). {CONFLICT_ADVICE}"
    )


def build_last_applied(current: object, template_path: Iterable[str], template: object) -> dict[str, str]:
    """Return kubectl's last-applied-configuration annotation, updated with the restored pod `template`.

    `kubectl apply` removes only the fields listed there, so without this, restored fields would outlive the next
    deployment. `template_path` is usually ("spec", "template"). Return {} if the annotation has no such template.
    """
    *parents, name = template_path
    annotation = dig(current, "metadata", "annotations", LAST_APPLIED_ANNOTATION)
    try:
        manifest = json.loads(annotation or "")
    except ValueError:  # missing or malformed
        return {}
    parent = dig(manifest, *parents)
    if not isinstance(parent, dict) or name not in parent:
        return {}

    live_template = dig(current, *parents, name)
    parent[name] = _select_applied(applied=parent[name], live=live_template, restored=template)  # updates `manifest`
    return {LAST_APPLIED_ANNOTATION: json.dumps(manifest, separators=(",", ":"), sort_keys=True) + "\n"}


def blocks_next_apply(resource: Mapping[str, object]) -> bool:
    """Return whether the object's next server-side apply could conflict with fields that the portal still owns."""
    entries = list_entries(resource)
    portal_fields: set[FieldPath] = set()
    for entry in filter(_is_portal, entries):
        portal_fields |= get_fields(entry)
    uses_server_side_apply = any(_is_applier(entry) for entry in entries)
    # The portal's own annotations are in nobody's manifest, so they cannot conflict.
    owns_manifest_fields = any(not _is_portal_annotation(field) for field in portal_fields)
    return uses_server_side_apply and owns_manifest_fields


def list_entries(resource: Any) -> list[dict[str, Any]]:
    return list(dig(resource, "metadata", "managedFields") or [])


def get_fields(entry: Mapping[str, Any]) -> set[FieldPath]:
    """Return the fields that a `managedFields` entry owns."""
    return _flatten(entry.get("fieldsV1") or {}, ())


def _transfer_fields(
    access: ConnectionConfig,
    attempt: AttemptContext,
    path: str,
    before: Mapping[str, object],
    after: Mapping[str, object],
) -> str:
    """Give ownership of the fields that the portal patched back to their previous Kubernetes field managers.

    `before` and `after` are the object before and after that patch. Retries on a conflict. Returns the reason for a
    failure, or "" on success. Raises ProviderError.
    """
    for _ in range(MAX_TRANSFER_ATTEMPTS):
        operations = _build_transfer(before, after)
        if not operations:
            return ""
        response = client.patch(access, attempt, path, operations)
        if response.ok:
            return ""
        if response.status not in (409, 422):  # 422: a `test` operation failed
            break
        after = client.get_json(access, path)
    return f"the API server returned {response.status}"


def _build_transfer(before: Mapping[str, object], after: Mapping[str, object]) -> list[PatchOperation]:
    """Return a JSON Patch to `managedFields` that gives the fields the portal changed back to the deployment tools.

    Otherwise their next server-side apply would conflict. The portal keeps only its own annotations. `before` and
    `after` are the object before and after the portal's change.
    """
    entries = list_entries(after)
    portal_index = next((index for index, entry in enumerate(entries) if _is_portal(entry)), None)
    if portal_index is None:
        return []
    portal_fields = get_fields(entries[portal_index])
    retained = set(filter(_is_portal_annotation, portal_fields))
    released = portal_fields - retained
    if not released:
        return []

    return [
        _test_entry(entries, portal_index),  # fail if the entry has changed concurrently
        *_build_grants(entries, list_entries(before), released),
        _set_fields(portal_index, retained),  # the server drops an entry without fields
    ]


def _build_grants(
    entries: Sequence[Mapping[str, object]], old_entries: Sequence[Mapping[str, object]], portal_fields: set[FieldPath]
) -> list[PatchOperation]:
    """Return JSON Patch operations that make deployment tools (Helm, kubectl) own the fields the portal gives up.

    `old_entries` and `entries` are the object's `managedFields` before and after the portal's change.
    """
    appliers = {str(entry["manager"]): entry for entry in old_entries if _is_applier(entry)}
    uses_server_side_apply = bool(appliers)
    if uses_server_side_apply:
        fields_to_transfer = portal_fields
    else:
        appliers = {str(entry["manager"]): entry for entry in old_entries if _is_client_side_applier(entry)}
        # Hand over only what the rollback kept in sync with kubectl's last-applied-configuration annotation. Any other
        # field could cause a conflict if the team later switched to server-side apply.
        fields_to_transfer = {
            field for field in portal_fields if field == LAST_APPLIED_FIELD or _is_template_field(field)
        }

    operations = []
    for manager, fields in _assign_fields(fields_to_transfer, appliers).items():
        if fields:
            operations += _build_grant(entries, appliers[manager], fields)
    return operations


def _assign_fields(fields: set[FieldPath], appliers: Mapping[str, Mapping[str, object]]) -> dict[str, set[FieldPath]]:
    """Choose the new owners of `fields` among `appliers`, the earlier `managedFields` entries by manager name.

    Each manager gets back the fields that it owned before.
    """
    assigned = {}
    restorable_counts: dict[str, int] = {}
    unassigned = set(fields)
    for manager, entry in appliers.items():
        previously_owned = get_fields(entry)
        assigned[manager] = fields & previously_owned
        unassigned -= previously_owned
        restorable_counts[manager] = sum(1 for field in previously_owned if _is_content(field))
    if any(restorable_counts.values()):
        # New fields in the parts that a rollback restores, such as the pod template, go to the main owner of those
        # parts. Others, such as an autoscaled replica count, stay unowned, as an owner's next apply would reset them.
        main_owner = max(restorable_counts, key=lambda manager: restorable_counts[manager])
        assigned[main_owner].update(field for field in unassigned if _is_content(field))
    return assigned


def _build_grant(
    entries: Sequence[Mapping[str, object]], old_entry: Mapping[str, object], fields: set[FieldPath]
) -> list[PatchOperation]:
    """Return JSON Patch operations that make a field manager, such as kubectl, an owner of `fields`.

    `entries` are the object's current `managedFields`. `old_entry` is that manager's entry before the portal's change.
    """
    for index, entry in enumerate(entries):
        if _get_key(entry) == _get_key(old_entry):
            fail_if_changed = _test_entry(entries, index)
            return [fail_if_changed, _set_fields(index, get_fields(entry) | fields)]
    # The portal's change took all of the manager's fields, which removed its entry.
    new_entry = {**old_entry, "fieldsV1": _nest(fields)}
    return [{"op": "add", "path": "/metadata/managedFields/-", "value": new_entry}]


def _is_template_field(field: FieldPath) -> bool:
    return field[0] == "f:spec" and _is_content(field)


def _test_entry(entries: Sequence[Mapping[str, object]], index: int) -> PatchOperation:
    return {"op": "test", "path": f"/metadata/managedFields/{index}", "value": entries[index]}


def _set_fields(index: int, fields: set[FieldPath]) -> PatchOperation:
    return {"op": "replace", "path": f"/metadata/managedFields/{index}/fieldsV1", "value": _nest(fields)}


def _is_portal(entry: Mapping[str, object]) -> bool:
    return entry.get("manager") == client.FIELD_MANAGER and not entry.get("subresource")


def _is_applier(entry: Mapping[str, object]) -> bool:
    return entry.get("operation") == "Apply" and not entry.get("subresource")


def _is_client_side_applier(entry: Mapping[str, object]) -> bool:
    return not _is_portal(entry) and LAST_APPLIED_FIELD in get_fields(entry)


def _get_key(entry: Mapping[str, object]) -> tuple[object, ...]:
    return entry.get("manager"), entry.get("operation"), entry.get("subresource")


def _is_portal_annotation(field: FieldPath) -> bool:
    """Return whether a field is the portal's own state, which the next deployment must leave in place."""
    is_object_annotation = field[0] == "f:metadata" and field[-1].startswith("f:rollback-portal/")
    return is_object_annotation or field[-1] in (f"f:{RESTARTED_ANNOTATION}", "f:annotations")


def _is_content(field: FieldPath) -> bool:
    return any(field[: len(section)] == section for section in RESTORED_SECTIONS)


def _flatten(tree: Mapping[str, Any], prefix: FieldPath) -> set[FieldPath]:
    """Return the paths of the owned fields in a `managedFields` FieldsV1 tree, each starting with `prefix`.

    A node is owned if it is a leaf, or has the special child ".". The root has no path, so it is omitted.
    """
    is_owned = not tree or "." in tree
    fields = {prefix} if prefix and is_owned else set()
    for key, child in tree.items():
        if key != ".":
            fields |= _flatten(child, (*prefix, key))
    return fields


def _nest(fields: set[FieldPath]) -> dict[str, object]:
    """Convert field paths to the FieldsV1 tree that `managedFields` uses."""
    tree: dict[str, Any] = {}
    for field in sorted(fields, key=len, reverse=True):  # children before their parents
        node = tree
        for key in field:
            node = node.setdefault(key, {})
        if node:  # FieldsV1 marks an owned node that has children with the child "."
            node["."] = {}
    return tree


def _select_applied(applied: Any, live: Any, restored: Any) -> Any:
    """Return the parts of a restored pod template that belong in kubectl's last-applied-configuration, recursively.

    Keep a field if that annotation (`applied`) already has it, or if the rollback changes it from its `live` value.
    Other fields are server defaults or other tools' additions; listing them would make the next apply remove them.
    """
    if isinstance(restored, dict):
        applied_fields = applied if isinstance(applied, dict) else {}
        live_fields = live if isinstance(live, dict) else {}
        return {
            key: _select_applied(applied_fields.get(key), live_fields.get(key), value)
            for key, value in restored.items()
            if key in applied_fields or live_fields.get(key) != value
        }
    if isinstance(restored, list) and all(dig(element, "name") for element in restored):  # such as containers
        return _select_applied_by_name(applied or [], live or [], restored)
    return restored


def _select_applied_by_name(
    applied: list[object], live: list[object], restored: list[dict[str, object]]
) -> list[object]:
    """Return the `restored` list items, such as containers, that belong in kubectl's last-applied-configuration.

    Items are matched by name. One that the annotation (`applied`) already has is filtered field by field. Any other is
    included only if the rollback changes it from its `live` value.
    """
    applied_items = {dig(item, "name"): item for item in applied}
    live_items = {dig(item, "name"): item for item in live}
    selected = []
    for item in restored:
        name = item["name"]
        if name in applied_items:
            selected.append(_select_applied(applied_items[name], live_items.get(name), item))
        elif live_items.get(name) != item:
            selected.append(item)
    return selected
