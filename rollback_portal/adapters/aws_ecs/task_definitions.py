"""Reads task definitions, and builds the copy that replaces one that is inactive or whose image tag has moved."""

from __future__ import annotations

import copy
import hashlib
import json

from rollback_portal.adapters.aws_ecs.client import Json, get_resource_name
from rollback_portal.sdk.image_names import split_image

ORIGIN_LABEL = "rollback-portal.copy-of"
READ_ONLY_FIELDS = frozenset(
    {
        *("taskDefinitionArn", "revision", "status", "requiresAttributes", "compatibilities"),
        *("registeredAt", "registeredBy", "deregisteredAt", "deleteRequestedAt"),
    }
)


def get_container(containers: list[Json], preferred_name: str) -> Json:
    """Return the application's container: the preferred one, or else the first essential one."""
    preferred = [container for container in containers if container["name"] == preferred_name]
    candidates = preferred or containers
    return max(candidates, key=lambda container: bool(container.get("essential", True)))  # the first one wins a tie


def get_origin(definition: Json) -> str:
    """Return the `family:revision` that this task definition was copied from, or its own if it is not a copy.

    The portal labels its copies "<original> <content hash>" on the first container. A CI pipeline may carry that label
    over to a new revision with different content, so it counts only if the hash still matches.
    """
    label = definition["containerDefinitions"][0].get("dockerLabels", {}).get(ORIGIN_LABEL, "")
    origin, _, content_hash = label.partition(" ")
    is_copy = bool(origin) and content_hash == hash_content(definition)
    return str(origin) if is_copy else get_resource_name(definition["taskDefinitionArn"])


def build_copy(definition: Json, container_name: str, digest: str) -> Json:
    """Return a RegisterTaskDefinition request for a copy, with the container's image pinned to `digest` if given.

    A Docker label names the original definition, so that the copy counts as the same release.
    """
    request = _extract_content(definition)
    container = get_container(request["containerDefinitions"], container_name)
    if digest:
        repository = split_image(container["image"]).repository
        container["image"] = f"{repository}@{digest}"
    label = f"{get_origin(definition)} {hash_content(request)}"
    first_container = request["containerDefinitions"][0]  # where get_origin() looks for the label
    docker_labels = first_container.setdefault("dockerLabels", {})
    docker_labels[ORIGIN_LABEL] = label
    return request


def hash_content(definition: Json) -> str:
    """Return a hash of everything that a definition configures."""
    return hashlib.sha256(json.dumps(_normalise(_extract_content(definition))).encode()).hexdigest()[:16]


def list_changed_variables(current: Json, target: Json) -> list[str]:
    """Return the names of the variables and secret references that differ between two definitions."""
    return sorted({name for _, name, _ in collect_variables(current) ^ collect_variables(target)})


def collect_variables(definition: Json) -> set[tuple[str, str, str]]:
    """Return `(container, name, value)` for each environment variable. A secret's value is its reference."""
    return {
        (container["name"], variable["name"], variable.get("value") or variable.get("valueFrom", ""))
        for container in definition["containerDefinitions"]
        for variable in (*container.get("environment", []), *container.get("secrets", []))
    }


def _extract_content(definition: Json) -> Json:
    """Return a copy of the task definition without ECS's read-only fields or the label that marks it as a copy."""
    content = {name: copy.deepcopy(value) for name, value in definition.items() if name not in READ_ONLY_FIELDS}
    for container in content["containerDefinitions"]:
        container.get("dockerLabels", {}).pop(ORIGIN_LABEL, None)
    return content


def _normalise(value: object) -> object:
    """Return a canonical form for hashing. ECS may change empty fields and the order of objects, so ignore both."""
    if isinstance(value, dict):  # becomes sorted [name, value] pairs, so that key order does not matter
        return [[name, _normalise(child)] for name, child in sorted(value.items()) if child not in ([], {}, None)]
    if isinstance(value, list) and all(isinstance(child, dict) for child in value):
        return sorted(map(_normalise, value), key=json.dumps)
    return value
