"""Open and revert GitLab merge requests. The attempt's marker identifies them on a retry.

A revert takes three requests (create a branch, commit the revert, open the merge request) because the API has no single
endpoint for it. If an attempt is interrupted, the next one resumes with the existing branch.

Sources: GitLab's OpenAPI document (merge_requests, commits/{sha}/revert), gitlabhq/gitlabhq lib/api/commits.rb.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import partial
from typing import Any
from urllib.parse import quote

from rollback_portal.adapters.gitlab import branches, outcomes, refs
from rollback_portal.adapters.gitlab.client import get_json, paginate, send_write
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
    ProviderError,
)
from rollback_portal.sdk.http_client import NotSentError, ResponseLostError
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.shared.action_handler import ActionHandler, read_prerequisite
from rollback_portal.sdk.shared.escape_mentions import escape_code_host_text
from rollback_portal.sdk.shared.partial_changes import continue_after_change
from rollback_portal.sdk.shared.titles import fit_title

MAX_TITLE_LENGTH = 255
REVERT_CONFLICT_STATUS = 400


def get_merge_request(access: ConnectionConfig, number: int) -> object:
    """Return a merge request by its `iid`. Raises ProviderError."""
    body = get_json(access, f"/merge_requests/{number}", subject=f"Merge request !{number}")
    if dig(body, "iid") != number:
        raise ProviderError(f"Unexpected response from GitLab: expected merge request !{number}.")
    return body


def find_for_branch(access: ConnectionConfig, branch: str, state: str = "opened") -> object:
    """Return the latest merge request with this source branch, or None. Raises ProviderError."""
    query = {"source_branch": branch, "state": state, "order_by": "created_at", "sort": "desc"}
    for merge_request in _iter_own_merge_requests(access, query):
        if dig(merge_request, "source_branch") == branch:
            return merge_request
    return None


def find_revert(access: ConnectionConfig, number: int, attempt: AttemptContext | None) -> object:
    """Return the latest open or merged merge request that reverts merge request `number`, or None.

    Its description has either the attempt's unique marker, or a phrase such as "Reverts group/project!12".
    """
    reference_pattern = re.compile(rf"\breverts?\s+(?:merge request\s+)?(?:[\w./-]+)?!{number}\b", re.IGNORECASE)
    query = {"state": "all", "order_by": "created_at", "sort": "desc"}
    for merge_request in _iter_own_merge_requests(access, query):
        description = str(dig(merge_request, "description") or "")
        has_marker = attempt is not None and attempt.marker in description
        is_open_or_merged = dig(merge_request, "state") in ("opened", "locked", "merged")
        if (has_marker or reference_pattern.search(description)) and is_open_or_merged:
            return merge_request
    return None


def _iter_own_merge_requests(access: ConnectionConfig, query: Mapping[str, str]) -> Iterator[object]:
    """Yield the matching merge requests except those from forks, which anyone can open with any text or branch."""
    for merge_request in paginate(access, "/merge_requests", query, "The merge request list"):
        if dig(merge_request, "source_project_id") == dig(merge_request, "target_project_id"):
            yield merge_request


def get_merged_sha(access: ConnectionConfig, merge_request: object) -> str:
    """Return the SHA of the single commit that merged a merge request.

    If it was merged as several commits without a merge commit, raises AccessDeniedError so that it is not retried.
    """
    if sha := dig(merge_request, "merge_commit_sha") or dig(merge_request, "squash_commit_sha"):
        return str(sha)
    number = dig(merge_request, "iid")
    commits = list(paginate(access, f"/merge_requests/{number}/commits", {}, f"The commits in !{number}"))
    if len(commits) != 1:
        message = (
            f"!{number} was merged as {len(commits)} commits without a merge commit, and GitLab can only revert "
            "one commit at a time."
        )
        raise AccessDeniedError(f"{message} Use “restore_branch” with the last commit before the merge.")
    return str(dig(commits, 0, "id"))


def _observe_revert(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    """Report whether a merge request that reverts the given one exists. It need not be merged yet."""
    number = int(call.parameters["pull_request"])
    original = get_merge_request(access, number)
    if dig(original, "state") != "merged":
        raise AccessDeniedError(f"Cannot revert merge request !{number} because it is not merged.")
    identity = {"reverted": "no", "merged_as": get_merged_sha(access, original)}
    revert = find_revert(access, number, attempt)
    if revert is None:
        summary = f"No merge request reverts !{number} ({sanitise_text(dig(original, 'title'))}) yet."
        return Observation(ObservedState.OTHER, summary, identity)
    summary = f"Merge request !{dig(revert, 'iid')} ({dig(revert, 'state')}) reverts !{number}."
    return Observation(
        ObservedState.DESIRED,
        summary,
        identity={**identity, "reverted": "yes"},
        readings={"page": str(dig(revert, "web_url"))},
    )


def _apply_revert(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Commit the revert on a new branch and open a merge request for it, without merging."""
    number = int(call.parameters["pull_request"])
    original = read_prerequisite(partial(get_merge_request, access, number))
    sha = read_prerequisite(partial(get_merged_sha, access, original))
    target_branch = str(dig(original, "target_branch"))
    branch = f"revert-{number}-{sha[:8]}"
    branch_outcome = _prepare_revert_branch(access, attempt, branch, target_branch, sha, number)
    if branch_outcome.kind is not OutcomeKind.SUCCEEDED:
        return branch_outcome

    title = f"Revert “{sanitise_text(dig(original, 'title'))}”"
    reference = dig(original, "references", "full") or f"!{number}"
    description = f"Reverts {reference}\n\n{escape_code_host_text(attempt.reason)}"
    operation = f"open a merge request that reverts !{number}"
    return continue_after_change(  # a failure from here on is reported as a partial change
        f"Branch {branch} contains the revert commit.",
        lambda: _create_merge_request(
            access, attempt, branch, target_branch, escape_code_host_text(title), description, operation
        ),
    )


