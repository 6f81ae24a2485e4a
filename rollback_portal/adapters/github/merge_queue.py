"""Merging through a merge queue, where GitHub merges automatically once the queue's checks pass.

The normal merge endpoint does not support queues. The asynchronous one returns immediately with an ID to poll. Sources:
github/rest-api-description, `pulls/merge-async`; octokit/graphql-schema.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import dataclass
from urllib.parse import quote

from rollback_portal.adapters.github import outcomes
from rollback_portal.adapters.github.client import API, get_graphql_config, get_repository_path, paginate
from rollback_portal.sdk.api_client import quote_path_segment
from rollback_portal.sdk.contract import AttemptContext, ConnectionConfig, Outcome, OutcomeKind, ProviderError
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import dig, rejected_outcome, sanitise_text

MAX_POLLS, POLL_SECONDS = 5, 1.0  # the background job picks up the pull request within seconds
QUEUE_STATUS_QUERY = (
    "query($owner: String!, $name: String!, $number: Int!) { repository(owner: $owner, name: $name) {"
    " pullRequest(number: $number) { mergeQueueEntry { state }"
    " timelineItems(last: 1, itemTypes: [ADDED_TO_MERGE_QUEUE_EVENT, REMOVED_FROM_MERGE_QUEUE_EVENT])"
    " { nodes { __typename ... on RemovedFromMergeQueueEvent { reason } } } } } }"
)


@dataclass(frozen=True)
class QueueStatus:
    """The queue state (such as “awaiting checks”) or the removal reason; both empty if never queued."""

    state: str = ""
    removal_reason: str = ""


def list_branch_rules(access: ConnectionConfig, branch: str) -> Sequence[object]:
    """Return the active rules of a branch, or an empty list if they cannot be read."""
    try:
        return list(paginate(access, f"/rules/branches/{quote(branch)}", {}, subject=f"The rules for {branch}"))
    except ProviderError:
        return []  # older Enterprise Servers lack this endpoint; the merge reports any blockers


def is_required(rules: Sequence[object]) -> bool:
    """Return True if the rules require a merge queue."""
    return any(dig(rule, "type") == "merge_queue" for rule in rules)


def enqueue(access: ConnectionConfig, attempt: AttemptContext, pull: object) -> Outcome:
    """Enqueue the pull request at the observed head commit. Success means queued, not merged."""
    number = dig(pull, "number")
    path = f"{get_repository_path(access)}/pulls/{number}/merge-async"
    operation = f"add pull request #{number} to the merge queue"
    body = {"sha": dig(pull, "head", "sha"), "merge_action": "default"}
    response = API.mutate(access, attempt, "PUT", path, body=body)
    if response.status == 404:
        message = (
            f"Could not {operation}: this GitHub server does not support it through the API, or the token lacks "
            "permission. Nothing was changed."
        )
        return rejected_outcome(
            f"{message} Add the pull request to the queue on GitHub, then mark this step as done.", needs_operator=True
        )
    if response.status not in (200, 202, 400, 409):  # these responses carry a merge status
        return outcomes.classify_failure(access, response, operation)

    merge_result = _poll_merge_result(access, path, response)
    return _classify_merge_result(merge_result, response, pull, operation)


def _classify_merge_result(merge_result: object, response: Response, pull: object, operation: str) -> Outcome:
    """Return the outcome of an asynchronous merge request. A pull request that is still queued counts as success."""
    number = dig(pull, "number")
    status = dig(merge_result, "status")
    reason = sanitise_text(dig(merge_result, "details", "message"))
    html_url = str(dig(pull, "html_url") or "")
    if status == "failed":
        message = f"Could not {operation}: “{reason}”. It was not merged. Resolve the problem on GitHub, then retry."
        return Outcome(OutcomeKind.REJECTED, message, response.status, needs_operator=True, external_url=html_url)
    if status not in ("merged", "enqueued", "pending"):
        return outcomes.unconfirmed(response, f"a merge status for pull request #{number}")
    result_text = (
        "was merged" if status == "merged" else "is queued and will be merged when the merge queue checks pass"
    )
    return outcomes.confirmed(response, f"Pull request #{number} {result_text}.", html_url=html_url)


def get_queue_status(access: ConnectionConfig, number: int) -> QueueStatus:
    """Return a pull request's merge queue status. If it cannot be read, assume it was never queued."""
    owner, name = get_repository_path(access).removeprefix("/repos/").split("/")
    variables = {"owner": owner, "name": name, "number": number}
    graphql_config = get_graphql_config(access)
    try:
        response = API.read(
            graphql_config, "/graphql", method="POST", body={"query": QUEUE_STATUS_QUERY, "variables": variables}
        )
        pull = dig(response.json(), "data", "repository", "pullRequest") if response.ok else None
    except ProviderError:
        pull = None  # not fatal, because the caller learns of a merge from the REST API
    last_event = dig(pull, "timelineItems", "nodes", 0)
    if state := dig(pull, "mergeQueueEntry", "state"):
        return QueueStatus(state=sanitise_text(state).lower().replace("_", " "))
    if dig(last_event, "__typename") == "RemovedFromMergeQueueEvent":
        return QueueStatus(removal_reason=sanitise_text(dig(last_event, "reason")) or "no reason given")
    return QueueStatus()


def _poll_merge_result(access: ConnectionConfig, path: str, response: Response) -> object:
    """Poll for a few seconds and return the latest result of the asynchronous merge."""
    merge_result = response.json()
    merge_id = dig(merge_result, "details", "uuid")
    for _ in range(MAX_POLLS):
        if dig(merge_result, "status") != "pending" or not isinstance(merge_id, str):
            break
        try:
            poll_response = API.read(access, f"{path}/{quote_path_segment(merge_id, 'a merge ID')}")
        except ProviderError:
            break  # verification reads the result from the pull request later
        if poll_response.ok:
            merge_result = poll_response.json()
        if dig(merge_result, "status") == "pending":
            time.sleep(POLL_SECONDS)
    return merge_result
