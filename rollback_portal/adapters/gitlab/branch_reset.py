"""Force-resets a branch to an earlier commit, with a preview of lost commits and blocking rules.

GitLab's API cannot move a branch. Instead the branch is overwritten with a new child of the target commit that rewrites
one file unchanged, so the files are identical. Source: gitlabhq/gitlabhq lib/api/commits.rb (`force`, `start_sha`).
"""

from __future__ import annotations

from datetime import UTC, datetime
from functools import partial
from urllib.parse import quote

from rollback_portal.adapters.gitlab import outcomes, refs, revert_actions
from rollback_portal.adapters.gitlab.client import get_json_or_none, paginate, require_text, send_write
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    DestructivePreview,
    Observation,
    ObservedState,
    Outcome,
)
from rollback_portal.sdk.outcomes import dig, rejected_outcome
from rollback_portal.sdk.shared.action_handler import ActionHandler, read_prerequisite
from rollback_portal.sdk.shared.code_host_branches import get_backup_branch_name
from rollback_portal.sdk.shared.escape_mentions import escape_code_host_text
from rollback_portal.sdk.timestamps import parse_timestamp
from rollback_portal.text import format_count

REGULAR_FILE_MODES = ("100644", "100755")
MAX_DIRECTORIES_SEARCHED = 10