def _prepare_revert_branch(
    access: ConnectionConfig, attempt: AttemptContext, branch: str, target_branch: str, sha: str, number: int
) -> Outcome:
    """Create `branch` with a commit that reverts `sha`, the commit that merged merge request `number`.

    A branch or commit left by an earlier attempt is reused.
    """
    head_sha = read_prerequisite(partial(refs.get_head_sha, access, branch))
    if not head_sha:
        base_sha = read_prerequisite(partial(refs.get_head_sha, access, target_branch))
        branch_outcome = branches.create_branch(access, attempt, branch, base_sha, f"{target_branch} ({base_sha[:7]})")
        if branch_outcome.kind is not OutcomeKind.SUCCEEDED:
            return branch_outcome
    else:
        head_commit = read_prerequisite(partial(refs.get_commit, access, head_sha))
        if _is_revert_commit(head_commit, sha, number):
            return outcomes.build_already_applied(f"Branch {branch} already contains the revert commit.")

    # The branch now exists, so a failure is reported as a partial change.
    outcome = continue_after_change(
        f"Branch {branch} was created.", lambda: _commit_revert(access, attempt, branch, sha)
    )
    if outcome.status != REVERT_CONFLICT_STATUS or outcome.cause is None:
        return outcome

    # The revert conflicts, so the new branch is of no use.
    cleanup_note = _delete_branch(access, attempt, branch)  # empty on success
    is_branch_left_behind = bool(cleanup_note)
    error_text = outcome.cause.provider_message
    message = (
        f"GitLab could not revert {sha[:7]}: “{error_text}”. Production was not changed.{cleanup_note} Revert the "
        "commit manually, or use “restore_branch”."
    )
    return replace(outcome, message=message, needs_operator=True, partial=is_branch_left_behind)


