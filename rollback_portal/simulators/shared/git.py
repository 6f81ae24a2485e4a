"""Minimal Git model for simulated repositories: a tree is a set of changes, a commit is a tree with parents.

A repository is a dict with `commits`, `trees`, `refs` (`heads/main`, `tags/v1`) and `tags` (annotated tags).
"""

import hashlib
import json
from collections.abc import Sequence
from typing import Any

Repository = dict[str, Any]
BOT_AUTHOR = {"name": "rollback-portal", "email": "rollback-portal@users.noreply.example"}
MIN_ABBREVIATED_SHA_LENGTH = 4
COMMIT_INTERVAL_SECONDS = 600


def compute_sha(*parts: object) -> str:
    """Return a deterministic SHA-1 of the parts."""
    return hashlib.sha1(json.dumps(parts).encode(), usedforsecurity=False).hexdigest()


def write_tree(repository: Repository, changes: list[str]) -> str:
    """Store a tree with these changes and return its SHA."""
    unique_changes = sorted(set(changes))
    sha = compute_sha("tree", unique_changes)
    repository["trees"][sha] = unique_changes
    return sha


def write_commit(
    repository: Repository,
    *,
    tree_sha: str,
    parents: list[str],
    message: str,
    timestamp: float,
    author: dict[str, str] | None = None,
    sha: str = "",
) -> str:
    """Store a commit and return its SHA."""
    commit_author = author or BOT_AUTHOR
    sha = sha or compute_sha("commit", tree_sha, parents, message, timestamp, commit_author)
    commit_record = {
        "sha": sha,
        "tree": tree_sha,
        "parents": parents,
        "message": message,
        "at": timestamp,
        "author": commit_author,
    }
    repository["commits"][sha] = commit_record
    return sha


def build_author(name: str) -> dict[str, str]:
    """Return the commit author for a name."""
    return {"name": name, "email": f"{name.split()[0].lower()}@example.com"}


def write_branch(
    repository: Repository, base: str, commits: Sequence[tuple[str, str]], *, tree_sha: str, finished_at: float
) -> str:
    """Store (author, message) commits on top of `base`, ten minutes apart, and return the SHA of the last."""
    head = base
    for position, (author, message) in enumerate(commits, start=1):
        later_commit_count = len(commits) - position
        timestamp = finished_at - later_commit_count * COMMIT_INTERVAL_SECONDS
        head = write_commit(
            repository,
            tree_sha=tree_sha,
            parents=[head],
            message=message,
            timestamp=timestamp,
            author=build_author(author),
        )
    return head


def list_range(repository: Repository, base: str, head: str) -> list[str]:
    """Return the commits that are reachable from `head` but not from `base`, oldest first."""
    base_history = set(list_ancestors(repository, base))
    return [sha for sha in reversed(list_ancestors(repository, head)) if sha not in base_history]


def get_changes(repository: Repository, sha: str) -> set[str]:
    """Return the changes in a commit's tree."""
    return set(repository["trees"][repository["commits"][sha]["tree"]])


def list_ancestors(repository: Repository, sha: str) -> list[str]:
    """Return the SHAs of a commit and all its ancestors, newest first."""
    time_by_sha = {}
    stack = [sha]
    while stack:
        current_sha = stack.pop()
        if current_sha not in time_by_sha:
            time_by_sha[current_sha] = repository["commits"][current_sha]["at"]
            stack.extend(repository["commits"][current_sha]["parents"])
    return sorted(time_by_sha, key=lambda ancestor_sha: time_by_sha[ancestor_sha], reverse=True)


def find_merge_base(repository: Repository, sha: str, other_sha: str) -> str:
    """Return the latest common ancestor of two commits, or ""."""
    other_ancestors = set(list_ancestors(repository, other_sha))
    return next(
        (ancestor_sha for ancestor_sha in list_ancestors(repository, sha) if ancestor_sha in other_ancestors), ""
    )


def write_merge_tree(repository: Repository, base: str, head: str) -> str:
    """Store the tree of a three-way merge of `head` into `base`, and return its SHA. A tree is a set of changes."""
    common_changes = get_changes(repository, find_merge_base(repository, base, head))
    base_changes = get_changes(repository, base)
    head_changes = get_changes(repository, head)
    added_changes = head_changes - common_changes
    removed_changes = common_changes - head_changes
    merged_changes = (base_changes | added_changes) - removed_changes
    return write_tree(repository, sorted(merged_changes))


def write_revert_tree(repository: Repository, base: str, commit_sha: str) -> str:
    """Store the tree of `base` minus the changes that a commit added to its first parent; return its SHA."""
    parent = repository["commits"][commit_sha]["parents"][0]
    introduced_changes = get_changes(repository, commit_sha) - get_changes(repository, parent)
    return write_tree(repository, sorted(get_changes(repository, base) - introduced_changes))


def resolve_ref(repository: Repository, name: str) -> str:
    """Resolve a branch, tag or abbreviated SHA to a commit SHA, or ""."""
    for namespace in ("heads", "tags"):
        short_name = name.removeprefix(f"refs/{namespace}/")
        ref_sha = repository["refs"].get(f"{namespace}/{short_name}")
        if ref_sha is not None:
            return peel_tag(repository, ref_sha)
    if len(name) < MIN_ABBREVIATED_SHA_LENGTH:
        return ""
    matches = [sha for sha in repository["commits"] if sha.startswith(name)]
    return matches[0] if len(matches) == 1 else ""


def peel_tag(repository: Repository, sha: str) -> str:
    """Follow annotated tags to their commit. A commit SHA is returned unchanged."""
    while sha in repository["tags"]:
        sha = repository["tags"][sha]["object"]
    return sha
