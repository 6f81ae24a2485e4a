"""Look up providers by slug: the built-in adapters, and plugins that other packages declare as entry points."""

from __future__ import annotations

import logging
from dataclasses import dataclass, field
from functools import cache
from importlib import import_module
from importlib.metadata import EntryPoint, entry_points

from rollback_portal import adapters
from rollback_portal.sdk.contract import Provider

logger = logging.getLogger(__name__)

ENTRY_POINT_GROUP = "rollback_portal.providers"
BUILT_IN_PROVIDERS = {slug: f"{adapters.__name__}.{slug}.provider" for slug in adapters.discover_slugs()}


class UnknownProviderError(KeyError):
    """There is no provider with that slug."""


@dataclass(frozen=True)
class Plugins:
    """The installed plugins by slug: those that loaded, and an error message for each that did not."""

    providers: dict[str, Provider] = field(default_factory=dict)
    errors: dict[str, str] = field(default_factory=dict)


@cache
def get_provider(slug: str) -> Provider:
    """Return the cached provider instance for `slug`. Raises UnknownProviderError."""
    if slug in BUILT_IN_PROVIDERS:
        return _load_built_in(slug)
    try:
        return load_plugins().providers[slug]
    except KeyError:
        raise UnknownProviderError(slug) from None


def list_providers() -> list[Provider]:
    """Return all providers in registration order, built-in ones first."""
    return [get_provider(slug) for slug in (*BUILT_IN_PROVIDERS, *load_plugins().providers)]


@cache
def load_plugins() -> Plugins:
    """Import all plugins, once per process. One that fails is logged and skipped, so the other providers still work."""
    plugins = Plugins()
    for entry_point in entry_points(group=ENTRY_POINT_GROUP):
        if entry_point.name in plugins.providers:
            continue
        try:
            plugins.providers[entry_point.name] = _load_plugin(entry_point)
        except Exception as error:  # third-party code can raise anything on import
            logger.exception(
                "Failed to load provider plugin %s (%s); skipping it.", entry_point.name, entry_point.value
            )
            plugins.errors[entry_point.name] = f"{type(error).__name__}: {error}"
    return plugins


def _load_built_in(slug: str) -> Provider:
    module = import_module(BUILT_IN_PROVIDERS[slug])
    classes = [member for member in vars(module).values() if isinstance(member, type)]
    for candidate in classes:
        if issubclass(candidate, Provider) and getattr(candidate, "slug", None) == slug:
            return candidate()
    raise TypeError(f"{BUILT_IN_PROVIDERS[slug]} defines no Provider with the slug {slug!r}.")


def _load_plugin(entry_point: EntryPoint) -> Provider:
    if entry_point.name in BUILT_IN_PROVIDERS:
        raise ValueError(f"The slug {entry_point.name!r} is reserved by a built-in provider.")
    plugin_class = entry_point.load()
    plugin = plugin_class()
    if not isinstance(plugin, Provider) or plugin.slug != entry_point.name:
        raise TypeError(f"{entry_point.value} is not a Provider with the slug {entry_point.name!r}.")
    return plugin
