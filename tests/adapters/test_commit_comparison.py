"""Comparing two commits on GitHub and GitLab."""

import random
import string
from dataclasses import replace
from typing import Any
from urllib.parse import urlsplit

import pytest

from apps.providers.registry import get_provider
from rollback_portal.sdk import (
    CommitComparison,
    ConnectionConfig,
    ProviderError,
    SupportsCommitComparison,
    UnknownCommitError,
)
from rollback_portal.sdk.capabilities.commits import MAX_COMMITS
from rollback_portal.sdk.outcomes import sanitise_url
from rollback_portal.simulators import Simulators
from tests.adapters.conftest import Connect
from tests.adapters.interfaces.recording import Exchange, record_exchanges

LIVE, TARGET = "9c41e7d", "4be02aa"  # v2.31.0 and v2.30.4 in the seed
REPOSITORIES: dict[str, dict[str, Any]] = {
    "github": {"repository": "motion-mavericks/portal"},
    "gitlab": {"project": "motion-mavericks/web/portal"},
}
for_each_host = pytest.mark.parametrize("slug", REPOSITORIES)
pytestmark = pytest.mark.usefixtures("no_retry_backoff")


def compare(slug: str, access: ConnectionConfig, live: str = LIVE, target: str = TARGET) -> CommitComparison:
    provider = get_provider(slug)
    assert isinstance(provider, SupportsCommitComparison)
    return provider.compare_commits(access, live, target)


@pytest.mark.parametrize(("slug", "prefix", "request_count"), [("github", "#", 2), ("gitlab", "!", 3)])
def test_rollback_lists_removed_commits_and_pull_requests(
    connect: Connect, slug: str, prefix: str, request_count: int
) -> None:
    exchanges: list[Exchange] = []
    with record_exchanges(exchanges):
        comparison = compare(slug, connect(slug))
    removed = comparison.removed
    assert (removed.total, len(removed.commits), comparison.added.total, len(exchanges)) == (7, 7, 0, request_count)
    assert removed.commits[0].sha.startswith(LIVE)
    assert "\n" not in removed.commits[0].title
    assert {commit.author for commit in removed.commits} == {"Tom Okafor", "Lena Fischer"}
    assert [(pull.reference, pull.title, pull.author) for pull in removed.pull_requests] == [
        (f"{prefix}47", "New share links, signed with key 2", "Tom Okafor"),
        (f"{prefix}46", "Upgrade image pipeline", "Tom Okafor"),
    ]
    assert f"/compare/{TARGET}" in removed.url


@for_each_host
def test_roll_forward_lists_added_commits(connect: Connect, slug: str) -> None:
    comparison = compare(slug, connect(slug), live=TARGET, target=LIVE)
    assert (comparison.removed.total, comparison.added.total, len(comparison.added.pull_requests)) == (0, 7, 2)


@for_each_host
def test_diverged_histories_are_truncated_with_exact_total(connect: Connect, simulators: Simulators, slug: str) -> None:
    hotfix = simulators.run_action(slug, "branch", **REPOSITORIES[slug], branch="hotfix", message="Hotfix")["sha"]
    for number in range(MAX_COMMITS + 1):
        head = simulators.run_action(slug, "commit", **REPOSITORIES[slug], message=f"Change {number}")["sha"]
    comparison = compare(slug, connect(slug), live=head, target=hotfix)
    removed = comparison.removed
    assert (removed.total, len(removed.commits), removed.commits[0].sha) == (MAX_COMMITS + 1, MAX_COMMITS, head)
    assert [commit.title for commit in comparison.added.commits] == ["Hotfix"]


@for_each_host
def test_unknown_commit_is_distinguished_from_hidden_repository(connect: Connect, slug: str) -> None:
    with pytest.raises(UnknownCommitError, match="deadbeef"):
        compare(slug, connect(slug), target="deadbeef")
    with pytest.raises(ProviderError) as raised:
        compare(slug, connect(slug, settings=dict.fromkeys(REPOSITORIES[slug], "acme/private")))
    assert not isinstance(raised.value, UnknownCommitError)


@for_each_host
@pytest.mark.parametrize("status", [403, 429])
def test_denied_or_rate_limited_comparison_raises(
    connect: Connect, simulators: Simulators, slug: str, status: int
) -> None:
    simulators.inject_fault("status", slug=slug, reads=True, status=status, times=9)
    with pytest.raises(ProviderError) as raised:
        compare(slug, connect(slug))
    assert not isinstance(raised.value, UnknownCommitError)


@pytest.mark.parametrize(
    ("slug", "fault"),
    [
        ("github", {"path": "graphql", "status": 200, "body": '{"errors": [{"message": "Resource not accessible"}]}'}),
        ("gitlab", {"path": "merge_requests", "status": 403}),
    ],
)
def test_commits_are_listed_when_pull_requests_are_denied(
    connect: Connect, simulators: Simulators, slug: str, fault: dict[str, Any]
) -> None:
    simulators.inject_fault("status", slug=slug, reads=None, **fault)
    removed = compare(slug, connect(slug)).removed
    assert (len(removed.commits), removed.pull_requests, bool(removed.pull_request_error)) == (7, (), True)


@pytest.mark.parametrize(("slug", "api_path"), [("github", "/api/v3"), ("gitlab", "/api/v4")])
def test_self_hosted_api_url_is_supported(connect: Connect, slug: str, api_path: str) -> None:
    access = connect(slug)
    assert len(compare(slug, replace(access, base_url=access.base_url + api_path)).removed.pull_requests) == 2


def test_only_plain_http_urls_become_links() -> None:
    rng = random.Random(36)
    prefixes = [
        "https://",
        "https://git.example/",
        "http://git.example:8443",
        "javascript:",
        "//",
        " https://a.example",
    ]
    candidates = [
        rng.choice(prefixes) + "".join(rng.choices(string.printable, k=rng.randint(0, 6))) for _ in range(3000)
    ]
    accepted = [url for url in candidates if sanitise_url(url)]
    assert accepted
    for url in accepted:
        parts = urlsplit(url)
        assert (parts.scheme in ("http", "https"), bool(parts.hostname), parts.username) == (True, True, None)
        assert set(url).isdisjoint(string.whitespace + "<>\"'|\\()[]")
