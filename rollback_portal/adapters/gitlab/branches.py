"""Creates GitLab branches: from a tag or commit, as a backup, or with the files of an earlier commit."""

from __future__ import annotations

from functools import partial

from rollback_portal.adapters.gitlab import outcomes, refs, revert_actions
from rollback_portal.adapters.gitlab.client import extract_error_text, send_write
from rollback_portal.sdk.contract import (
    AttemptContext,
    ConnectionConfig,
    Outcome,
)
from rollback_portal.sdk.outcomes import dig, rejected_outcome
from rollback_portal.sdk.shared.action_handler import read_prerequisite
from rollback_portal.sdk.shared.code_host_branches import BranchActions, RestoreBranch, classify_existing_branch


def create_branch(access: ConnectionConfig, attempt: AttemptContext, branch: str, sha: str, source: str) -> Outcome:
    """Create a branch at `sha`, which messages refer to as `source`. An existing branch is left untouched."""
    response = send_write(access, attempt, "POST", "/repository/branches", {"branch": branch, "ref": sha})
    if response.status == 400 and "already exists" in extract_error_text(access, response).lower():
        head_sha = read_prerequisite(partial(refs.get_head_sha, access, branch))
        return classify_existing_branch(branch, head_sha, sha)
    if not response.ok:
        return outcomes.build_failure(access, response, f"create branch {branch} from {source}")
    body = response.json()
    if dig(body, "name") != branch or dig(body, "commit", "id") != sha:
        return outcomes.build_unconfirmed(response, f"branch {branch} at {sha[:7]}")
    message = f"Created branch {branch} from {source}."
    return outcomes.build_success(response, message, evidence={"branch": branch, "sha": sha}, url=dig(body, "web_url"))


def _create_restore_branch(access: ConnectionConfig, attempt: AttemptContext, restore: RestoreBranch) -> Outcome:
    """Create a branch off the production head, with one commit that restores the files of an earlier commit."""
    branch = restore.name
    commit = restore.commit
    actions = read_prerequisite(partial(revert_actions.build_actions, access, restore.base_sha, commit))
    if not actions:
        message = f"{restore.base} already matches the contents of {commit[:7]}, so there is nothing to restore."
        return rejected_outcome(f"{message} Nothing was changed.")
    body = {
        "branch": branch,
        "start_sha": restore.base_sha,
        "commit_message": restore.commit_message,
        "actions": actions,
    }
    response = send_write(access, attempt, "POST", "/repository/commits", body)
    if not response.ok:
        return outcomes.build_failure(access, response, f"create branch {branch} with the contents of {commit[:7]}")
    new_commit = response.json()
    sha = dig(new_commit, "id")
    parent_ids = dig(new_commit, "parent_ids") or []
    if not isinstance(sha, str) or restore.base_sha not in parent_ids:
        return outcomes.build_unconfirmed(response, "the commit")
    message = f"Created branch {branch} from {restore.base} with the contents of {commit[:7]}."
    return outcomes.build_success(
        response, message, evidence={"branch": branch, "sha": sha}, url=dig(new_commit, "web_url")
    )


def _count_newer_commits(access: ConnectionConfig, base_sha: str, head_sha: str) -> int | None:
    """Return 0 if `head_sha` descends from `base_sha`, else None. An exact count would need another request."""
    return 0 if refs.is_ancestor(access, base_sha, head_sha) else None


HANDLERS = BranchActions(
    resolve_commit=refs.resolve_sha,
    get_head_sha=refs.get_head_sha,
    get_production_branch=refs.get_production_branch,
    count_newer_commits=_count_newer_commits,
    have_same_files=refs.have_same_files,
    create_branch=create_branch,
    create_restore_branch=_create_restore_branch,
).build_handlers()
