"""Creates GitHub branches: from a tag or commit, as a backup, or with the files of an earlier commit."""

from __future__ import annotations

from functools import partial

from rollback_portal.adapters.github import outcomes, refs
from rollback_portal.adapters.github.client import API, extract_error_text, get_repository_path
from rollback_portal.sdk.contract import (
    AttemptContext,
    ConnectionConfig,
    Outcome,
)
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.shared.action_handler import read_prerequisite
from rollback_portal.sdk.shared.code_host_branches import BranchActions, RestoreBranch, classify_existing_branch
from rollback_portal.sdk.shared.partial_changes import continue_after_change


def _create_branch(access: ConnectionConfig, attempt: AttemptContext, branch: str, sha: str, source: str) -> Outcome:
    """Create a branch. An existing branch is left untouched, wherever it points."""
    body = {"ref": f"refs/heads/{branch}", "sha": sha}
    response = API.mutate(access, attempt, "POST", f"{get_repository_path(access)}/git/refs", body=body)
    if response.status == 422 and "already exists" in extract_error_text(access, response).lower():
        head_sha = read_prerequisite(partial(refs.get_head_sha, access, branch))
        return classify_existing_branch(branch, head_sha, sha)
    operation = f"create branch {branch} from {source}"
    return outcomes.classify_ref_response(
        access, response, branch, sha, operation, f"Created branch {branch} from {source}."
    )


def _create_restore_branch(access: ConnectionConfig, attempt: AttemptContext, restore: RestoreBranch) -> Outcome:
    """Create a branch off the production branch, with one new commit that restores the files of an earlier commit.

    A commit on no branch has no effect, so both requests can safely be retried.
    """
    contents_label = f"the contents of {restore.commit[:7]}"
    tree = read_prerequisite(partial(refs.get_tree_sha, access, restore.commit))
    body = {"message": restore.commit_message, "tree": tree, "parents": [restore.base_sha]}
    response = API.mutate(access, attempt, "POST", f"{get_repository_path(access)}/git/commits", body=body)
    if not response.ok:
        return outcomes.classify_failure(access, response, f"create a commit with {contents_label}")
    new_commit = response.json()
    new_sha = dig(new_commit, "sha")
    if not isinstance(new_sha, str) or dig(new_commit, "tree", "sha") != tree:
        return outcomes.unconfirmed(response, "the commit")

    # If creating the branch fails, the outcome reports this message as the partial change.
    return continue_after_change(
        f"Commit {new_sha[:7]} was created but is not on any branch.",
        lambda: _create_branch(access, attempt, restore.name, new_sha, f"{restore.base} with {contents_label}"),
    )


def _count_newer_commits(access: ConnectionConfig, base_sha: str, head_sha: str) -> int | None:
    comparison = refs.compare(access, base_sha, head_sha)
    return comparison.ahead if comparison.status in ("identical", "ahead") else None


def _have_same_files(access: ConnectionConfig, sha: str, other_sha: str) -> bool:
    return refs.get_tree_sha(access, sha) == refs.get_tree_sha(access, other_sha)


HANDLERS = BranchActions(
    resolve_commit=refs.resolve_commit,
    get_head_sha=refs.get_head_sha,
    get_production_branch=refs.get_production_branch,
    count_newer_commits=_count_newer_commits,
    have_same_files=_have_same_files,
    create_branch=_create_branch,
    create_restore_branch=_create_restore_branch,
).build_handlers()
