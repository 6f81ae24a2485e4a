"""What people call a release that a cluster knows only as images: the version or commit in the tag. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Any

from rollback_portal.sdk.outcomes import dig

MOVING = {"", "latest", "stable", "main", "master", "production", "prod", "live", "current", "release"}  # say nothing
COMMIT = re.compile(r"(?:^|[-_.])(?:g|sha-?)?([0-9a-f]{7,40})$")


def tag_of(image: str) -> str:
    """Return the tag of an image: registry:5000/shop/web:2.30.4@sha256:… has 2.30.4."""
    return image.partition("@")[0].rpartition("/")[2].partition(":")[2]


def main_image(template: Any, workload: str) -> str:
    """Return the image of the container that is called like the workload, else of the first."""
    containers = dig(template, "spec", "containers") or [{}]
    chosen = next((one for one in containers if dig(one, "name") == workload), containers[0])
    return str(dig(chosen, "image") or "")


def version_of(template: Any, workload: str) -> str:
    """Return the version in the tag; where the tag says nothing, the one in the pods' labels; else an empty text."""
    tag = tag_of(main_image(template, workload))
    if tag.lower() not in MOVING:
        return tag
    return str(dig(template, "metadata", "labels", "app.kubernetes.io/version") or "")


def commit_in(tag: str) -> str:
    """Return the commit that a tag ends with, as in main-4be02aa; a date is none."""
    found = COMMIT.search(tag)
    return found[1] if found and re.search("[a-f]", found[1]) and re.search("[0-9]", found[1]) else ""


def distinct(oldest_first: Iterable[tuple[str, str]]) -> dict[str, str]:
    """Return what to call each revision, given with its version: where only settings changed, two have the same one."""
    found: dict[str, str] = {}
    for reference, version in oldest_first:
        taken = version in found.values()
        found[reference] = f"{version} (revision {reference})" if version and taken else version
    return found
