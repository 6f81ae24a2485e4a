"""Force-resets a branch to an earlier commit, with a preview of lost commits and blocking rules."""

from __future__ import annotations

from datetime import UTC, datetime
from functools import partial
from urllib.parse import quote

from rollback_portal.adapters.github import outcomes, refs
from rollback_portal.adapters.github.client import API, get_json, get_json_or_none, get_repository_path, paginate
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    DestructivePreview,
    Observation,
    ObservedState,
    Outcome,
    ProviderError,
)
from rollback_portal.sdk.outcomes import dig, rejected_outcome
from rollback_portal.sdk.shared.action_handler import ActionHandler, read_prerequisite
from rollback_portal.sdk.shared.code_host_branches import get_backup_branch_name
from rollback_portal.text import format_count

BLOCKING_RULES = {
    "non_fast_forward": "blocks force pushes",
    "update": "restricts updates to its bypass list",
    "pull_request": "requires a pull request for every change",
}
BYPASS_MODES = ("always", "exempt")


def _observe_reset(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    """Report whether the branch is at the commit.

    The head SHA is reported so that any new push counts as drift: approvers accepted the loss of specific commits.
    """
    branch = refs.get_target_branch(access, call)
    commit = refs.resolve_commit(access, call.parameters["commit"])
    head_sha = refs.get_head_sha(access, branch)
    if not head_sha:
        raise AccessDeniedError(f"Branch {branch} not found.")
    if head_sha == commit:
        return Observation(ObservedState.DESIRED, f"{branch} is at {commit[:7]}.", {"head": head_sha})
    return Observation(ObservedState.OTHER, f"{branch} is at {head_sha[:7]}, not {commit[:7]}.", {"head": head_sha})


def _reset_branch(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Force-move the branch, but only if a backup branch points to its current head."""
    branch = read_prerequisite(partial(refs.get_target_branch, access, call))
    commit = read_prerequisite(partial(refs.resolve_commit, access, call.parameters["commit"]))
    head_sha = read_prerequisite(partial(refs.get_head_sha, access, branch))
    if not head_sha:
        return rejected_outcome(f"Branch {branch} not found. Nothing was changed.")
    if head_sha == commit:
        return outcomes.already_applied(f"{branch} is already at {commit[:7]}.", {"branch": branch, "sha": commit})

    backup_branch = get_backup_branch_name(branch, head_sha)
    backup_sha = read_prerequisite(partial(refs.get_head_sha, access, backup_branch))
    if backup_sha != head_sha:
        message = (
            f"{branch} has no backup at its current commit ({head_sha[:7]}): branch {backup_branch} is "
            "missing. Nothing was changed."
        )
        return rejected_outcome(f"{message} Run “keep_branch” immediately before this step.", needs_operator=True)

    body = {"sha": commit, "force": True}
    path = f"{get_repository_path(access)}/git/refs/heads/{quote(branch)}"
    response = API.mutate(access, attempt, "PATCH", path, body=body)
    success_message = (
        f"Reset {branch} from {head_sha[:7]} to {commit[:7]}. The previous commits are saved in {backup_branch}."
    )
    operation = f"force-reset {branch} to {commit[:7]} (the branch may be protected)"
    return outcomes.classify_ref_response(access, response, branch, commit, operation, success_message)


def preview_reset(access: ConnectionConfig, call: ActionCall) -> DestructivePreview:
    """Preview the commits that would be lost, the backup branch and any blockers. Raises ProviderError."""
    branch = refs.get_target_branch(access, call)
    head_sha = refs.get_head_sha(access, branch)
    if not head_sha:
        return DestructivePreview(loses="", safety_copy="", refusals=(f"Branch {branch} not found on GitHub.",))
    try:
        commit = refs.resolve_commit(access, call.parameters["commit"])
    except AccessDeniedError as error:
        return DestructivePreview(loses="", safety_copy="", refusals=(str(error),))
    comparison = refs.compare(access, commit, head_sha)  # `ahead` counts the branch's commits that would be lost
    return DestructivePreview(
        loses=_describe_loss(branch, commit, head_sha, comparison),
        safety_copy=(
            f"Branch {get_backup_branch_name(branch, head_sha)} at {head_sha[:7]}, created by an earlier "
            "“keep_branch” step."
        ),
        lost_from=comparison.first_commit_at if comparison.ahead else None,
        lost_until=datetime.now(UTC) if comparison.ahead else None,
        refusals=tuple(list_blockers(access, branch)),
    )


def list_blockers(access: ConnectionConfig, branch: str) -> list[str]:
    """Return the rules that prevent this token from resetting the branch. Raises ProviderError."""
    blockers = []
    for rule in _list_branch_rules(access, branch):
        rule_type = dig(rule, "type")
        if rule_type in BLOCKING_RULES and not _can_bypass(access, rule):
            blockers.append(f"This token cannot reset {branch} because a GitHub ruleset {BLOCKING_RULES[rule_type]}.")
    branch_details = get_json_or_none(access, f"/branches/{quote(branch)}", subject=f"Branch {branch}")
    if dig(branch_details, "protected"):
        blockers += _list_protection_blockers(access, branch)
    return list(dict.fromkeys(blockers))


def _list_branch_rules(access: ConnectionConfig, branch: str) -> list[object]:
    """Return the branch's rules. An Enterprise Server without rulesets responds with 404."""
    try:
        return list(paginate(access, f"/rules/branches/{quote(branch)}", {}, subject=f"The rules for {branch}"))
    except AccessDeniedError:
        return []  # GitHub still enforces them


def _can_bypass(access: ConnectionConfig, rule: object) -> bool:
    """Return True if the token may bypass the rule. An unreadable ruleset is assumed to apply."""
    try:
        ruleset = get_json(access, f"/rulesets/{int(dig(rule, 'ruleset_id'))}", {"includes_parents": "true"})
    except ProviderError, TypeError, ValueError:
        return False
    return dig(ruleset, "current_user_can_bypass") in BYPASS_MODES


def _list_protection_blockers(access: ConnectionConfig, branch: str) -> list[str]:
    """Return blockers from classic branch protection. If it is unreadable, GitHub rejects the push later."""
    try:
        body = get_json_or_none(
            access, f"/branches/{quote(branch)}/protection", subject=f"Branch protection for {branch}"
        )
    except AccessDeniedError:
        return []
    if dig(body, "lock_branch", "enabled"):
        return [f"{branch} is locked by branch protection. All pushes are blocked."]
    if body is None or dig(body, "allow_force_pushes", "enabled"):
        return []
    return [f"Branch protection blocks force pushes to {branch}. Ask a repository administrator to allow them."]


def _describe_loss(branch: str, commit: str, head_sha: str, comparison: refs.Comparison) -> str:
    """Describe what a reset to `commit` discards. `ahead` and `behind` are the branch's position relative to it."""
    if comparison.status == "identical":
        return f"None: {branch} is already at {commit[:7]}."
    if not comparison.ahead:
        return f"No commits: {commit[:7]} is ahead of {branch}."
    commit_count = format_count(comparison.ahead, "commit")
    message = (
        f"{commit_count} on {branch} after {commit[:7]}, up to {head_sha[:7]}. Notify anyone who has fetched "
        "the branch."
    )
    return f"{message} The reset also adds {comparison.behind} other commits." if comparison.behind else message


RESET_HANDLER = ActionHandler(_observe_reset, _reset_branch)
