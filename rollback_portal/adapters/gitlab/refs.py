"""Resolve and compare GitLab branches, tags and commits."""

from __future__ import annotations

import re
from urllib.parse import quote

from rollback_portal.adapters.gitlab.client import (
    get_json,
    get_json_or_none,
    get_project,
    require_text,
)
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import ActionCall, ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.shared.code_hosts import get_ref_name_error


def get_production_branch(access: ConnectionConfig) -> str:
    """Return the configured branch, or the project's default branch. Raises ProviderError."""
    if branch := access.settings.get("branch", "").strip():
        return require_valid_name(branch)
    return require_text(get_project(access), "default_branch", expected="a project with a default branch")


def get_target_branch(access: ConnectionConfig, call: ActionCall) -> str:
    """Return the call's branch, or the production branch. Raises ProviderError."""
    return str(call.parameters.get("branch") or get_production_branch(access))


def require_valid_name(name: str) -> str:
    """Return `name` if it is a valid branch or tag name. Raises AccessDeniedError otherwise."""
    if error := get_ref_name_error(name, allow_hash=True):
        raise AccessDeniedError(error)
    return name


def get_head_sha(access: ConnectionConfig, branch: str) -> str:
    """Return the SHA of a branch's head, or "" if the branch does not exist. Raises ProviderError."""
    path = f"/repository/branches/{quote(require_valid_name(branch), safe='')}"
    body = get_json_or_none(access, path, subject=f"Branch {branch}")
    if body is None:
        return ""
    if dig(body, "name") != branch:
        raise ProviderError(f"GitLab returned a different branch than the one requested ({branch}).")
    return require_text(body, "commit", "id", expected="a branch")


def resolve_sha(access: ConnectionConfig, source: str) -> str:
    """Resolve a tag, or a SHA of at least 7 digits, to a full SHA. Raises ProviderError.

    GitLab would also resolve a branch name, but that is rejected because a branch can move.
    """
    path = f"/repository/tags/{quote(require_valid_name(source), safe='')}"
    tag = get_json_or_none(access, path, subject=f"Tag {source}")
    if tag is not None:
        return require_text(tag, "commit", "id", expected="a tag")
    if not re.fullmatch(r"[0-9a-f]{7,64}", source):
        raise AccessDeniedError(f"“{source}” is not a tag on GitLab or a valid commit SHA.")
    sha = require_text(get_commit(access, source), "id", expected="a commit")
    # A different SHA means that GitLab resolved a ref whose name only looks like a SHA.
    if not sha.startswith(source):
        raise AccessDeniedError(f"Tag or commit {source} not found in the GitLab project.")
    return sha


def get_commit(access: ConnectionConfig, source: str) -> object:
    """Return a commit's API representation. Raises AccessDeniedError if it does not exist."""
    path = f"/repository/commits/{quote(source, safe='')}"
    if (commit := get_json_or_none(access, path, subject=f"Commit {source}")) is None:
        raise AccessDeniedError(f"Tag or commit {source} not found in the GitLab project.")
    return commit


def names_only_commit(access: ConnectionConfig, ref: str) -> bool:
    """Return True if `ref` identifies a commit, and no branch or tag has that name. Raises ProviderError."""
    segment = quote(ref, safe="")
    if get_head_sha(access, ref) or get_json_or_none(access, f"/repository/tags/{segment}", subject=f"Tag {ref}"):
        return False
    return get_json_or_none(access, f"/repository/commits/{segment}", subject=f"Commit {ref}") is not None


def compare(access: ConnectionConfig, base: str, tip: str, *, straight: bool = False) -> object:
    """Return the commits and diffs in `tip` but not in `base`. Raises ProviderError.

    With `straight`, the two trees are compared directly instead of from their merge base. If
    `compare_timeout` is set, the diffs exceeded GitLab's size limits and are incomplete; the commits are complete.
    """
    query = {"from": base, "to": tip, "straight": "true" if straight else None}
    comparison = get_json(access, "/repository/compare", query, "The commit comparison")
    if not isinstance(dig(comparison, "commits"), list) or not isinstance(dig(comparison, "diffs"), list):
        raise ProviderError("Unexpected response from GitLab: expected a comparison.")
    return comparison


def is_ancestor(access: ConnectionConfig, base: str, tip: str) -> bool:
    """Return True if `base` is `tip` or one of its ancestors. Raises ProviderError."""
    return base == tip or not dig(compare(access, tip, base), "commits")


def have_same_files(access: ConnectionConfig, sha: str, other_sha: str) -> bool:
    """Return True if two commits have identical trees. Raises ProviderError."""
    if sha == other_sha:
        return True
    comparison = compare(access, sha, other_sha, straight=True)
    is_diff_incomplete = dig(comparison, "compare_timeout")
    return not dig(comparison, "diffs") and not is_diff_incomplete
