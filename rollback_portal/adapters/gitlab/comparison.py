"""Lists the commits and merge requests between two commits.

GitLab has no bulk lookup of merge requests by commit, so those merged since the oldest commit are listed and matched.

Sources: gitlabhq/gitlabhq doc/api/repositories.md, lib/api/repositories.rb and lib/api/entities (compare.rb,
merge_request_basic.rb).
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, timedelta
from typing import Any

from rollback_portal.adapters.gitlab.client import MAX_PAGES, PER_PAGE, get_json_or_none, paginate, require_text
from rollback_portal.sdk.api_client import quote_path_segment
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
from rollback_portal.sdk.timestamps import parse_timestamp

MAX_MERGE_REQUESTS = PER_PAGE * MAX_PAGES
MAX_CLOCK_SKEW = timedelta(hours=1)  # commit times come from the committer's machine


def compare_commits(access: ConnectionConfig, live: str, target: str) -> CommitComparison:
    """Compare two commits in both directions, because GitLab does not report whether they have diverged."""
    return CommitComparison(
        removed=_fetch_range(access, target, live),
        added=_fetch_range(access, live, target),
        pull_request_noun="merge request",
    )


def _fetch_range(access: ConnectionConfig, base: str, head: str) -> CommitRange:
    """Return the commits in `head` but not in `base`. GitLab lists all of them, even if it truncates the diff."""
    comparison = get_json_or_none(access, "/repository/compare", {"from": base, "to": head}, "The commit comparison")
    if comparison is None:
        _require_commits(access, base, head)  # raises a more specific error if either commit is unknown
        raise ProviderError("GitLab could not compare the commits. They may have no common ancestor.")
    if not isinstance(dig(comparison, "commits"), list):
        raise ProviderError("Unexpected response from GitLab: expected a comparison.")

    newest_first = list(reversed(comparison["commits"]))
    payloads = newest_first[:MAX_COMMITS]
    commits = tuple(_parse_commit(payload) for payload in payloads)
    try:
        merge_requests, merge_request_error = _fetch_merge_requests(access, payloads)
    except ProviderError as error:
        merge_requests = ()
        merge_request_error = str(error)
    url = str(comparison.get("web_url") or "")
    return CommitRange(len(comparison["commits"]), commits, merge_requests, merge_request_error, url)


def _require_commits(access: ConnectionConfig, *shas: str) -> None:
    for sha in shas:
        path = f"/repository/commits/{quote_path_segment(sha, 'a commit')}"
        if get_json_or_none(access, path, subject=f"Commit {sha[:12]}") is None:
            raise UnknownCommitError(f"Commit {sha[:12]} was not found in the GitLab project.")


def _parse_commit(payload: object) -> Commit:
    return Commit(
        sha=require_text(payload, "id", expected="a commit"),
        title=str(dig(payload, "title") or ""),
        author=str(dig(payload, "author_name") or ""),
        url=str(dig(payload, "web_url") or ""),
        message=str(dig(payload, "message") or ""),
        parents=tuple(map(str, dig(payload, "parent_ids") or ())),
    )


def _fetch_merge_requests(access: ConnectionConfig, commit_payloads: list[Any]) -> tuple[tuple[PullRequest, ...], str]:
    """Return the merge requests that merged the commits, and why some may be missing. Raises ProviderError."""
    if not commit_payloads:
        return (), ""
    query = {"state": "merged", "order_by": "updated_at", "updated_after": _get_earliest_merge_time(commit_payloads)}
    candidates = list(paginate(access, "/merge_requests", query, "Merge requests"))
    matches = []
    for commit in commit_payloads:
        matches += [candidate for candidate in candidates if _get_merged_sha(candidate) == commit["id"]]
    merge_requests = tuple(_parse_merge_request(match) for match in matches)
    if len(candidates) < MAX_MERGE_REQUESTS:
        return merge_requests, ""
    return merge_requests, f"Only the {MAX_MERGE_REQUESTS} most recently updated merge requests were searched."


def _get_earliest_merge_time(commit_payloads: Sequence[object]) -> str | None:
    timestamps = (parse_timestamp(str(dig(commit, "committed_date"))) for commit in commit_payloads)
    oldest = min(filter(None, timestamps), default=None)
    return f"{oldest.astimezone(UTC) - MAX_CLOCK_SKEW:%Y-%m-%dT%H:%M:%SZ}" if oldest else None


def _get_merged_sha(merge_request: object) -> object:
    """Return the merge commit, the squashed commit or, after a fast-forward merge, the head of the source branch."""
    return (
        dig(merge_request, "merge_commit_sha") or dig(merge_request, "squash_commit_sha") or dig(merge_request, "sha")
    )


def _parse_merge_request(payload: object) -> PullRequest:
    return PullRequest(
        reference=f"!{dig(payload, 'iid')}",
        title=str(dig(payload, "title") or ""),
        author=str(dig(payload, "author", "name") or ""),
        url=str(dig(payload, "web_url") or ""),
    )
