"""List the environments that a token reaches, in every project."""

from __future__ import annotations

from collections.abc import Sequence

from apps.providers.adapters.launchdarkly.client import API, LONGEST_KEY
from rollback_portal.sdk.api_client import segment
from rollback_portal.sdk.capabilities.discovery import MOST_PLACES, Place
from rollback_portal.sdk.contract import Access
from rollback_portal.sdk.outcomes import dig

PROJECTS = 20  # each is asked for its environments


def places(access: Access) -> Sequence[Place]:
    """Return the environments, those that LaunchDarkly calls critical first. Raises ProviderError."""
    found: list[tuple[bool, Place]] = []
    for project in _items(access, "/api/v2/projects", "The list of projects"):
        key, name = str(dig(project, "key")), str(dig(project, "name") or dig(project, "key"))
        path = f"/api/v2/projects/{segment(key, 'a project key', LONGEST_KEY)}/environments"
        for environment in _items(access, path, f"The environments of {name}"):
            settings = {"project_key": key, "environment_key": str(dig(environment, "key"))}
            title = str(dig(environment, "name") or dig(environment, "key"))
            found.append((bool(dig(environment, "critical")), Place(title, settings, belongs_to=name)))
    found.sort(key=lambda one: not one[0])
    return [place for _, place in found[:MOST_PLACES]]


def _items(access: Access, path: str, what: str) -> list[object]:
    answer = API.read(access, path, {"limit": PROJECTS})
    items = dig(answer.json(), "items") if answer.ok else None
    if not isinstance(items, list):
        raise API.unreadable(access, answer, what)
    return [item for item in items if isinstance(dig(item, "key"), str)]
