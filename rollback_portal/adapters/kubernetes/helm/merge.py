"""Compute the patch of Helm's client-side apply, which Helm 3 always uses and Helm 4 keeps for older releases.

The API server can apply a strategic merge patch but cannot compute one. That format also cannot address list items that
share a key, such as a variable that a chart sets twice. So the merge is done here, and sent as a JSON Merge Patch.

`earlier` holds what the replaced revisions specify for the same object or field. There are several after a failure,
because a failed revision may or may not have reached the object.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Sequence
from typing import Any

from rollback_portal.adapters.kubernetes.helm.parser import Resource
from rollback_portal.sdk.outcomes import dig

# The lists of built-in kinds whose items are merged, with the fields that can identify an item (`patchMergeKey` in the
# API's schema). Other lists are replaced.
MERGE_KEYS = {
    "containers": ("name",),
    "drivers": ("name",),
    "env": ("name",),
    "ephemeralContainers": ("name",),
    "hostAliases": ("ip",),
    "imagePullSecrets": ("name",),
    "initContainers": ("name",),
    "matchConditions": ("name",),
    "ownerReferences": ("uid",),
    "ports": ("containerPort", "port"),
    "resourceClaims": ("name",),
    "schedulingGates": ("name",),
    "secrets": ("name",),
    "topologySpreadConstraints": ("topologyKey",),
    "variables": ("name",),
    "volumeDevices": ("devicePath",),
    "volumeMounts": ("mountPath",),
    "volumes": ("name",),
    "webhooks": ("name",),
}
MERGED_SETS = ("finalizers", "podCIDRs")
# Fields whose members exclude each other, so that only the manifest's are kept (`retainKeys` in the API's schema).
UNION_FIELDS = ("resourceClaims", "strategy", "volumes")


def build_three_way_patch(
    earlier: Sequence[Resource], target: Resource, live: Resource, *, is_built_in: bool
) -> Resource:
    """Return the patch that sets the target's fields, removes those that only `earlier` has, and keeps the rest."""
    return build_two_way_patch([live], _merge_mapping(earlier, target, live, is_built_in=is_built_in))


def build_two_way_patch(earlier: Sequence[Resource], target: Resource) -> Resource:
    """Return the JSON Merge Patch (RFC 7386) that turns any of `earlier` into `target`."""
    patch: Resource = {}
    for name in dict.fromkeys(name for mapping in (target, *earlier) for name in mapping):
        if earlier and all(_has_same_field(target, mapping, name) for mapping in earlier):
            continue
        value = target.get(name)
        if isinstance(value, dict):
            mappings: list[Resource] = [row[name] if isinstance(row.get(name), dict) else {} for row in earlier]
            value = build_two_way_patch(mappings, value)
        patch[name] = value
    return patch


def _merge_mapping(earlier: Sequence[object], target: Resource, live: object, *, is_built_in: bool) -> Resource:
    earlier_names = {name for mapping in earlier if isinstance(mapping, dict) for name in mapping}
    live_fields = live if isinstance(live, dict) else {}
    merged = {name: value for name, value in live_fields.items() if name not in earlier_names and name not in target}
    for name, value in target.items():
        earlier_values = [dig(mapping, name) for mapping in earlier]
        if isinstance(value, dict):
            merged[name] = _merge_mapping(earlier_values, value, live_fields.get(name), is_built_in=is_built_in)
            if value and is_built_in and name in UNION_FIELDS:
                merged[name] = {member: item for member, item in merged[name].items() if member in value}
        elif isinstance(value, list) and is_built_in and (name in MERGE_KEYS or name in MERGED_SETS):
            earlier_items = [item for items in earlier_values if isinstance(items, list) for item in items]
            merged[name] = _merge_list(name, earlier_items, value, live_fields.get(name) or [])
        elif value is not None:
            merged[name] = value
    return merged


def _merge_list(field: str, earlier: list[Any], target: list[Any], live: list[Any]) -> list[Any]:
    """Return the target's items in its order, with the items that something other than Helm added to `live`."""
    earlier_keys, target_keys, live_keys = (
        [_get_key(field, item) for item in items] for items in (earlier, target, live)
    )
    repeated_keys = {key for keys in (target_keys, live_keys) for key, count in Counter(keys).items() if count > 1}
    added_positions = [index for index, key in enumerate(live_keys) if key not in (*earlier_keys, *target_keys)]
    # With Helm, as many restored items as the patch deletes follow the live ones. Any further ones precede them.
    deleted_count = sum(key in earlier_keys and key not in target_keys for key in live_keys)
    trailing_keys = [key for key in target_keys if key not in live_keys][:deleted_count]

    merged = []
    for key, item in zip(target_keys, target, strict=True):
        position = live_keys.index(key) if key in live_keys else -1
        # Order matters: a variable can refer only to those before it, and init containers run in turn.
        while added_positions and (added_positions[0] < position or key in trailing_keys):
            merged.append(live[added_positions.pop(0)])
        if not isinstance(item, dict):
            merged.append(item)
            continue
        # Items that share a key cannot be paired with live ones, so they are written as the manifest has them.
        live_item = live[position] if position >= 0 and key not in repeated_keys else {}
        if field in UNION_FIELDS:
            live_item = {member: value for member, value in live_item.items() if member in item}
        earlier_items = [other for other_key, other in zip(earlier_keys, earlier, strict=True) if other_key == key]
        merged.append(_merge_mapping(earlier_items, item, live_item, is_built_in=True))
    return merged + [live[position] for position in added_positions]


def _get_key(field: str, item: object) -> str:
    if field in MERGED_SETS:
        return str(item)
    return str([dig(item, name) for name in MERGE_KEYS[field]])


def _has_same_field(mapping: Resource, other: Resource, name: str) -> bool:
    """Compare a field as JSON, in which `true` is not 1."""
    if name not in mapping or name not in other:
        return name not in mapping and name not in other
    return json.dumps(mapping[name], sort_keys=True) == json.dumps(other[name], sort_keys=True)
