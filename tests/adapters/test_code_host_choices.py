"""GitHub and GitLab list open and merged pull requests separately."""

import pytest

from apps.providers.registry import get_provider
from rollback_portal.sdk.contract import ActionCall, ResourceKind


@pytest.mark.parametrize("slug", ["github", "gitlab"])
def test_new_pull_request_is_listed_only_as_open(slug, connect, attempt_context):
    provider, access = get_provider(slug), connect(slug)
    merged = provider.list_choices(access, ResourceKind.MERGED_PULL_REQUEST)
    already_open = provider.list_choices(access, ResourceKind.OPEN_PULL_REQUEST)
    provider.apply(access, ActionCall("revert_pull_request", {"pull_request": int(merged[0].value)}), attempt_context)

    now_open = provider.list_choices(access, ResourceKind.OPEN_PULL_REQUEST)
    (revert,) = set(now_open) - set(already_open)
    assert f"{revert.value} Revert" in revert.label
    assert provider.list_choices(access, ResourceKind.MERGED_PULL_REQUEST) == merged
    assert {choice.value for choice in now_open}.isdisjoint(choice.value for choice in merged)
