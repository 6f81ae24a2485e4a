"""Interprets Cloud Run revisions: their readiness, image and variables."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from rollback_portal.sdk.capabilities.hosting import HostedDeployment
from rollback_portal.sdk.capabilities.images import ContainerImage
from rollback_portal.sdk.capabilities.variables import fingerprint_variables
from rollback_portal.sdk.contract import ConnectionConfig
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.timestamps import parse_timestamp
from rollback_portal.text import join_names

Revision = Mapping[str, Any]
SUCCEEDED, FAILED = "CONDITION_SUCCEEDED", "CONDITION_FAILED"
REQUIRED_CONDITIONS = ("Ready", "ContainerReady")  # not "Active", which fails for every revision without traffic
MAX_LISTED_NAMES = 10


def get_short_name(resource_name: str) -> str:
    """Return the last segment of a resource name."""
    return resource_name.rpartition("/")[2]


def get_failure(revision: Revision) -> str:
    """Return why the revision cannot serve, or "" if it can or is still starting."""
    for condition in revision.get("conditions", ()):
        if condition.get("type") in REQUIRED_CONDITIONS and condition.get("state") == FAILED:
            return describe_condition(condition)
    return ""


def describe_condition(condition: Mapping[str, object]) -> str:
    """Return the explanation of a failed condition as a sentence."""
    reason = sanitise_text(condition.get("message") or condition.get("reason"))
    return f"Cloud Run reports: “{reason}”." if reason else "Cloud Run gives no reason."


def build_release(access: ConnectionConfig, revision: Revision) -> HostedDeployment:
    """Return a revision as a release. Its version is the image tag, if Cloud Run has kept one."""
    states = {condition.get("type"): condition.get("state") for condition in revision.get("conditions", ())}
    is_ready = states.get("Ready") == SUCCEEDED and not get_failure(revision)
    containers = revision.get("containers") or [{}]
    # The ingress container is the one that exposes a port. The others are sidecars.
    ingress = next((container for container in containers if container.get("ports")), containers[0])
    image, _, digest = ingress.get("image", "").partition("@")
    _, _, tag = get_short_name(image).partition(":")
    values = [(name, variable) for (_, name), variable in _get_variables(revision).items()]
    return HostedDeployment(
        get_short_name(revision["name"]),
        parse_timestamp(revision.get("createTime", "")),
        ready=is_ready,
        served_production=None,  # Cloud Run does not record whether a revision has had traffic
        commit=sanitise_text(dig(revision, "labels", "commit-sha")),
        author=sanitise_text(revision.get("creator")),
        is_candidate=is_ready,  # can be a rollback target
        version="" if tag == "latest" else sanitise_text(tag),
        immutable_id=sanitise_text(revision.get("uid")),
        image_digest=sanitise_text(digest),
        images=_list_images([ingress, *containers]),  # puts the main image first; duplicates are removed
        variables=fingerprint_variables(access, values),
    )


def _list_images(containers: list[Mapping[str, Any]]) -> tuple[ContainerImage, ...]:
    """Cloud Run imports an image when it is deployed, and may still have that copy."""
    names = dict.fromkeys(container["image"] for container in containers if container.get("image"))
    return tuple(ContainerImage(name, may_be_cached=True) for name in names)


def list_variable_warnings(target: Revision, serving: list[Revision]) -> list[str]:
    """Name the variables that a switch changes, and the secrets that it does not restore. Never includes values."""
    target_variables = _get_variables(target)
    changed = set()
    for revision in serving:
        serving_variables = _get_variables(revision)
        for container, name in serving_variables.keys() | target_variables.keys():
            if serving_variables.get((container, name)) != target_variables.get((container, name)):
                changed.add(name)

    unpinned = set()
    for (_, name), variable in target_variables.items():
        secret = dig(variable, "valueSource", "secretKeyRef")
        if secret and not secret.get("version", "").isdecimal():  # an alias such as "latest"
            unpinned.add(name)

    warnings = []
    if changed:
        names = join_names(map(sanitise_text, sorted(changed)), limit=MAX_LISTED_NAMES)
        warnings.append(f"These environment variables change with the revision: {names}.")
    if unpinned:
        names = join_names(map(sanitise_text, sorted(unpinned)), limit=MAX_LISTED_NAMES)
        warnings.append(f"These secrets have no fixed version, so they keep today's value: {names}.")
    return warnings


def _get_variables(revision: Revision) -> dict[tuple[int, str], object]:
    """Return the revision's environment variables, keyed by container index and variable name."""
    return {
        (position, variable["name"]): variable
        for position, container in enumerate(revision.get("containers", ()))
        for variable in container.get("env", ())
    }