def _commit_revert(access: ConnectionConfig, attempt: AttemptContext, branch: str, sha: str) -> Outcome:
    path = f"/repository/commits/{sha}/revert"
    response = send_write(access, attempt, "POST", path, {"branch": branch})
    if response.ok and isinstance(dig(response.json(), "id"), str):
        return outcomes.build_success(response, f"Reverted {sha[:7]} on {branch}.")
    if response.ok:
        return outcomes.build_unconfirmed(response, "a commit")
    return outcomes.build_failure(access, response, f"revert {sha[:7]} on branch {branch}")


def _is_revert_commit(commit: object, sha: str, number: int) -> bool:
    """Return True if the commit message names `sha` or its merge request as reverted."""
    match = re.search(r"This reverts (?:commit|merge request) (\S+)", str(dig(commit, "message") or ""))
    return match is not None and (match[1].startswith(sha) or match[1].endswith(f"!{number}"))


def _delete_branch(access: ConnectionConfig, attempt: AttemptContext, branch: str) -> str:
    """Delete the unused revert branch. Return a note for the operator if that fails, otherwise ""."""
    try:
        response = send_write(access, attempt, "DELETE", f"/repository/branches/{quote(branch, safe='')}")
        deleted = response.status in (204, 404)
    except NotSentError, ResponseLostError:
        deleted = False
    return "" if deleted else f" Could not delete the unused branch {branch}. Delete it manually."


def _observe_open(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    branch = call.parameters["branch"]
    merge_request = find_for_branch(access, branch)
    if merge_request is None:
        return Observation(
            ObservedState.OTHER, f"No open merge request for {branch}.", identity={"merge_request": "none"}
        )
    summary = f"Found merge request !{dig(merge_request, 'iid')} ({dig(merge_request, 'state')}) for {branch}."
    return Observation(ObservedState.DESIRED, summary, identity={"merge_request": dig(merge_request, "iid")})


def _apply_open(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    branch = call.parameters["branch"]
    title = escape_code_host_text(call.parameters["title"])
    target_branch = read_prerequisite(partial(refs.get_production_branch, access))
    description = escape_code_host_text(str(call.parameters.get("text") or attempt.reason))
    return _create_merge_request(
        access, attempt, branch, target_branch, title, description, f"open a merge request for {branch}"
    )


def _create_merge_request(
    access: ConnectionConfig,
    attempt: AttemptContext,
    branch: str,
    target_branch: str,
    title: str,
    description: str,
    operation: str,
) -> Outcome:
    """Open a merge request. If one is already open for the branch (HTTP 409), report that one as success."""
    title, description = fit_title(title, description, MAX_TITLE_LENGTH)
    body = {"source_branch": branch, "target_branch": target_branch, "title": title}
    body["description"] = f"{description}\n\n<!-- {attempt.marker} -->"  # a hidden ID, to find it again later
    response = send_write(access, attempt, "POST", "/merge_requests", body)
    existing = read_prerequisite(partial(find_for_branch, access, branch)) if response.status == 409 else None
    if existing:
        message = f"Merge request !{dig(existing, 'iid')} for {branch} is already open."
        return outcomes.build_already_applied(
            message, {"merge_request": dig(existing, "iid")}, dig(existing, "web_url")
        )
    if not response.ok:
        return outcomes.build_failure(access, response, operation)
    merge_request = response.json()
    number = dig(merge_request, "iid")
    if not isinstance(number, int):
        return outcomes.build_unconfirmed(response, "a merge request")
    message = f"Opened merge request !{number}. It is not merged yet."
    return outcomes.build_success(
        response, message, evidence={"merge_request": number}, url=dig(merge_request, "web_url")
    )


def get_page_path(number: Any) -> str:
    """Return the web path of a merge request, or of the list, relative to the project URL."""
    return f"/-/merge_requests/{int(number)}" if number else "/-/merge_requests"


REVERT_HANDLER = ActionHandler(_observe_revert, _apply_revert)
OPEN_HANDLER = ActionHandler(_observe_open, _apply_open)
