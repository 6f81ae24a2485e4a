"""Creates GitHub branches: from a tag or commit, as a backup, or with the files of an earlier commit."""

from __future__ import annotations

from functools import partial

from apps.providers.adapters.github import outcomes, refs
from apps.providers.adapters.github.client import API, extract_error_text, get_repository_path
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
from rollback_portal.sdk.shared.partial_changes import continue_after_change

BACKUP_BRANCH_PREFIX = "kept-by-rollback-portal"


def get_backup_branch_name(branch: str, sha: str) -> str:
    """Return the name of the backup of `branch` at a commit."""
    return f"{BACKUP_BRANCH_PREFIX}/{branch}-{sha[:12]}"


def _observe_branch_from_source(
    access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None
) -> Observation:
    """Report whether the branch exists and contains the source commit. Later commits are not drift."""
    branch, source = call.parameters["branch"], call.parameters["source"]
    source_sha, head_sha = refs.resolve_commit(access, source), refs.get_head_sha(access, branch)
    if not head_sha:
        summary = f"Branch {branch} does not exist yet. {source} is at {source_sha[:7]}."
        return Observation(ObservedState.OTHER, summary, {"branch": "absent", "source": source_sha})
    comparison = refs.compare(access, source_sha, head_sha)
    if comparison.status in ("identical", "ahead"):
        noun = "commit" if comparison.ahead == 1 else "commits"
        ahead_note = f", plus {comparison.ahead} newer {noun}" if comparison.ahead else ""
        return Observation(
            ObservedState.DESIRED,
            f"{branch} is based on {source} ({source_sha[:7]}){ahead_note}.",
            {"branch": head_sha},
        )
    summary = f"{branch} already exists at {head_sha[:7]} and is not based on {source} ({source_sha[:7]})."
    return Observation(ObservedState.OTHER, summary, {"branch": head_sha, "source": source_sha})


def _create_from_source(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    source = call.parameters["source"]
    sha = read_prerequisite(partial(refs.resolve_commit, access, source))
    return _create_branch(access, attempt, call.parameters["branch"], sha, f"{source} ({sha[:7]})")


def _observe_backup(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    branch = _get_target_branch(access, call)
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
    branch = read_prerequisite(partial(_get_target_branch, access, call))
    head_sha = read_prerequisite(partial(refs.get_head_sha, access, branch))
    if not head_sha:
        return rejected_outcome(f"Cannot back up {branch}: branch not found. Nothing was changed.")
    return _create_branch(
        access, attempt, get_backup_branch_name(branch, head_sha), head_sha, f"{branch} ({head_sha[:7]})"
    )


def _create_branch(access: ConnectionConfig, attempt: AttemptContext, branch: str, sha: str, source: str) -> Outcome:
    """Create a branch. An existing branch is left untouched, wherever it points."""
    body = {"ref": f"refs/heads/{branch}", "sha": sha}
    response = API.mutate(access, attempt, "POST", f"{get_repository_path(access)}/git/refs", body=body)
    if response.status == 422 and "already exists" in extract_error_text(access, response).lower():
        return _classify_existing_branch(access, branch, sha)
    operation = f"create branch {branch} from {source}"
    return outcomes.classify_ref_response(
        access, response, branch, sha, operation, f"Created branch {branch} from {source}."
    )


def _classify_existing_branch(access: ConnectionConfig, branch: str, sha: str) -> Outcome:
    """Handle "Reference already exists": success if it is at the commit, otherwise an operator decides."""
    head_sha = read_prerequisite(partial(refs.get_head_sha, access, branch))
    if head_sha == sha:
        return outcomes.already_applied(f"Branch {branch} already exists at {sha[:7]}.", {"branch": branch, "sha": sha})
    message = f"Branch {branch} already exists at {head_sha[:7]} instead of {sha[:7]} and was not changed."
    return rejected_outcome(f"{message} Choose another name, or review the existing branch.", needs_operator=True)


def _observe_restore_branch(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    branch = call.parameters["branch"]
    commit = refs.resolve_commit(access, call.parameters["commit"])
    head_sha = refs.get_head_sha(access, branch)
    if not head_sha:
        summary = f"Branch {branch} does not exist yet. It will be created with the contents of {commit[:7]}."
        return Observation(ObservedState.OTHER, summary, {"branch": "absent", "commit": commit})
    if refs.get_tree_sha(access, head_sha) == refs.get_tree_sha(access, commit):
        return Observation(
            ObservedState.DESIRED, f"{branch} matches the contents of {commit[:7]}.", {"branch": head_sha}
        )
    summary = f"{branch} already exists at {head_sha[:7]}, and its contents differ from {commit[:7]}."
    return Observation(ObservedState.OTHER, summary, {"branch": head_sha, "commit": commit})


def _create_restore_branch(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Commit the earlier tree on top of the production branch, then create a branch at that commit.

    An unreferenced commit has no effect, so both requests can safely be retried.
    """
    branch = call.parameters["branch"]
    commit = read_prerequisite(partial(refs.resolve_commit, access, call.parameters["commit"]))
    base = read_prerequisite(partial(refs.get_production_branch, access))
    base_sha = read_prerequisite(partial(refs.get_head_sha, access, base))
    if not base_sha:
        return rejected_outcome(f"Base branch {base} not found. Nothing was changed.")
    tree = read_prerequisite(partial(refs.get_tree_sha, access, commit))
    if read_prerequisite(partial(refs.get_head_sha, access, branch)):
        error_message = (
            f"Branch {branch} already exists, and its contents differ from {commit[:7]}. Nothing was changed."
        )
        return rejected_outcome(f"{error_message} Choose another name.", needs_operator=True)
    message = f"Roll back to {commit[:7]}\n\n{escape_code_host_text(attempt.reason)}\n\n{attempt.marker}"
    body = {"message": message, "tree": tree, "parents": [base_sha]}
    response = API.mutate(access, attempt, "POST", f"{get_repository_path(access)}/git/commits", body=body)
    if not response.ok:
        return outcomes.classify_failure(access, response, f"create a commit with the contents of {commit[:7]}")
    new_commit = response.json()
    if not isinstance(sha := dig(new_commit, "sha"), str) or dig(new_commit, "tree", "sha") != tree:
        return outcomes.unconfirmed(response, "the commit")
    return continue_after_change(
        f"Commit {sha[:7]} was created but is not on any branch.",
        lambda: _create_branch(access, attempt, branch, sha, f"{base} with the contents of {commit[:7]}"),
    )


def _get_target_branch(access: ConnectionConfig, call: ActionCall) -> str:
    return str(call.parameters.get("branch") or refs.get_production_branch(access))


FROM_SOURCE_HANDLER = ActionHandler(_observe_branch_from_source, _create_from_source)
BACKUP_HANDLER = ActionHandler(_observe_backup, _create_backup)
RESTORE_HANDLER = ActionHandler(_observe_restore_branch, _create_restore_branch)
