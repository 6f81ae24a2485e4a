"""Compares single commits and versions. Code outside this package compares whole identities or names instead."""

from __future__ import annotations

import re

from apps.deployments.models import SHORT_COMMIT_LENGTH, strip_v_prefix

COMMIT_HASH_RE = re.compile(rf"[0-9a-fA-F]{{{SHORT_COMMIT_LENGTH},64}}")
VERSION_NUMBER_RE = re.compile(r"(?:[vV]\d|\d+\.\d)[\w.+-]*", re.ASCII)
REVISION_SEPARATOR = " (revision "  # Kubernetes revisions that share a version are named "1.2.0 (revision 3)"
MOVING_SUFFIX_RE = re.compile(r"[.-](?:x|latest|stable|snapshot|nightly|edge|dev|main|master)$", re.IGNORECASE)


def is_commit_hash(text: str) -> bool:
    """Return True for a full or abbreviated hash, and False for a placeholder such as "unknown"."""
    return bool(COMMIT_HASH_RE.fullmatch(text))


def get_version_number(version: str) -> str:
    """Return a version such as v2.30.4 without its "v", or "" for a branch, a moving tag or a revision number."""
    version, _, _ = version.partition(REVISION_SEPARATOR)  # drops the suffix of "1.2.0 (revision 3)"
    is_number = VERSION_NUMBER_RE.fullmatch(version) and not MOVING_SUFFIX_RE.search(version)
    return strip_v_prefix(version) if is_number else ""


def is_same_version(version: str, other_version: str) -> bool:
    """Return True if two names are equal apart from a leading "v"."""
    return strip_v_prefix(version) == strip_v_prefix(other_version)


def is_same_commit(first: str, second: str) -> bool:
    """Return whether two commit ids are equal, or one abbreviates the other. An empty id matches nothing."""
    shorter, longer = sorted((first.lower(), second.lower()), key=len)
    if not shorter:
        return False
    if len(shorter) < SHORT_COMMIT_LENGTH:  # too short to count as an abbreviation
        return shorter == longer
    return longer.startswith(shorter)
