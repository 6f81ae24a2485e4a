"""The actions that create a branch: from a tag or commit, as a backup, or with the files of an earlier commit."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
)
from rollback_portal.sdk.outcomes import rejected_outcome
from rollback_portal.sdk.shared.action_handler import ActionHandler, read_prerequisite
from rollback_portal.sdk.shared.escape_mentions import escape_code_host_text
from rollback_portal.text import format_count

BACKUP_BRANCH_PREFIX = "kept-by-rollback-portal"


@dataclass(frozen=True)
class RestoreBranch:
    """A new branch `name`, with one commit on top of `base` that restores the files of `commit`."""

    name: str
    commit: str
    base: str
    base_sha: str
    commit_message: str


def get_backup_branch_name(branch: str, sha: str) -> str:
    """Return the name of the backup of `branch` at a commit."""
    return f"{BACKUP_BRANCH_PREFIX}/{branch}-{sha[:12]}"


def classify_existing_branch(branch: str, head_sha: str, expected_sha: str) -> Outcome:
    """Handle "already exists": success if the branch is at the expected commit, otherwise an operator decides."""
    if head_sha == expected_sha:
        message = f"Branch {branch} already exists at {head_sha[:7]}."
        return Outcome(OutcomeKind.SUCCEEDED, message, evidence={"branch": branch, "sha": head_sha})
    message = f"Branch {branch} already exists at {head_sha[:7]} instead of {expected_sha[:7]} and was not changed."
    return rejected_outcome(f"{message} Choose another name, or review the existing branch.", needs_operator=True)


@dataclass(frozen=True)
class BranchActions:
    """Implements the branch actions with one code host's requests. The reads raise ProviderError."""

    resolve_commit: Callable[[ConnectionConfig, str], str]  # the full SHA of a tag or an abbreviated SHA
    get_head_sha: Callable[[ConnectionConfig, str], str]  # "" if the branch does not exist
    get_production_branch: Callable[[ConnectionConfig], str]
    count_newer_commits: Callable[[ConnectionConfig, str, str], int | None]  # None if the first is not an ancestor
    have_same_files: Callable[[ConnectionConfig, str, str], bool]
    create_branch: Callable[[ConnectionConfig, AttemptContext, str, str, str], Outcome]  # name, SHA, source label
    create_restore_branch: Callable[[ConnectionConfig, AttemptContext, RestoreBranch], Outcome]

    def build_handlers(self) -> dict[str, ActionHandler]:
        """Return the handlers by action name."""
        return {
            "create_branch": ActionHandler(self._observe_from_source, self._apply_from_source),
            "keep_branch": ActionHandler(self._observe_backup, self._apply_backup),
            "restore_branch": ActionHandler(self._observe_restore, self._apply_restore),
        }

    def _observe_from_source(
        self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None
    ) -> Observation:
        """Report DESIRED if the branch contains the source commit, even with later commits on top, and else OTHER."""
        branch = call.parameters["branch"]
        source = call.parameters["source"]
        source_sha = self.resolve_commit(access, source)
        head_sha = self.get_head_sha(access, branch)
        if not head_sha:
            summary = f"Branch {branch} does not exist yet. {source} is at {source_sha[:7]}."
            return Observation(ObservedState.OTHER, summary, {"branch": "absent", "source": source_sha})
        newer_count = self.count_newer_commits(access, source_sha, head_sha)
        if newer_count is None:  # the source commit is not an ancestor of the branch
            summary = f"{branch} already exists at {head_sha[:7]} and is not based on {source} ({source_sha[:7]})."
            return Observation(ObservedState.OTHER, summary, {"branch": head_sha, "source": source_sha})
        newer_note = f", plus {format_count(newer_count, 'newer commit')}" if newer_count else ""
        summary = f"{branch} is based on {source} ({source_sha[:7]}){newer_note}."
        return Observation(ObservedState.DESIRED, summary, {"branch": head_sha})

    def _apply_from_source(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        source = call.parameters["source"]
        sha = read_prerequisite(partial(self.resolve_commit, access, source))
        return self.create_branch(access, attempt, call.parameters["branch"], sha, f"{source} ({sha[:7]})")

    def _observe_backup(
        self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None
    ) -> Observation:
        """Report whether a backup branch exists at the branch's current head (DESIRED) or not yet (OTHER)."""
        branch = call.parameters.get("branch") or self.get_production_branch(access)
        head_sha = self.get_head_sha(access, branch)
        if not head_sha:  # AccessDeniedError is for any failed read that a retry cannot fix
            raise AccessDeniedError(f"Cannot back up {branch}: branch not found.")
        backup_branch = get_backup_branch_name(branch, head_sha)
        if self.get_head_sha(access, backup_branch) == head_sha:
            summary = f"{branch} ({head_sha[:7]}) is backed up as {backup_branch}."
            return Observation(ObservedState.DESIRED, summary, {"head": head_sha})
        return Observation(ObservedState.OTHER, f"{branch} ({head_sha[:7]}) is not backed up yet.", {"head": head_sha})

    def _apply_backup(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        """Create a backup branch at the current head of the given branch, or of the production branch."""
        branch = call.parameters.get("branch") or read_prerequisite(partial(self.get_production_branch, access))
        head_sha = read_prerequisite(partial(self.get_head_sha, access, branch))
        if not head_sha:
            return rejected_outcome(f"Cannot back up {branch}: branch not found. Nothing was changed.")
        backup_branch = get_backup_branch_name(branch, head_sha)
        return self.create_branch(access, attempt, backup_branch, head_sha, f"{branch} ({head_sha[:7]})")

    def _observe_restore(
        self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None
    ) -> Observation:
        """Report whether the branch has the same files as the commit to restore (DESIRED) or not yet (OTHER)."""
        branch = call.parameters["branch"]
        commit = self.resolve_commit(access, call.parameters["commit"])
        head_sha = self.get_head_sha(access, branch)
        if not head_sha:
            summary = f"Branch {branch} does not exist yet. It will be created with the contents of {commit[:7]}."
            return Observation(ObservedState.OTHER, summary, {"branch": "absent", "commit": commit})
        if self.have_same_files(access, head_sha, commit):
            summary = f"{branch} matches the contents of {commit[:7]}."
            return Observation(ObservedState.DESIRED, summary, {"branch": head_sha})
        summary = f"{branch} already exists at {head_sha[:7]}, and its contents differ from {commit[:7]}."
        return Observation(ObservedState.OTHER, summary, {"branch": head_sha, "commit": commit})

    def _apply_restore(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        """Create a branch on top of the production branch, with one commit that restores an earlier commit's files."""
        branch = call.parameters["branch"]
        # read_prerequisite() reports a failed read as "nothing was sent", since no write has happened yet.
        commit = read_prerequisite(partial(self.resolve_commit, access, call.parameters["commit"]))
        base = read_prerequisite(partial(self.get_production_branch, access))
        base_sha = read_prerequisite(partial(self.get_head_sha, access, base))
        if not base_sha:
            return rejected_outcome(f"Base branch {base} not found. Nothing was changed.")
        existing_head_sha = read_prerequisite(partial(self.get_head_sha, access, branch))
        if existing_head_sha:  # if its contents matched, the step would already have been observed as complete
            message = f"Branch {branch} already exists, and its contents differ from {commit[:7]}. Nothing was changed."
            return rejected_outcome(f"{message} Choose another name.", needs_operator=True)
        commit_message = f"Roll back to {commit[:7]}\n\n{escape_code_host_text(attempt.reason)}\n\n{attempt.marker}"
        restore = RestoreBranch(branch, commit, base, base_sha, commit_message)
        return self.create_restore_branch(access, attempt, restore)
