"""Discovers the simulators: one for each adapter that has one, and the simulated customer site."""

from importlib import import_module
from importlib.util import find_spec

from rollback_portal import adapters

from .world import Simulator

_CANDIDATES = {slug: f"rollback_portal.simulators.providers.{slug}" for slug in adapters.discover_slugs()}
SIMULATOR_MODULES = {slug: module for slug, module in _CANDIDATES.items() if find_spec(module)}
SIMULATOR_MODULES["site"] = "rollback_portal.simulators.site.simulator"


def load_simulators() -> dict[str, Simulator]:
    """Import and return all simulators by slug, in registry order."""
    return {slug: import_module(module_path).SIMULATOR for slug, module_path in SIMULATOR_MODULES.items()}
