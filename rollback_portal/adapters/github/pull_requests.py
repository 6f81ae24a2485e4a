"""Opens, reverts and merges GitHub pull requests. A marker in the body makes them findable."""

from __future__ import annotations

import re
from functools import partial
from urllib.parse import quote

from rollback_portal.adapters.github import merge_methods, merge_queue, outcomes, refs
from rollback_portal.adapters.github.client import (
    API,
    MAX_TITLE_LENGTH,
    extract_error_text,
    get_graphql_config,
    get_json,
    get_rate_limit_delay,
    get_repository_path,
    paginate,
)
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
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import UNKNOWN_EFFECT_MESSAGE, ambiguous_outcome, dig, rejected_outcome, sanitise_text
from rollback_portal.sdk.shared.action_handler import ActionHandler, read_prerequisite
from rollback_portal.sdk.shared.escape_mentions import escape_code_host_text
from rollback_portal.sdk.shared.titles import fit_title, shorten_title

REVERT_MUTATION = (
    "mutation($id: ID!, $title: String, $body: String) {"
    " revertPullRequest(input: {pullRequestId: $id, title: $title, body: $body})"
    " { pullRequest { number } revertPullRequest { number url } } }"
)
MERGE_COMMIT_KEY = "merge commit"
REMOVED_FROM_QUEUE = "taken out of the merge queue"
# Documented errors for which GitHub creates no revert. It then takes a manual revert or “restore_branch”.
PERMANENT_ERROR_TYPES = ("NOT_FOUND", "FORBIDDEN", "UNPROCESSABLE", "INSUFFICIENT_SCOPES", "VALIDATION")


