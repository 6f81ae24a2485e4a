"""Merge through a merge queue, where the branch wants one: GitHub merges by itself when the queue's checks have passed.

The ordinary request to merge knows no queue. The other one answers at once, works in the background and tells by its id
what became of it. Source: github/rest-api-description, `pulls/merge-async`; octokit/graphql-schema.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote

from apps.providers.adapters.github import outcomes
from apps.providers.adapters.github.client import API, graphql_access, listed, repository
from rollback_portal.sdk.api_client import segment
from rollback_portal.sdk.contract import Access, Outcome, OutcomeKind, ProviderError, Sending
from rollback_portal.sdk.http_client import Answer
from rollback_portal.sdk.outcomes import dig, quoted, refused

LOOKS, PAUSE_SECONDS = 5, 1.0  # until the background has taken the pull request, which is a matter of seconds
WAYS = ("merge", "squash", "rebase")
STANDING = (
    "query($owner: String!, $name: String!, $number: Int!) { repository(owner: $owner, name: $name) {"
    " pullRequest(number: $number) { mergeQueueEntry { state }"
    " timelineItems(last: 1, itemTypes: [ADDED_TO_MERGE_QUEUE_EVENT, REMOVED_FROM_MERGE_QUEUE_EVENT])"
    " { nodes { __typename ... on RemovedFromMergeQueueEvent { reason } } } } } }"
)


@dataclass(frozen=True)
class Standing:
    """How it is in the queue (such as “awaiting checks”), or why it was taken out; both empty where it never was in."""

    queued: str = ""
    removed: str = ""


def rules_of(access: Access, branch: str) -> Sequence[Any]:
    """Return the rules in force for a branch; none where GitHub does not tell them."""
    try:
        return list(listed(access, f"/rules/branches/{quote(branch)}", {}, what=f"The rules for {branch}"))
    except ProviderError:
        return []  # an older Enterprise Server has no such page, and the merge itself tells what forbids it


def is_wanted(rules: Sequence[Any]) -> bool:
    """Say whether a branch takes pull requests from a merge queue only."""
    return any(dig(rule, "type") == "merge_queue" for rule in rules)


def allowed_way(rules: Sequence[Any]) -> str:
    """Return the first way of merging that the rules allow: merge, squash or rebase."""
    ways = list(WAYS)
    for rule in rules:
        named = dig(rule, "parameters", "allowed_merge_methods")
        if dig(rule, "type") == "pull_request" and isinstance(named, list) and named:
            ways = [way for way in ways if way in named]
        if dig(rule, "type") == "required_linear_history":
            ways = [way for way in ways if way != "merge"]
    return ways[0] if ways else WAYS[0]


def add(access: Access, sending: Sending, pull: Any) -> Outcome:
    """Ask GitHub to merge the commit that was looked at, through the queue. Its yes means queued, not merged."""
    number = dig(pull, "number")
    path, doing = (
        f"{repository(access)}/pulls/{number}/merge-async",
        f"put the pull request #{number} into the merge queue",
    )
    body = {"sha": dig(pull, "head", "sha"), "merge_action": "default"}
    answer = API.change(access, sending, "PUT", path, body=body)
    if answer.status == 404:
        text = f"This GitHub offers no way to {doing} from outside, or the token may not. Nothing was changed."
        return refused(f"{text} Do it on the pull request's page, then adopt this step.", needs_operator=True)
    if answer.status not in (200, 202, 400, 409):
        return outcomes.failed(access, answer, doing)
    told = _followed(access, path, answer)
    status, why = dig(told, "status"), quoted(dig(told, "details", "message"))
    page = str(dig(pull, "html_url") or "")
    if status == "failed":
        text = f"GitHub did not {doing}: “{why}”. It was not merged. Settle that there, then try again."
        return Outcome(OutcomeKind.REJECTED, text, answer.status, needs_operator=True, external_url=page)
    if status not in ("merged", "enqueued", "pending"):
        return outcomes.unconfirmed(answer, f"what became of the pull request #{number}")
    done = "merged it" if status == "merged" else "merges it when the checks of the merge queue have passed"
    return outcomes.confirmed(answer, f"GitHub took the pull request #{number} and {done}.", page=page)


def standing(access: Access, number: int) -> Standing:
    """Return how a pull request stands in the queue. Where GitHub does not tell, it never was in one."""
    owner, name = repository(access).split("/")[2:]
    variables = {"owner": owner, "name": name, "number": number}
    there = graphql_access(access)
    try:
        answer = API.read(there, "/graphql", method="POST", body={"query": STANDING, "variables": variables})
        found = dig(answer.json(), "data", "repository", "pullRequest") if answer.ok else None
    except ProviderError:
        found = None  # whether it is merged is told by the pull request itself
    last = dig(found, "timelineItems", "nodes", 0)
    if state := dig(found, "mergeQueueEntry", "state"):
        return Standing(queued=quoted(state).lower().replace("_", " "))
    if dig(last, "__typename") == "RemovedFromMergeQueueEvent":
        return Standing(removed=quoted(dig(last, "reason")) or "GitHub names no reason")
    return Standing()


def _followed(access: Access, path: str, answer: Answer) -> Any:
    """Return what became of the request, as far as GitHub tells it within some seconds."""
    told = answer.json()
    name = dig(told, "details", "uuid")
    for _ in range(LOOKS):
        if dig(told, "status") != "pending" or not isinstance(name, str):
            break
        try:
            found = API.read(access, f"{path}/{segment(name, 'the id of a merge')}")
        except ProviderError:
            break  # the pull request itself tells the rest
        told = found.json() if found.ok else told
        if dig(told, "status") == "pending":
            time.sleep(PAUSE_SECONDS)
    return told
