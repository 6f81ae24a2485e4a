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
from apps.providers.role_labels import ROLE_LABELS
from rollback_portal.sdk.contract import Provider

LOGO_SPRITE = "icons/providers.svg"
MAX_QUERY_LENGTH = 100
MAX_SPECIALISED_ROLES = 3  # a provider with more roles is general-purpose


@dataclass(frozen=True)
class Category:
    """A heading in the grid. Its providers use `icon` if they have no logo."""

    title: str
    icon: str
    roles: tuple[str, ...] = ()


OTHER_CATEGORY = Category("Other", "box")
CATEGORIES = (  # in display order
    Category("Hosting", "server", ("hosting",)),
    Category("Feature flags", "flag", ("flags",)),
    Category("Databases and caches", "database", ("database", "backend", "cache", "data")),
    Category("Code, images and issues", "git-compare", ("code", "registry", "tracker")),
    Category("Monitoring", "activity", ("errors", "metrics")),
    Category("Paging", "phone", ("paging", "phone")),
    Category("Communication", "message-square", ("chat", "mail", "status")),
    OTHER_CATEGORY,
)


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
        """The URL of the logo in the sprite, or "" if the tile shows its category's icon instead."""
        return f"{static(LOGO_SPRITE)}#{self.provider.slug}" if self.provider.slug in _load_logo_slugs() else ""

    @property
    def category(self) -> Category:
        """The category of the provider's first role."""
        if self.is_general_purpose:
            return OTHER_CATEGORY
        return get_role_category(self.provider.roles[0])


def get_role_category(role: str) -> Category:
    return next((category for category in CATEGORIES if role in category.roles), OTHER_CATEGORY)


def get_tile_query(request: HttpRequest) -> str:
    return request.GET.get("q", "").strip()[:MAX_QUERY_LENGTH]


def search_tiles(query: str) -> list[ProviderTile]:
    """Return the tiles that match every term in `query`, ordered by category and name."""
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
    return CATEGORIES.index(tile.category), tile.provider.name.casefold()


@cache
def _load_logo_slugs() -> frozenset[str]:
    sprite = Path(str(finders.find(LOGO_SPRITE))).read_text()
    return frozenset(re.findall(r'<symbol id="([^"]+)"', sprite))
