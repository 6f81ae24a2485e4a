"""Discovery of the projects, environments and channels that a token can access."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from apps.providers.registry import get_provider, list_providers
from rollback_portal.sdk.capabilities.discovery import SupportsDiscovery
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError


def test_expected_providers_support_discovery() -> None:
    hosts = {adapter.slug for adapter in list_providers() if adapter.roles == ("hosting",)}
    discoverable = {adapter.slug for adapter in list_providers() if isinstance(adapter, SupportsDiscovery)}
    assert discoverable == {*hosts, "launchdarkly", "slack", "teams", "discord", "telegram"}


def test_projects_are_discovered_with_public_url(connect: Any) -> None:
    projects = {
        project.name: project
        for project in get_provider("vercel").discover_resources(without_settings(connect("vercel")))
    }  # type: ignore[attr-defined]
    portal = projects["portal"]
    assert portal.settings["project_id"] == "prj_portal"
    assert portal.settings["team_id"].startswith("team_")
    assert portal.url == "https://share.motion-mavericks.example"
    assert "project_id=prj_portal" in portal.key


def test_critical_environments_are_listed_first(connect: Any) -> None:
    environments = get_provider("launchdarkly").discover_resources(without_settings(connect("launchdarkly")))  # type: ignore[attr-defined]
    assert environments[0].settings["environment_key"] == "production"


def test_joined_channels_are_listed_first(connect: Any) -> None:
    channels = get_provider("slack").discover_resources(without_settings(connect("slack")))  # type: ignore[attr-defined]
    assert channels[0].name.startswith("#")
    assert channels[0].settings["channel"].startswith("C")
    # Only channels that the bot has not joined have a qualifier.
    assert channels[0].qualifier == ""


@pytest.mark.parametrize("slug", ["vercel", "launchdarkly", "slack"])
def test_wrong_token_raises_provider_error(connect: Any, slug: str) -> None:
    valid_access = connect(slug)
    invalid_access = replace(valid_access, settings={}, credentials=dict.fromkeys(valid_access.credentials, "wrong"))
    with pytest.raises(ProviderError):
        get_provider(slug).discover_resources(invalid_access)  # type: ignore[attr-defined]


def without_settings(access: ConnectionConfig) -> ConnectionConfig:
    """Return the connection config without the settings that discovery should find."""
    return replace(access, settings={})