def _observe_reset(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    """Report whether the branch has been reset: its head is the commit, or a child of it with identical files."""
    branch = refs.get_target_branch(access, call)
    commit = refs.resolve_sha(access, call.parameters["commit"])
    head_sha = refs.get_head_sha(access, branch)
    if not head_sha:
        raise AccessDeniedError(f"Branch {branch} not found.")
    if _is_reset(access, head_sha, commit):
        return Observation(ObservedState.DESIRED, f"{branch} has been reset to {commit[:7]}.", {"head": head_sha})
    return Observation(ObservedState.OTHER, f"{branch} is at {head_sha[:7]}, not {commit[:7]}.", {"head": head_sha})


def _is_reset(access: ConnectionConfig, head_sha: str, commit: str) -> bool:
    """Return True if the head is the commit, or a direct child with identical files (what a reset creates)."""
    if head_sha == commit:
        return True
    parent_ids = dig(refs.get_commit(access, head_sha), "parent_ids")
    return parent_ids == [commit] and refs.have_same_files(access, head_sha, commit)


def _reset_branch(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Reset the branch to the commit, but only if a backup branch points to its current head."""
    # `read_prerequisite` reports a failed read as "nothing was sent", rather than as a write with an unknown outcome.
    branch = read_prerequisite(partial(refs.get_target_branch, access, call))
    commit = read_prerequisite(partial(refs.resolve_sha, access, call.parameters["commit"]))
    head_sha = read_prerequisite(partial(refs.get_head_sha, access, branch))
    if not head_sha:
        return rejected_outcome(f"Branch {branch} not found. Nothing was changed.")
    if read_prerequisite(partial(_is_reset, access, head_sha, commit)):
        return outcomes.build_already_applied(
            f"{branch} has already been reset to {commit[:7]}.", {"branch": branch, "sha": head_sha}
        )

    backup_branch = get_backup_branch_name(branch, head_sha)
    backup_sha = read_prerequisite(partial(refs.get_head_sha, access, backup_branch))
    if backup_sha != head_sha:
        message = (
            f"{branch} has no backup at its current commit ({head_sha[:7]}): branch {backup_branch} is "
            "missing. Nothing was changed."
        )
        return rejected_outcome(f"{message} Run “keep_branch” immediately before this step.", needs_operator=True)

    body = _build_reset_commit(access, attempt, branch, commit)
    response = send_write(access, attempt, "POST", "/repository/commits", body)
    if not response.ok:
        return outcomes.build_failure(
            access, response, f"force-reset {branch} to {commit[:7]} (the branch may be protected)"
        )
    new_commit = response.json()
    sha = dig(new_commit, "id")
    if dig(new_commit, "parent_ids") != [commit] or not isinstance(sha, str):
        return outcomes.build_unconfirmed(response, f"a commit whose parent is {commit[:7]}")
    message = f"Reset {branch} from {head_sha[:7]} to {commit[:7]}. The previous commits are saved in {backup_branch}."
    return outcomes.build_success(
        response, message, evidence={"branch": branch, "sha": sha}, url=dig(new_commit, "web_url")
    )


def _build_reset_commit(
    access: ConnectionConfig, attempt: AttemptContext, branch: str, commit: str
) -> dict[str, object]:
    """Return the request body that overwrites the branch with a child of `commit` that changes no files.

    GitLab's API cannot move a branch to an existing commit.
    """
    noop_action = read_prerequisite(partial(_build_noop_action, access, commit))
    return {
        "branch": branch,
        "start_sha": commit,
        "force": True,
        "commit_message": f"Reset to {commit[:7]}\n\n{escape_code_host_text(attempt.reason)}\n\n{attempt.marker}",
        "actions": [noop_action],
    }


def _build_noop_action(access: ConnectionConfig, commit: str) -> dict[str, object]:
    """Return an action that rewrites one file unchanged, because GitLab rejects a commit without actions."""
    if not (path := _find_regular_file(access, commit)):
        raise AccessDeniedError(f"{_describe_missing_file(commit)} Nothing was changed.")
    content = revert_actions.get_file_content(access, path, commit)
    return {"action": "update", "file_path": path, "encoding": "base64", "content": content}


def _find_regular_file(access: ConnectionConfig, commit: str) -> str:
    """Return the path of any regular file in the commit, or "". Raises ProviderError.

    Directories are listed one at a time, because a recursive listing returns every directory before the first file.
    """
    directories: list[str | None] = [None]  # None is the repository root
    for _ in range(MAX_DIRECTORIES_SEARCHED):
        directory = directories.pop()
        query = {"ref": commit, "path": directory}
        for entry in paginate(access, "/repository/tree", query, "The commit's file list"):
            if dig(entry, "mode") in REGULAR_FILE_MODES:
                return require_text(entry, "path")
            if dig(entry, "type") == "tree":
                directories.append(require_text(entry, "path"))
        if not directories:
            break
    return ""


def _describe_missing_file(commit: str) -> str:
    return f"No regular file found in commit {commit[:7]}. GitLab needs one to create the reset commit."


def preview_reset(access: ConnectionConfig, call: ActionCall) -> DestructivePreview:
    """Preview the commits that would be lost, the backup branch and any blockers. Raises ProviderError."""
    branch = refs.get_target_branch(access, call)
    head_sha = refs.get_head_sha(access, branch)
    if not head_sha:
        return DestructivePreview(loses="", safety_copy="", refusals=(f"Branch {branch} not found on GitLab.",))
    try:
        commit = refs.resolve_sha(access, call.parameters["commit"])
    except AccessDeniedError as error:
        return DestructivePreview(loses="", safety_copy="", refusals=(str(error),))
    lost_commits = dig(refs.compare(access, base=commit, tip=head_sha), "commits")  # oldest first
    first_date = dig(lost_commits, 0, "committed_date")
    refusals = list_blockers(access, branch)
    # GitLab's API can only reset a branch by creating a commit, and that commit must write at least one file.
    if not _find_regular_file(access, commit):
        refusals.append(_describe_missing_file(commit))
    return DestructivePreview(
        loses=_describe_loss(branch, commit, head_sha, len(lost_commits)),
        safety_copy=(
            f"Branch {get_backup_branch_name(branch, head_sha)} at {head_sha[:7]}, created by an earlier "
            "“keep_branch” step."
        ),
        lost_from=parse_timestamp(first_date) if isinstance(first_date, str) else None,
        lost_until=datetime.now(UTC) if lost_commits else None,
        refusals=tuple(refusals),
    )


def list_blockers(access: ConnectionConfig, branch: str) -> list[str]:
    """Return the reasons why this token cannot reset the branch. Raises ProviderError."""
    path = f"/repository/branches/{quote(branch, safe='')}"
    branch_details = get_json_or_none(access, path, subject=f"Branch {branch}")
    if not dig(branch_details, "protected"):
        return []
    protection = get_json_or_none(
        access, f"/protected_branches/{quote(branch, safe='')}", subject=f"Branch protection for {branch}"
    )
    if dig(branch_details, "can_push") is False:
        return [f"{branch} is protected, and the token's user does not have push access."]
    if dig(protection, "allow_force_push"):
        return []
    return [f"Branch protection blocks force pushes to {branch}. Ask a project maintainer to allow them."]


def _describe_loss(branch: str, commit: str, head_sha: str, count: int) -> str:
    """Tell approvers what is lost by resetting `branch` to `commit`, which discards `count` commits."""
    if not count:
        return f"No commits: {commit[:7]} already includes every commit on {branch}."
    count_text = format_count(count, "commit")
    return (
        f"{count_text} on {branch} after {commit[:7]}, up to {head_sha[:7]}. Notify anyone who has fetched the branch."
    )


RESET_HANDLER = ActionHandler(_observe_reset, _reset_branch)
