"""Parse image references for a release's version, commit and digest, and pin digests in pod templates. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from copy import deepcopy
from typing import Any

from rollback_portal.sdk.capabilities.images import ContainerImage
from rollback_portal.sdk.image_names import DIGEST_RE, split_image
from rollback_portal.sdk.outcomes import dig

FLOATING_TAGS = {
    "",
    "latest",
    "stable",
    "main",
    "master",
    "production",
    "prod",
    "live",
    "current",
    "release",
}  # no version
COMMIT_SUFFIX_RE = re.compile(r"(?:^|[-_.])(?:g|sha-?)?([0-9a-f]{7,40})$")
EXACT_TAG_RE = re.compile(r"[0-9]+\.[0-9]+\.[0-9]+|[0-9]{3}")
PIN_ANNOTATION = "rollback-portal/pinned-digest"  # tells the portal's pin from a digest that the team deployed


def get_tag(image: str) -> str:
    """Return an image's tag, such as 2.30.4 for registry:5000/shop/web:2.30.4@sha256:…."""
    return split_image(image).tag


def get_digest(image: str) -> str:
    """Return the digest in an image reference or `imageID`, or "". A bare sha256:… is a local ID, not a digest."""
    _, _, digest = image.partition("@")
    return digest if DIGEST_RE.fullmatch(digest) else ""


def has_moving_tag(image: str) -> bool:
    """Return True if the reference has no digest, and its tag is a name such as latest or staging."""
    return "@" not in image and not re.search("[0-9]", get_tag(image))


def has_exact_tag(image: str) -> bool:
    """Return True if the tag is a full version, a build number or a commit, unlike 2.30 or v2."""
    return bool(EXACT_TAG_RE.search(get_tag(image)) or parse_commit(get_tag(image)))


def list_containers(template: object) -> list[Any]:
    """Return the containers and init containers of a pod or pod template."""
    return [*(dig(template, "spec", "containers") or []), *(dig(template, "spec", "initContainers") or [])]


def list_pulled_images(templates: Iterable[object], main_image: str, current_image: str) -> tuple[ContainerImage, ...]:
    """Return each image that the pod templates pull, with the main image first.

    `current_image` is the main image that the workload runs now.
    """
    names: list[str] = []
    always_pulled = set()
    for template in templates:
        for container in list_containers(template):
            name = str(dig(container, "image") or "")
            policy = dig(container, "imagePullPolicy") or _get_default_pull_policy(name)
            if not name or policy == "Never":
                continue
            if name not in names:
                names.append(name)
            if policy == "Always":
                always_pulled.add(name)
    names.sort(key=lambda name: name != main_image)  # the main image first

    # The tag may now point to newer code if it is a name such as "latest", or if the running release has the same tag.
    # A rollback then pulls the main image by its recorded digest instead.
    pins_main_image = has_moving_tag(main_image) or main_image == current_image
    return tuple(
        ContainerImage(
            name, may_be_cached=name not in always_pulled, pins_digest=pins_main_image and name == main_image
        )
        for name in names
    )


def _get_default_pull_policy(image: str) -> str:
    """Return the policy that the API server sets, which a Helm manifest does not show."""
    parts = split_image(image)
    is_latest = parts.tag == "latest" or not (parts.tag or parts.digest)
    return "Always" if is_latest else "IfNotPresent"


def list_pod_digests(pod: Mapping[str, object], image: str) -> list[str]:
    """Return the digest of each container of the pod that uses `image`, pinned or not; "" where it is unknown."""
    statuses = dig(pod, "status", "containerStatuses") or []
    image_ids = {dig(status, "name"): dig(status, "imageID") for status in statuses}
    digests = []
    for container in dig(pod, "spec", "containers") or []:
        container_image = str(dig(container, "image"))
        unpinned_image, _, _ = container_image.partition("@")
        if image in (container_image, unpinned_image):
            image_id = image_ids.get(dig(container, "name")) or ""
            digests.append(get_digest(str(image_id)))
    return digests


def get_pinned_digest(template: object) -> str:
    """Return the digest that the portal pinned in a pod template, or "" once a deployment has replaced it."""
    digest = str(dig(template, "metadata", "annotations", PIN_ANNOTATION) or "")
    in_use = any(get_digest(str(dig(container, "image"))) == digest for container in list_containers(template))
    return digest if in_use else ""


def pin(template: dict[str, Any], image: str, digest: str) -> dict[str, Any]:
    """Return the pod template with `digest`, if given, added to every use of `image` and noted in an annotation."""
    pinned = deepcopy(template)
    if not digest or "@" in image:  # nothing to pin, or already pinned
        return pinned
    for container in list_containers(pinned):
        if dig(container, "image") == image:
            container["image"] = f"{image}@{digest}"
            metadata = pinned.get("metadata") or {}
            annotations = {**(metadata.get("annotations") or {}), PIN_ANNOTATION: digest}
            pinned["metadata"] = {**metadata, "annotations": annotations}
    return pinned


def unpin(template: dict[str, object]) -> dict[str, Any]:
    """Return the pod template with its images as they were before `pin`."""
    digest = get_pinned_digest(template)
    if not digest:
        return template
    unpinned = deepcopy(template)
    for container in list_containers(unpinned):
        container["image"] = str(dig(container, "image")).removesuffix(f"@{digest}")
    return unpinned


def get_main_image(template: object, workload_name: str) -> str:
    """Return the image of the container named after the workload, or of the first container."""
    containers = dig(template, "spec", "containers") or [{}]
    container = next((candidate for candidate in containers if dig(candidate, "name") == workload_name), containers[0])
    return str(dig(container, "image") or "")


def get_version(template: object, workload_name: str) -> str:
    """Return the image tag or, if the tag is floating, the pods' version label. Return "" if there is neither."""
    tag = get_tag(get_main_image(template, workload_name))
    if tag.lower() not in FLOATING_TAGS:
        return tag
    return str(dig(template, "metadata", "labels", "app.kubernetes.io/version") or "")


def parse_commit(tag: str) -> str:
    """Return the commit SHA at the end of a tag such as main-4be02aa, or "". A date is not taken for a SHA."""
    match = COMMIT_SUFFIX_RE.search(tag)
    candidate = match[1] if match else ""
    has_letters_and_digits = re.search("[a-f]", candidate) and re.search("[0-9]", candidate)
    return candidate if has_letters_and_digits else ""


def build_version_labels(versions: Iterable[tuple[str, str]]) -> dict[str, str]:
    """Map (reference, version) pairs, oldest first, to unique labels.

    Revisions that differ only in settings share a version, so later ones get the revision number appended.
    """
    labels: dict[str, str] = {}
    for reference, version in versions:
        is_duplicate = version in labels.values()
        labels[reference] = f"{version} (revision {reference})" if version and is_duplicate else version
    return labels
