"""Derive a release's version and commit from its container image tag. Pure functions."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Any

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


def get_tag(image: str) -> str:
    """Return an image's tag, such as 2.30.4 for registry:5000/shop/web:2.30.4@sha256:…."""
    return image.partition("@")[0].rpartition("/")[2].partition(":")[2]


def get_main_image(template: Any, workload_name: str) -> str:
    """Return the image of the container named after the workload, or of the first container."""
    containers = dig(template, "spec", "containers") or [{}]
    container = next((candidate for candidate in containers if dig(candidate, "name") == workload_name), containers[0])
    return str(dig(container, "image") or "")


def get_version(template: Any, workload_name: str) -> str:
    """Return the image tag or, if the tag is floating, the pods' version label. Return "" if there is neither."""
    tag = get_tag(get_main_image(template, workload_name))
    if tag.lower() not in FLOATING_TAGS:
        return tag
    return str(dig(template, "metadata", "labels", "app.kubernetes.io/version") or "")


def parse_commit(tag: str) -> str:
    """Return the commit SHA at the end of a tag such as main-4be02aa, or "". A date is not taken for a SHA."""
    match = COMMIT_SUFFIX_RE.search(tag)
    return match[1] if match and re.search("[a-f]", match[1]) and re.search("[0-9]", match[1]) else ""


def build_version_labels(versions: Iterable[tuple[str, str]]) -> dict[str, str]:
    """Map (reference, version) pairs, oldest first, to unique labels.

    Revisions that differ only in settings share a version, so later ones get the revision number appended.
    """
    labels: dict[str, str] = {}
    for reference, version in versions:
        is_duplicate = version in labels.values()
        labels[reference] = f"{version} (revision {reference})" if version and is_duplicate else version
    return labels
