"""Discovers the simulators: the `simulator` module of each adapter that has one, and the simulated customer site."""

from importlib import import_module
from importlib.util import find_spec

from apps.providers import adapters

from .world import Simulator

_CANDIDATES = {slug: f"{adapters.__name__}.{slug}.simulator" for slug in adapters.discover_slugs()}
BUILT_IN = {slug: module for slug, module in _CANDIDATES.items() if find_spec(module)}
BUILT_IN["site"] = "apps.providers.site.simulator"


def simulators() -> dict[str, Simulator]:
    """Every simulator by slug, in the order they are announced."""
    return {slug: import_module(path).SIMULATOR for slug, path in BUILT_IN.items()}
