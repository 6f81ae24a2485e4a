"""Discover the environments that a token can access, across projects."""

from __future__ import annotations

from collections.abc import Sequence

from rollback_portal.adapters.launchdarkly.client import API, MAX_KEY_LENGTH
from rollback_portal.sdk.api_client import quote_path_segment
from rollback_portal.sdk.capabilities.discovery import MAX_DISCOVERED_RESOURCES, DiscoveredResource
from rollback_portal.sdk.contract import ConnectionConfig
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.pagination import Page, iter_items

PAGE_SIZE, MAX_PAGES = 20, 3  # each project costs one more request


def discover_environments(access: ConnectionConfig) -> Sequence[DiscoveredResource]:
    """List the environments, critical ones first. Raises ProviderError."""
    critical = []
    others = []
    for project in _list_items(access, "/api/v2/projects", "The project list"):
        key = str(dig(project, "key"))
        name = str(dig(project, "name") or key)
        path = f"/api/v2/projects/{quote_path_segment(key, 'a project key', MAX_KEY_LENGTH)}/environments"
        for environment in _list_items(access, path, f"The environments in {name}"):
            settings = {"project_key": key, "environment_key": str(dig(environment, "key"))}
            title = str(dig(environment, "name") or dig(environment, "key"))
            resource = DiscoveredResource(title, settings, qualifier=name)
            if dig(environment, "critical"):
                critical.append(resource)
            else:
                others.append(resource)
    return (critical + others)[:MAX_DISCOVERED_RESOURCES]


def _list_items(access: ConnectionConfig, path: str, subject: str) -> list[object]:
    def fetch_page(offset: int) -> Page[object, int]:
        response = API.read(access, path, {"limit": PAGE_SIZE, "offset": offset or None})
        items = dig(response.json(), "items") if response.ok else None
        if not isinstance(items, list):
            raise API.build_read_error(access, response, subject)
        return Page(items, offset + len(items) if dig(response.json(), "_links", "next") else None)

    items = iter_items(fetch_page, start=0, max_pages=MAX_PAGES)
    return [item for item in items if isinstance(dig(item, "key"), str)]
