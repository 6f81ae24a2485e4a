"""Commits of a simulated repository as GitHub shows them, and what it says of one that is not there."""

from typing import Any

from apps.providers.simulation import git
from apps.providers.simulation.git import BOT, ancestors, changes_of, commit, merged, peeled, reverted, sha_of, tree

from .access import Refused, Repository, stamp
from .serializers import page_of

__all__ = ["BOT", "ancestors", "changes_of", "commit", "merged", "peeled", "reverted", "sha_of", "tree"]
TOLD = ("author", "committer", "message", "tree", "url", "verification")


def merge_base(repository: Repository, one: str, other: str) -> str:
    """The newest commit that both come from; raises `Refused`."""
    if not (found := git.merge_base(repository, one, other)):
        raise Refused(404, "No common ancestor")
    return found


def resolve(repository: Repository, name: str) -> str:
    """The commit that a branch, tag or (short) SHA names; raises `Refused` 422 as GitHub does for an unknown SHA."""
    if not (found := git.resolve(repository, name)):
        raise Refused(422, f"No commit found for SHA: {name}")
    return found


def git_commit(repository: Repository, sha: str, root: str) -> dict[str, Any]:
    """A commit as the git data API shows it."""
    one = repository["commits"][sha]
    who = {**one["author"], "date": stamp(one["at"])}
    reason = {"verified": False, "reason": "unsigned", "signature": None, "payload": None, "verified_at": None}
    return {
        "sha": sha,
        "node_id": f"C_{sha[:16]}",
        "url": f"{root}/git/commits/{sha}",
        "html_url": f"{page_of(root)}/commit/{sha}",
        "author": who,
        "committer": who,
        "message": one["message"],
        "tree": {"sha": one["tree"], "url": f"{root}/git/trees/{one['tree']}"},
        "parents": [_parent(root, p, "git/commits") for p in one["parents"]],
        "verification": reason,
    }


def rest_commit(repository: Repository, sha: str, root: str) -> dict[str, Any]:
    """A commit as the repositories' API shows it."""
    inner = git_commit(repository, sha, root)
    return {
        "sha": sha,
        "node_id": inner["node_id"],
        "url": f"{root}/commits/{sha}",
        "html_url": inner["html_url"],
        "commit": {**{name: inner[name] for name in TOLD}, "comment_count": 0},
        "comments_url": f"{root}/commits/{sha}/comments",
        "author": None,
        "committer": None,
        "parents": [_parent(root, p, "commits") for p in repository["commits"][sha]["parents"]],
    }


def _parent(root: str, sha: str, path: str) -> dict[str, str]:
    return {"sha": sha, "url": f"{root}/{path}/{sha}", "html_url": f"{page_of(root)}/commit/{sha}"}
