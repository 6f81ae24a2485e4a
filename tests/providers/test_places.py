"""What a token reaches is found, so that nobody types it."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from apps.providers.registry import provider, providers
from rollback_portal.sdk.capabilities.discovery import Discovering
from rollback_portal.sdk.contract import Access, ProviderError


def test_who_can_tell_what_a_token_reaches() -> None:
    assert {one.slug for one in providers() if isinstance(one, Discovering)} == {
        "vercel",
        "launchdarkly",
        "slack",
        "teams",
        "kubernetes",
    }


def test_projects_are_found_with_their_public_address(connect: Any) -> None:
    found = {place.name: place for place in provider("vercel").places(alone(connect("vercel")))}  # type: ignore[attr-defined]
    portal = found["portal"]
    assert portal.settings["project_id"] == "prj_portal"
    assert portal.settings["team_id"].startswith("team_")
    assert portal.address == "https://share.motion-mavericks.example"
    assert "project_id=prj_portal" in portal.key


def test_environments_are_found_the_critical_ones_first(connect: Any) -> None:
    found = provider("launchdarkly").places(alone(connect("launchdarkly")))  # type: ignore[attr-defined]
    assert found[0].settings["environment_key"] == "production"


def test_channels_are_found_those_first_that_the_app_is_in(connect: Any) -> None:
    found = provider("slack").places(alone(connect("slack")))  # type: ignore[attr-defined]
    assert found[0].name.startswith("#")
    assert found[0].settings["channel"].startswith("C")
    assert found[0].belongs_to == ""


@pytest.mark.parametrize("slug", ["vercel", "launchdarkly", "slack"])
def test_a_wrong_token_is_said_so(connect: Any, slug: str) -> None:
    right = connect(slug)
    wrong = replace(right, settings={}, credentials=dict.fromkeys(right.credentials, "wrong"))
    with pytest.raises(ProviderError):
        provider(slug).places(wrong)  # type: ignore[attr-defined]


def alone(access: Access) -> Access:
    """The token, and nothing of what is to be found."""
    return replace(access, settings={})
