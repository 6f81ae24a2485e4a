"""Lists the commits and pull requests between two commits: one REST and one GraphQL request per direction.

Sources: github/rest-api-description, `repos/compare-commits`; octokit/graphql-schema, `Commit.associatedPullRequests`.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from rollback_portal.adapters.github.client import (
    API,
    build_read_error,
    extract_error_text,
    get_graphql_config,
    get_json,
    require_text,
)
from rollback_portal.adapters.github.refs import find_commit
from rollback_portal.sdk.api_client import AccessDeniedError, quote_path_segment
from rollback_portal.sdk.capabilities.commits import (
    MAX_COMMITS,
    Commit,
    CommitComparison,
    CommitRange,
    PullRequest,
    UnknownCommitError,
)
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import dig

PULL_REQUESTS_QUERY = (
    "query($ids: [ID!]!) { nodes(ids: $ids) { ... on Commit { associatedPullRequests(first: 5) {"
    " nodes { number title url state author { login ... on User { name } } } } } } }"
)


def compare_commits(access: ConnectionConfig, live: str, target: str) -> CommitComparison:
    """Return the commits that replacing `live` with `target` removes and adds."""
    live_only = _fetch_comparison(access, base=target, head=live)
    added = CommitRange()
    if live_only["behind_by"]:  # the target also has commits that `live` lacks
        target_only = _fetch_comparison(access, base=live, head=target)
        added = _build_range(access, target_only)
    return CommitComparison(removed=_build_range(access, live_only), added=added)


def _fetch_comparison(access: ConnectionConfig, base: str, head: str) -> dict[str, object]:
    """Return the comparison. Without paging parameters, GitHub lists up to 250 commits and ends with the newest."""
    path = f"/compare/{quote_path_segment(base, 'a commit')}...{quote_path_segment(head, 'a commit')}"
    try:
        body: dict[str, object] = get_json(access, path, subject="The commit comparison")
    except AccessDeniedError as error:
        if error.cause and error.cause.status in (404, 422):
            _require_commits(access, base, head)  # raises a more specific error if either commit is unknown
        raise
    has_counts = all(isinstance(dig(body, name), int) for name in ("ahead_by", "behind_by"))
    if not has_counts or not isinstance(dig(body, "commits"), list):
        raise ProviderError("Unexpected response from GitHub: expected a comparison.")
    return body


def _require_commits(access: ConnectionConfig, *shas: str) -> None:
    """Raise UnknownCommitError if the repository is readable but lacks one of the commits."""
    get_json(access, "", subject="The repository")  # raises if the repository is inaccessible
    for sha in shas:
        if find_commit(access, sha) is None:
            raise UnknownCommitError(f"Commit {sha[:12]} was not found in the GitHub repository.")


def _build_range(access: ConnectionConfig, comparison: dict[str, Any]) -> CommitRange:
    """Return the newest commits of a comparison with their pull requests, or the error that prevented reading those."""
    newest_first = list(reversed(comparison["commits"]))
    payloads = newest_first[:MAX_COMMITS]
    commits = tuple(_parse_commit(payload) for payload in payloads)
    pull_request_error = ""
    try:
        pull_requests = _fetch_pull_requests(access, payloads)
    except ProviderError as error:
        pull_requests = ()
        pull_request_error = str(error)
    url = str(comparison.get("html_url") or "")
    return CommitRange(comparison["ahead_by"], commits, pull_requests, pull_request_error, url)


def _parse_commit(payload: object) -> Commit:
    message = str(dig(payload, "commit", "message") or "")
    return Commit(
        sha=require_text(payload, "sha", expected="a commit"),
        title=message.partition("\n")[0],
        author=str(dig(payload, "commit", "author", "name") or dig(payload, "author", "login") or ""),
        url=str(dig(payload, "html_url") or ""),
        message=message,
        parents=tuple(str(dig(parent, "sha")) for parent in dig(payload, "parents") or ()),
    )


def _fetch_pull_requests(access: ConnectionConfig, commit_payloads: Sequence[object]) -> tuple[PullRequest, ...]:
    """Return the merged pull requests that introduced the commits, in the commits' order. Raises ProviderError."""
    if not commit_payloads:
        return ()
    node_ids = [require_text(payload, "node_id", expected="a commit") for payload in commit_payloads]
    body = {"query": PULL_REQUESTS_QUERY, "variables": {"ids": node_ids}}
    response = API.read(get_graphql_config(access), "/graphql", method="POST", body=body)
    if not response.ok:
        raise build_read_error(access, response, "Pull requests")
    document = response.json()
    commit_nodes = dig(document, "data", "nodes")
    if dig(document, "errors") or not isinstance(commit_nodes, list):  # GraphQL errors have status 200
        detail = extract_error_text(access, response) or "unexpected response"
        raise ProviderError(f"Pull requests could not be read from GitHub: {detail.rstrip('.')}.")

    pull_requests = []
    for commit_node in commit_nodes:
        nodes = dig(commit_node, "associatedPullRequests", "nodes") or ()
        pull_requests += [_parse_pull_request(node) for node in nodes if dig(node, "state") == "MERGED"]
    return tuple(dict.fromkeys(pull_requests))


def _parse_pull_request(node: object) -> PullRequest:
    return PullRequest(
        reference=f"#{dig(node, 'number')}",
        title=str(dig(node, "title") or ""),
        author=str(dig(node, "author", "name") or dig(node, "author", "login") or ""),  # null for a deleted account
        url=str(dig(node, "url") or ""),
    )
