"""Creates GitLab branches: from a tag or commit, as a backup, or with the files of an earlier commit."""

from __future__ import annotations

from functools import partial

from apps.providers.adapters.gitlab import outcomes, refs, revert_actions
from apps.providers.adapters.gitlab.client import extract_error_text, send_write
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Observation,
    ObservedState,
    Outcome,
)
from rollback_portal.sdk.outcomes import dig, rejected_outcome
from rollback_portal.sdk.shared.action_handler import ActionHandler, read_prerequisite
from rollback_portal.sdk.shared.escape_mentions import escape_code_host_text

BACKUP_BRANCH_PREFIX = "kept-by-rollback-portal"


def get_backup_branch_name(branch: str, sha: str) -> str:
    """Return the name of the backup of `branch` at a commit."""
    return f"{BACKUP_BRANCH_PREFIX}/{branch}-{sha[:12]}"


def _observe_branch_from_source(
    access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None
) -> Observation:
    """Report whether the branch exists and contains the source commit. Later commits are not drift."""
    branch, source = call.parameters["branch"], call.parameters["source"]
    source_sha, head_sha = refs.resolve_sha(access, source), refs.get_head_sha(access, branch)
    if not head_sha:
        message = f"Branch {branch} does not exist yet. {source} is at {source_sha[:7]}."
        return Observation(ObservedState.OTHER, message, {"branch": "absent", "source": source_sha})
    if refs.is_ancestor(access, source_sha, head_sha):
        return Observation(
            ObservedState.DESIRED, f"{branch} is based on {source} ({source_sha[:7]}).", {"branch": head_sha}
        )
    message = f"{branch} already exists at {head_sha[:7]} and is not based on {source} ({source_sha[:7]})."
    return Observation(ObservedState.OTHER, message, {"branch": head_sha, "source": source_sha})


def _create_from_source(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    source = call.parameters["source"]
    sha = read_prerequisite(partial(refs.resolve_sha, access, source))
    return create_branch(access, attempt, call.parameters["branch"], sha, f"{source} ({sha[:7]})")


def _observe_backup(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    branch = refs.get_target_branch(access, call)
    head_sha = refs.get_head_sha(access, branch)
    if not head_sha:
        raise AccessDeniedError(f"Cannot back up {branch}: branch not found.")
    backup_branch = get_backup_branch_name(branch, head_sha)
    if refs.get_head_sha(access, backup_branch) == head_sha:
        return Observation(
            ObservedState.DESIRED,
            f"{branch} ({head_sha[:7]}) is backed up as {backup_branch}.",
            {"head": head_sha},
        )
    return Observation(ObservedState.OTHER, f"{branch} ({head_sha[:7]}) is not backed up yet.", {"head": head_sha})


def _create_backup(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    branch = read_prerequisite(partial(refs.get_target_branch, access, call))
    head_sha = read_prerequisite(partial(refs.get_head_sha, access, branch))
    if not head_sha:
        return rejected_outcome(f"Cannot back up {branch}: branch not found. Nothing was changed.")
    return create_branch(
        access, attempt, get_backup_branch_name(branch, head_sha), head_sha, f"{branch} ({head_sha[:7]})"
    )


def create_branch(access: ConnectionConfig, attempt: AttemptContext, branch: str, sha: str, source: str) -> Outcome:
    """Create a branch. An existing branch is left untouched, wherever it points."""
    response = send_write(access, attempt, "POST", "/repository/branches", {"branch": branch, "ref": sha})
    if response.status == 400 and "already exists" in extract_error_text(access, response).lower():
        return _classify_existing_branch(access, branch, sha)
    if not response.ok:
        return outcomes.build_failure(access, response, f"create branch {branch} from {source}")
    body = response.json()
    if dig(body, "name") != branch or dig(body, "commit", "id") != sha:
        return outcomes.build_unconfirmed(response, f"branch {branch} at {sha[:7]}")
    message = f"Created branch {branch} from {source}."
    return outcomes.build_success(response, message, evidence={"branch": branch, "sha": sha}, url=dig(body, "web_url"))


def _classify_existing_branch(access: ConnectionConfig, branch: str, sha: str) -> Outcome:
    """Handle "Branch already exists": success if it is at the commit, otherwise an operator decides."""
    head_sha = read_prerequisite(partial(refs.get_head_sha, access, branch))
    if head_sha == sha:
        return outcomes.build_already_applied(
            f"Branch {branch} already exists at {sha[:7]}.", {"branch": branch, "sha": sha}
        )
    message = f"Branch {branch} already exists at {head_sha[:7]} instead of {sha[:7]} and was not changed."
    return rejected_outcome(f"{message} Choose another name, or review the existing branch.", needs_operator=True)


def _observe_restore_branch(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    branch = call.parameters["branch"]
    commit = refs.resolve_sha(access, call.parameters["commit"])
    head_sha = refs.get_head_sha(access, branch)
    if not head_sha:
        message = f"Branch {branch} does not exist yet. It will be created with the contents of {commit[:7]}."
        return Observation(ObservedState.OTHER, message, {"branch": "absent", "commit": commit})
    if refs.have_same_files(access, head_sha, commit):
        return Observation(
            ObservedState.DESIRED, f"{branch} matches the contents of {commit[:7]}.", {"branch": head_sha}
        )
    message = f"{branch} already exists at {head_sha[:7]}, and its contents differ from {commit[:7]}."
    return Observation(ObservedState.OTHER, message, {"branch": head_sha, "commit": commit})


def _create_restore_branch(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """In one request, branch off the production head and commit the earlier commit's files."""
    branch = call.parameters["branch"]
    commit = read_prerequisite(partial(refs.resolve_sha, access, call.parameters["commit"]))
    base = read_prerequisite(partial(refs.get_production_branch, access))
    base_sha = read_prerequisite(partial(refs.get_head_sha, access, base))
    if not base_sha:
        return rejected_outcome(f"Base branch {base} not found. Nothing was changed.")
    if read_prerequisite(partial(refs.get_head_sha, access, branch)):
        message = f"Branch {branch} already exists, and its contents differ from {commit[:7]}. Nothing was changed."
        return rejected_outcome(f"{message} Choose another name.", needs_operator=True)
    actions = read_prerequisite(partial(revert_actions.build_actions, access, base_sha, commit))
    if not actions:
        return rejected_outcome(
            f"{base} already matches the contents of {commit[:7]}, so there is nothing to restore. Nothing was changed."
        )
    body = {
        "branch": branch,
        "start_sha": base_sha,
        "commit_message": (f"Roll back to {commit[:7]}\n\n{escape_code_host_text(attempt.reason)}\n\n{attempt.marker}"),
        "actions": actions,
    }
    response = send_write(access, attempt, "POST", "/repository/commits", body)
    if not response.ok:
        return outcomes.build_failure(access, response, f"create branch {branch} with the contents of {commit[:7]}")
    new_commit = response.json()
    if not isinstance(sha := dig(new_commit, "id"), str) or base_sha not in (dig(new_commit, "parent_ids") or []):
        return outcomes.build_unconfirmed(response, "the commit")
    message = f"Created branch {branch} from {base} with the contents of {commit[:7]}."
    return outcomes.build_success(
        response, message, evidence={"branch": branch, "sha": sha}, url=dig(new_commit, "web_url")
    )


FROM_SOURCE_HANDLER = ActionHandler(_observe_branch_from_source, _create_from_source)
BACKUP_HANDLER = ActionHandler(_observe_backup, _create_backup)
RESTORE_HANDLER = ActionHandler(_observe_restore_branch, _create_restore_branch)
