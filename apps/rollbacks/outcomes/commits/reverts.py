"""Asks the code host whether a commit reverts what was rolled back. Call it outside a transaction."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence

from apps.deployments.models import Environment
from apps.providers.connections import DecryptionError, EncryptionKeysError, load_config
from apps.providers.registry import get_provider
from apps.releases.identity import ReleaseIdentity
from apps.rollbacks.outcomes.commits.queue import get_repository_links
from rollback_portal.sdk.capabilities.commits import MAX_COMMITS, Commit, SupportsCommitComparison
from rollback_portal.sdk.contract import ProviderError

# The lines that `git revert`, GitLab and GitHub write. A squashed message indents them, or lists them.
REVERT_RE = re.compile(
    r"^[ *]*(?:This reverts commit (?P<sha>[0-9a-f]{7,64})"
    r"|(?:This reverts merge request|Reverts) [\w./-]*(?P<request>[!#][0-9]+))\b",
    re.MULTILINE,
)
# How the merge or squash commit of a pull request names it.
MERGED_REQUEST_RE = re.compile(
    r"\AMerge pull request (#[0-9]+) |\A.* \((#[0-9]+)\)$|^See merge request [\w./-]*(![0-9]+)$", re.MULTILINE
)


def reverts_rolled_back_code(environment: Environment, commit: str) -> bool | None:
    """Return whether `commit` reverts every commit of the rollbacks that await a fix.

    Returns None without a code connection, or if a commit is unknown. Raises `ProviderError`.
    """
    live_commit = ReleaseIdentity.load(environment.live).commit_hash if environment.live else ""
    rolled_back = [block.commit for block in environment.fix_blocks]
    if not all([commit, live_commit, *rolled_back]):
        return None
    link = get_repository_links().filter(environment_id=environment.pk).select_related("connection").first()
    if link is None:
        return None
    provider = get_provider(link.connection.provider)
    assert isinstance(provider, SupportsCommitComparison)
    try:
        config = load_config(link.connection)
    except (DecryptionError, EncryptionKeysError) as error:
        raise ProviderError(str(error)) from error
    since_live = provider.compare_commits(config, commit, live_commit).removed
    if since_live.total > len(since_live.commits):
        raise ProviderError(f"It is more than {MAX_COMMITS} commits ahead of the live release.")
    return all(is_reverted(sha, since_live.commits) for sha in rolled_back)


def is_reverted(release_sha: str, commits: Sequence[Commit]) -> bool:
    """Return whether `commits`, newest first, include a release's commit and revert all that it added to them.

    Reverting only some proves nothing, because any of them can be the faulty one. Nor does the release's absence,
    because a rebase or a cherry-pick gives the same change another hash.
    """
    by_sha = {commit.sha: commit for commit in commits}
    released = _list_ancestors(_find_by_sha(release_sha, commits), by_sha)
    merges = {  # by pull request, such as #47
        "".join(groups): commit.sha for commit in commits for groups in MERGED_REQUEST_RE.findall(commit.message)
    }
    undone: set[str] = set()
    for commit in commits:
        if commit.sha in undone or commit.sha in released:  # a reverted revert undoes nothing
            continue
        for sha in _list_revert_targets(commit, commits, merges):
            # Reverting a merge undoes the commits that it brought in.
            undone |= _list_ancestors([sha], by_sha) - _list_ancestors(by_sha[sha].parents[:1], by_sha)
    changes = {sha for sha in released if len(by_sha[sha].parents) == 1}
    return bool(changes) and changes <= undone


def _list_revert_targets(commit: Commit, commits: Sequence[Commit], merges: Mapping[str, str]) -> set[str]:
    targets: set[str] = set()
    for match in REVERT_RE.finditer(commit.message):
        if match["sha"]:
            targets.update(_find_by_sha(match["sha"], commits))
        elif match["request"] in merges:
            targets.add(merges[match["request"]])
    return targets


def _find_by_sha(sha: str, commits: Sequence[Commit]) -> list[str]:
    return [commit.sha for commit in commits if ReleaseIdentity(commit=commit.sha).has_recorded_commit(sha)]


def _list_ancestors(shas: Iterable[str], by_sha: Mapping[str, Commit]) -> set[str]:
    """Return these commits and their ancestors, as far as they are listed."""
    ancestors: set[str] = set()
    pending = list(shas)
    while pending:
        sha = pending.pop()
        if sha in by_sha and sha not in ancestors:
            ancestors.add(sha)
            pending += by_sha[sha].parents
    return ancestors
