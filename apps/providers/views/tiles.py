"""The provider grid: one tile per provider, with its logo and what it is used for."""

from __future__ import annotations

import re
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from django.contrib.staticfiles import finders
from django.http import HttpRequest
from django.templatetags.static import static

from apps.providers import registry
from rollback_portal.sdk.contract import Provider

LOGO_SPRITE = "icons/providers.svg"
MAX_QUERY_LENGTH = 100
MAX_SPECIALISED_ROLES = 3  # a provider with more roles is general-purpose
ROLE_LABELS = {  # in display order
    "hosting": "Hosting",
    "flags": "Feature flags",
    "database": "Database",
    "backend": "Backend",
    "cache": "Cache",
    "code": "Source control",
    "registry": "Container images",
    "chat": "Chat",
    "paging": "Paging",
    "phone": "Calls and SMS",
    "mail": "Email",
    "status": "Status page",
    "errors": "Error tracking",
    "metrics": "Monitoring",
    "tracker": "Issues",
    "identity": "Identity",
    "payments": "Payments",
    "media": "Media",
    "data": "Data checks",
}


@dataclass(frozen=True)
class ProviderTile:
    """A provider as it appears in the grid."""

    provider: Provider

    @property
    def is_general_purpose(self) -> bool:
        return not self.provider.roles or len(self.provider.roles) > MAX_SPECIALISED_ROLES

    @property
    def purpose(self) -> str:
        """What the provider is used for, such as "Source control · Issues"."""
        if self.is_general_purpose:
            return "General purpose"
        return " · ".join(ROLE_LABELS.get(role, role.capitalize()) for role in self.provider.roles)

    @property
    def logo_url(self) -> str:
        """The URL of the logo in the sprite, or "" if the tile shows a monogram instead."""
        return f"{static(LOGO_SPRITE)}#{self.provider.slug}" if self.provider.slug in _load_logo_slugs() else ""

    @property
    def monogram(self) -> str:
        """The first two capitals of the name, or else its first letter."""
        base_name, _, _qualifier = self.provider.name.partition("(")
        capitals = "".join(letter for letter in base_name if letter.isupper())
        return capitals[:2] or self.provider.name[:1].upper()


def get_query(request: HttpRequest) -> str:
    return request.GET.get("q", "").strip()[:MAX_QUERY_LENGTH]


def search_tiles(query: str) -> list[ProviderTile]:
    """Return the tiles that match every term in `query`, ordered by purpose and name."""
    terms = query.casefold().split()
    matches = []
    for provider in registry.list_providers():
        tile = ProviderTile(provider)
        if all(term in _get_search_text(tile) for term in terms):
            matches.append(tile)
    return sorted(matches, key=_get_sort_key)


def _get_search_text(tile: ProviderTile) -> str:
    provider = tile.provider
    titles = [action.title for action in provider.actions] + [check.title for check in provider.checks]
    return " ".join([provider.slug, provider.name, tile.purpose, *provider.roles, *titles]).casefold()


def _get_sort_key(tile: ProviderTile) -> tuple[int, str]:
    """Order by the provider's first role, with general-purpose providers last, and then by name."""
    role = "" if tile.is_general_purpose else tile.provider.roles[0]
    position = list(ROLE_LABELS).index(role) if role in ROLE_LABELS else len(ROLE_LABELS)
    return position, tile.provider.name.casefold()


@cache
def _load_logo_slugs() -> frozenset[str]:
    sprite = Path(str(finders.find(LOGO_SPRITE))).read_text()
    return frozenset(re.findall(r'<symbol id="([^"]+)"', sprite))
