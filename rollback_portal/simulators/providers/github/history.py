"""Commit lookup and serialization for the GitHub simulator."""

from urllib.parse import quote

from rollback_portal.simulators.shared import git
from rollback_portal.simulators.shared.git import (
    BOT_AUTHOR,
    compute_sha,
    get_changes,
    list_ancestors,
    peel_tag,
    write_commit,
    write_merge_tree,
    write_revert_tree,
    write_tree,
)

from .access import GitHubApiError, Repository, format_timestamp
from .serializers import to_html_url

__all__ = [
    "BOT_AUTHOR",
    "compute_sha",
    "get_changes",
    "list_ancestors",
    "peel_tag",
    "write_commit",
    "write_merge_tree",
    "write_revert_tree",
    "write_tree",
]
WORKFLOW_DIRECTORY = ".github/workflows/"
NESTED_COMMIT_FIELDS = ("author", "committer", "message", "tree", "url", "verification")


def merge_base(repository: Repository, first_sha: str, second_sha: str) -> str:
    """Return the latest common ancestor of two commits. Raises GitHubApiError (404) if there is none."""
    if not (base_sha := git.find_merge_base(repository, first_sha, second_sha)):
        raise GitHubApiError(404, "No common ancestor")
    return base_sha


def resolve(repository: Repository, name: str) -> str:
    """Resolve a branch, tag or (short) SHA to a commit. Raises GitHubApiError (422) if it is unknown."""
    if not (sha := git.resolve_ref(repository, name)):
        raise GitHubApiError(422, f"No commit found for SHA: {name}")
    return sha


def serialize_git_commit(repository: Repository, sha: str, repo_url: str) -> dict[str, object]:
    """Serialize a commit for the Git database API."""
    stored_commit = repository["commits"][sha]
    author = {**stored_commit["author"], "date": format_timestamp(stored_commit["at"])}
    verification = {"verified": False, "reason": "unsigned", "signature": None, "payload": None, "verified_at": None}
    return {
        "sha": sha,
        "node_id": f"C_{sha[:16]}",
        "url": f"{repo_url}/git/commits/{sha}",
        "html_url": f"{to_html_url(repo_url)}/commit/{sha}",
        "author": author,
        "committer": author,
        "message": stored_commit["message"],
        "tree": {"sha": stored_commit["tree"], "url": f"{repo_url}/git/trees/{stored_commit['tree']}"},
        "parents": [_serialize_parent(repo_url, parent_sha, "git/commits") for parent_sha in stored_commit["parents"]],
        "verification": verification,
    }


def serialize_repo_commit(repository: Repository, sha: str, repo_url: str) -> dict[str, object]:
    """Serialize a commit for the repository commits API."""
    git_payload = serialize_git_commit(repository, sha, repo_url)
    return {
        "sha": sha,
        "node_id": git_payload["node_id"],
        "url": f"{repo_url}/commits/{sha}",
        "html_url": git_payload["html_url"],
        "commit": {**{name: git_payload[name] for name in NESTED_COMMIT_FIELDS}, "comment_count": 0},
        "comments_url": f"{repo_url}/commits/{sha}/comments",
        "author": None,
        "committer": None,
        "parents": [
            _serialize_parent(repo_url, parent_sha, "commits") for parent_sha in repository["commits"][sha]["parents"]
        ],
    }


def _serialize_parent(repo_url: str, sha: str, path: str) -> dict[str, str]:
    return {"sha": sha, "url": f"{repo_url}/{path}/{sha}", "html_url": f"{to_html_url(repo_url)}/commit/{sha}"}


def get_path(change: str) -> str:
    """Return the file that stands for a simulated change."""
    return change if change.startswith(WORKFLOW_DIRECTORY) else f"changes/{change}"


def list_changed_paths(repository: Repository, base: str, head: str) -> list[str]:
    return sorted(map(get_path, get_changes(repository, base) ^ get_changes(repository, head)))


def serialize_files(paths: list[str], repo_url: str) -> list[dict[str, object]]:
    """Serialize the changed files of a pull request or a comparison."""
    counts = {"additions": 1, "deletions": 0, "changes": 1}
    return [
        {
            "sha": compute_sha(path),
            "filename": path,
            "status": "modified",
            **counts,
            **dict.fromkeys(("blob_url", "raw_url", "contents_url"), f"{repo_url}/contents/{quote(path)}"),
        }
        for path in paths
    ]
