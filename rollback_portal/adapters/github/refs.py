"""Resolves GitHub branches, tags and commits, and compares two commits."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from urllib.parse import quote

from rollback_portal.adapters.github.client import (
    get_json,
    get_json_or_none,
    get_sha_error,
    require_text,
)
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import ActionCall, ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.shared.code_hosts import get_ref_name_error
from rollback_portal.sdk.timestamps import parse_timestamp

MAX_TAG_DEPTH = 5


@dataclass(frozen=True)
class Comparison:
    """A tip compared with a base: `ahead` commits are only on the tip, `behind` commits only on the base."""

    status: str
    ahead: int
    behind: int
    first_commit_at: datetime | None  # time of the oldest commit after the base


def get_production_branch(access: ConnectionConfig) -> str:
    """Return the configured branch, or the repository's default branch. Raises ProviderError."""
    if branch := access.settings.get("branch", "").strip():
        return validate_ref_name(branch)
    return require_text(get_json(access, "", subject="The repository"), "default_branch", expected="a repository")


def get_target_branch(access: ConnectionConfig, call: ActionCall) -> str:
    """Return the call's branch, or the production branch. Raises ProviderError."""
    return str(call.parameters.get("branch") or get_production_branch(access))


def validate_ref_name(name: str) -> str:
    """Return the branch or tag name if it is valid. Raises ProviderError."""
    if error := get_ref_name_error(name):
        raise AccessDeniedError(error)
    return name


def get_head_sha(access: ConnectionConfig, branch: str) -> str:
    """Return the SHA that a branch points to, or an empty string if it does not exist. Raises ProviderError."""
    body = get_json_or_none(access, f"/git/ref/heads/{quote(validate_ref_name(branch))}", subject=f"Branch {branch}")
    if body is None:
        return ""
    if dig(body, "ref") not in (f"refs/heads/{branch}", None):
        raise ProviderError(f"GitHub returned a different branch than the one requested ({branch}).")
    return require_text(body, "object", "sha", expected="a branch")


def resolve_commit(access: ConnectionConfig, source: str) -> str:
    """Resolve a tag, or a SHA of at least 7 digits, to a commit SHA. Raises ProviderError.

    An annotated tag is a separate object and is dereferenced to its commit.
    """
    body = get_json_or_none(access, f"/git/ref/tags/{quote(validate_ref_name(source))}", subject=f"Tag {source}")
    if body is None:
        return expand_sha(access, source)
    object_type = require_text(body, "object", "type", expected="a tag")
    sha = require_text(body, "object", "sha", expected="a tag")
    for _ in range(MAX_TAG_DEPTH):  # a tag can point to another tag
        if object_type == "commit":
            return sha
        body = get_json(access, f"/git/tags/{sha}", subject=f"Tag {source}")
        object_type = require_text(body, "object", "type", expected="a tag")
        sha = require_text(body, "object", "sha", expected="a tag")
    raise AccessDeniedError(f"Tag {source} does not point to a commit.")


def expand_sha(access: ConnectionConfig, source: str) -> str:
    """Return the full SHA of a commit. Raises AccessDeniedError if it does not exist."""
    if get_sha_error(source):
        raise AccessDeniedError(f"“{source}” is not a tag on GitHub or a valid commit SHA.")
    payload = find_commit(access, source)
    if payload is None:
        raise AccessDeniedError(f"Tag or commit {source} not found in the GitHub repository.")
    return require_text(payload, "sha", expected="a commit")


def find_commit(access: ConnectionConfig, source: str) -> object:
    """Return the commit payload, or None. GitHub responds with 422 to an unknown SHA."""
    try:
        return get_json_or_none(access, f"/commits/{quote(source)}", subject=f"Commit {source}")
    except AccessDeniedError as error:
        if error.cause and error.cause.status == 422:
            return None
        raise


def names_only_commit(access: ConnectionConfig, ref: str) -> bool:
    """Return True if `ref` identifies a commit, and no branch or tag has that name. Raises ProviderError."""
    if get_head_sha(access, ref) or get_json_or_none(access, f"/git/ref/tags/{quote(ref)}", subject=f"Tag {ref}"):
        return False
    return find_commit(access, ref) is not None


def get_tree_sha(access: ConnectionConfig, sha: str) -> str:
    """Return the SHA of a commit's tree. Raises ProviderError."""
    body = get_json(access, f"/git/commits/{sha}", subject=f"Commit {sha[:7]}")
    return require_text(body, "tree", "sha", expected="a commit")


def compare(access: ConnectionConfig, base: str, tip: str) -> Comparison:
    """Compare the commit `tip` with the commit `base`. Raises ProviderError."""
    if base == tip:
        return Comparison(status="identical", ahead=0, behind=0, first_commit_at=None)
    body = get_json(access, f"/compare/{base}...{tip}", {"per_page": 1}, "The commit comparison")
    status = require_text(body, "status", expected="a comparison")
    ahead = dig(body, "ahead_by")
    behind = dig(body, "behind_by")
    if not isinstance(ahead, int) or not isinstance(behind, int):
        raise ProviderError("GitHub returned a comparison without commit counts.")
    first_date = dig(body, "commits", 0, "commit", "committer", "date")
    return Comparison(status, ahead, behind, parse_timestamp(first_date) if isinstance(first_date, str) else None)