def _observe_revert(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    number = _get_pull_number(call, "pull_request")
    original = _get_pull(access, number)
    if not dig(original, "merged"):
        raise AccessDeniedError(f"Cannot revert pull request #{number} because it is not merged.")
    identity = {"reverted": "no", "merged_as": dig(original, "merge_commit_sha")}  # compared later to detect drift
    revert_pull = _find_revert(access, number, attempt)
    if revert_pull is None:
        message = f"No pull request reverts #{number} ({sanitise_text(dig(original, 'title'))}) yet."
        return Observation(ObservedState.OTHER, message, identity)
    message = f"Pull request #{dig(revert_pull, 'number')} reverts #{number} and is {_get_state_label(revert_pull)}."
    return Observation(
        ObservedState.DESIRED,
        message,
        identity={**identity, "reverted": "yes"},
        readings={"page": str(dig(revert_pull, "html_url"))},
    )


def _open_revert(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Open the reverting pull request without merging it."""
    number = _get_pull_number(call, "pull_request")
    original = read_prerequisite(partial(_get_pull, access, number))
    original_title = sanitise_text(dig(original, "title"))
    title = shorten_title(escape_code_host_text(f"Revert “{original_title}”"), MAX_TITLE_LENGTH)
    body = f"{_format_revert_reference(access, number)}\n\n{escape_code_host_text(attempt.reason)}\n\n{attempt.marker}"
    variables = {"id": dig(original, "node_id"), "title": title, "body": body}
    graphql_config = get_graphql_config(access)
    response = API.mutate(
        graphql_config, attempt, "POST", "/graphql", body={"query": REVERT_MUTATION, "variables": variables}
    )
    operation = f"open a pull request that reverts #{number}"
    if not response.ok:
        return outcomes.classify_failure(access, response, operation)
    if errors := dig(response.json(), "errors"):
        return _classify_revert_error(access, response, errors, number)
    # The mutation and the field that holds its new pull request have the same name.
    new_pull = dig(response.json(), "data", "revertPullRequest", "revertPullRequest")
    return outcomes.classify_pull_response(access, response, new_pull, operation)


def _classify_revert_error(access: ConnectionConfig, response: Response, errors: object, number: int) -> Outcome:
    """Classify a GraphQL error. Errors, including rate limits, arrive with status 200."""
    error_text = extract_error_text(access, response)
    is_rate_limited = response.headers.get("x-ratelimit-remaining") == "0" or "rate limit" in error_text.lower()
    if is_rate_limited or dig(errors, 0, "type") == "RATE_LIMITED":
        retry_after = get_rate_limit_delay(response) or 60.0
        message = f"GitHub rate limit exceeded: “{error_text}”. Nothing was changed."
        return Outcome(OutcomeKind.RETRY_LATER, message, response.status, retry_after, retryable=True)
    if dig(errors, 0, "type") in PERMANENT_ERROR_TYPES:
        message = f"GitHub could not revert #{number}: “{error_text}”. Nothing was changed."
        advice = (
            "The revert may conflict with later changes, or a rule may block its branch. Revert manually, or use "
            "“restore_branch”."
        )
        return rejected_outcome(f"{message} {advice}", needs_operator=True, response=response)
    return ambiguous_outcome(
        f"GitHub returned {response.status} with an error: “{error_text}”. {UNKNOWN_EFFECT_MESSAGE}", response
    )


def _observe_opened(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    branch = call.parameters["branch"]
    pull = _find_by_branch(access, branch)
    if pull is None:
        return Observation(ObservedState.OTHER, f"No open pull request for {branch}.", {"pull_request": "none"})
    message = f"Pull request #{dig(pull, 'number')} for {branch} is {_get_state_label(pull)}."
    return Observation(ObservedState.DESIRED, message, {"pull_request": dig(pull, "number")})


def _open_pull_request(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Open a pull request into the production branch. An open one from the same branch counts as success."""
    branch = call.parameters["branch"]
    base = read_prerequisite(partial(refs.get_production_branch, access))
    text = escape_code_host_text(str(call.parameters.get("text") or attempt.reason))
    title, text = fit_title(escape_code_host_text(call.parameters["title"]), text, MAX_TITLE_LENGTH)
    description = f"{text}\n\n{attempt.marker}"  # the marker identifies the step that opened it
    body = {"title": title, "head": branch, "base": base, "body": description}
    response = API.mutate(access, attempt, "POST", f"{get_repository_path(access)}/pulls", body=body)
    already_exists = response.status == 422 and "already exists" in extract_error_text(access, response).lower()
    existing_pull = read_prerequisite(partial(_find_by_branch, access, branch)) if already_exists else None
    if existing_pull:
        number = dig(existing_pull, "number")
        return outcomes.already_applied(
            f"Pull request #{number} for {branch} is already open.", {"pull_request": number}
        )
    new_pull = response.json() if response.ok else None
    return outcomes.classify_pull_response(access, response, new_pull, f"open a pull request for {branch}")


def _observe_merged(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    """Report whether the pull request is merged, closed, open or in the merge queue."""
    pull = _find_target_pull(access, call)
    if pull is None:
        message = f"No pull request found for {_describe_target(call)} yet. The step will check again when it runs."
        return Observation(ObservedState.UNREADABLE, message)
    number = dig(pull, "number")
    title = sanitise_text(dig(pull, "title"))
    if dig(pull, "merged") or dig(pull, "merged_at"):
        message = f"Pull request #{number} ({title}) is merged."
        merge_commit = str(dig(pull, "merge_commit_sha") or "")
        return Observation(ObservedState.DESIRED, message, {"merged": "yes"}, {MERGE_COMMIT_KEY: merge_commit})
    if dig(pull, "state") == "closed":
        message = f"Pull request #{number} ({title}) was closed without merging."
        return Observation(ObservedState.OTHER, message, {"merged": "closed"})

    # A later change to `identity`, such as a push to the pull request, counts as drift from the plan.
    identity = {"merged": "no", "head": refs.require_text(pull, "head", "sha", expected="a pull request")}
    message = f"Pull request #{number} ({title}) is open."
    readings = {}
    queue_status = merge_queue.get_queue_status(access, number)
    if queue_status.state:
        message = f"Pull request #{number} ({title}) is in the merge queue: {queue_status.state}."
    if queue_status.removal_reason:
        message = f"Pull request #{number} ({title}) was removed from the merge queue: {queue_status.removal_reason}."
        readings = {REMOVED_FROM_QUEUE: queue_status.removal_reason}  # makes verification fail instead of waiting
    return Observation(ObservedState.OTHER, message, identity, readings)


def _verify_merged(
    access: ConnectionConfig, call: ActionCall, attempt: AttemptContext, observation: Observation
) -> Verification:
    """Verify the merge. A pull request removed from the merge queue is a permanent failure."""
    if observation.state is ObservedState.DESIRED:
        merge_commit = observation.readings[MERGE_COMMIT_KEY]
        return Verification(VerificationStatus.SATISFIED, observation.summary, merge_commit=merge_commit)
    if REMOVED_FROM_QUEUE in observation.readings:
        return Verification(
            VerificationStatus.VIOLATED, f"{observation.summary} It was not merged. Review the failed checks on GitHub."
        )
    return Verification(VerificationStatus.NOT_YET, observation.summary)


def _merge_pull_request(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Merge the pull request at exactly the head commit that was read."""
    pull = read_prerequisite(partial(_find_target_pull, access, call))
    if pull is None:
        return rejected_outcome(
            f"No pull request found for {_describe_target(call)}. Nothing was changed. Open a pull request first."
        )
    number = dig(pull, "number")
    base = str(dig(pull, "base", "ref") or "")
    rules = merge_queue.list_branch_rules(access, base)
    if merge_queue.is_required(rules):
        return merge_queue.enqueue(access, attempt, pull)

    method = call.parameters.get("method") or read_prerequisite(
        partial(merge_methods.choose_method, access, base, rules)
    )
    body = {
        "sha": dig(pull, "head", "sha"),
        "merge_method": method,
        "commit_message": escape_code_host_text(attempt.reason),
    }
    response = API.mutate(access, attempt, "PUT", f"{get_repository_path(access)}/pulls/{number}/merge", body=body)
    if not response.ok:
        return _handle_merge_failure(access, attempt, pull, response)
    result = response.json()
    if dig(result, "merged") is not True:
        return outcomes.unconfirmed(response, "a merge confirmation")
    message = f"Merged pull request #{number}."
    return outcomes.confirmed(response, message, evidence={"sha": dig(result, "sha")}, html_url=dig(pull, "html_url"))


def _handle_merge_failure(
    access: ConnectionConfig, attempt: AttemptContext, pull: object, response: Response
) -> Outcome:
    """Classify a rejected merge, or enqueue the pull request if its base branch requires the merge queue."""
    number = dig(pull, "number")
    error_text = extract_error_text(access, response)
    is_head_modified = response.status == 409
    is_base_modified = response.status == 405 and "modified" in error_text.lower()
    if is_head_modified or is_base_modified:
        message = (
            f"Pull request #{number} was not merged because it or its base branch was just modified: “{error_text}”."
        )
        return Outcome(OutcomeKind.RETRY_LATER, message, response.status, retry_after_seconds=2.0, retryable=True)
    if response.status == 405 and "merge queue" in error_text.lower():
        # Classic branch protection can require the queue too, but does not appear in the branch rules read earlier.
        return merge_queue.enqueue(access, attempt, pull)
    if response.status == 405:
        message = f"GitHub could not merge pull request #{number}: “{error_text}”. Nothing was changed."
        return rejected_outcome(
            f"{message} Check for conflicts, pending reviews or checks, and whether the merge method is allowed.",
            needs_operator=True,
        )
    return outcomes.classify_failure(access, response, f"merge pull request #{number}")


def _find_target_pull(access: ConnectionConfig, call: ActionCall) -> object:
    """Return the pull request named by `pull_request`, `branch` or `reverts`, or None."""
    if call.parameters.get("pull_request") is not None:
        return _get_pull(access, _get_pull_number(call, "pull_request"))
    if branch := call.parameters.get("branch"):
        return _find_by_branch(access, branch, state="all")
    return _find_revert(access, _get_pull_number(call, "reverts"), attempt=None)


def _describe_target(call: ActionCall) -> str:
    parameters = call.parameters
    return (
        f"branch {parameters['branch']}" if parameters.get("branch") else f"the revert of #{parameters.get('reverts')}"
    )


def _find_revert(access: ConnectionConfig, number: int, attempt: AttemptContext | None) -> object:
    """Return the latest open or merged pull request that reverts pull request `number`, or None.

    It is recognised by its description, which contains either the attempt's unique marker or "Reverts #<number>".
    """
    query = {"state": "all", "sort": "created", "direction": "desc"}
    repository = get_repository_path(access).removeprefix("/repos/")
    reference_re = re.compile(rf"\breverts?\s+(?:{re.escape(repository)})?#{number}\b", re.IGNORECASE)
    for pull in paginate(access, "/pulls", query, subject="The pull request list"):
        description = str(dig(pull, "body") or "")
        has_marker = attempt is not None and attempt.marker in description
        is_revert = has_marker or reference_re.search(description)
        is_open_or_merged = dig(pull, "state") == "open" or dig(pull, "merged_at")
        if is_revert and is_open_or_merged and not _is_from_fork(pull):
            return pull
    return None


def _find_by_branch(access: ConnectionConfig, branch: str, state: str = "open") -> object:
    """Return the latest pull request from a branch of this repository, or None."""
    owner, _ = get_repository_path(access).removeprefix("/repos/").split("/")
    query = {"state": state, "head": f"{owner}:{branch}", "sort": "created", "direction": "desc"}
    pulls = paginate(access, "/pulls", query, subject="The pull request list")
    # Filter again, because GitHub ignores a `head` it cannot parse and lists everything.
    return next((pull for pull in pulls if dig(pull, "head", "ref") == branch and not _is_from_fork(pull)), None)


def _is_from_fork(pull: object) -> bool:
    """Return True for a fork's pull request. Anyone can open one, so its text and branch name are untrusted."""
    return bool(dig(pull, "head", "repo", "id") != dig(pull, "base", "repo", "id"))


def _get_pull(access: ConnectionConfig, number: int) -> object:
    body = get_json(access, f"/pulls/{quote(str(number))}", subject=f"Pull request #{number}")
    if dig(body, "number") != number:
        raise ProviderError(f"Unexpected response from GitHub: expected pull request #{number}.")
    return body


def _get_pull_number(call: ActionCall, name: str) -> int:
    return int(call.parameters[name])


def _format_revert_reference(access: ConnectionConfig, number: int) -> str:
    return f"Reverts {get_repository_path(access).removeprefix('/repos/')}#{number}"


def _get_state_label(pull: object) -> str:
    return "merged" if dig(pull, "merged_at") else str(dig(pull, "state"))


REVERT_HANDLER = ActionHandler(_observe_revert, _open_revert)
OPEN_HANDLER = ActionHandler(_observe_opened, _open_pull_request)
MERGE_HANDLER = ActionHandler(_observe_merged, _merge_pull_request, _verify_merged)
