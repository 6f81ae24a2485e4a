"""Every adapter has a simulator, and the contract tests exercise each of its actions and checks."""

from __future__ import annotations

import pytest

from apps.providers import registry
from apps.providers.simulation.registry import BUILT_IN as SIMULATORS
from tests.providers.cast import ASKS, USES

# Tried against a real Postgres, real processes, real Kubernetes and a mail server.
WITHOUT_SIMULATOR = {"sql", "command", "kubernetes", "mail"}


@pytest.mark.parametrize("slug", [slug for slug in registry.BUILT_IN if slug not in WITHOUT_SIMULATOR])
def test_an_adapter_is_in_the_cast_of_the_tests(slug: str) -> None:
    provider = registry.provider(slug)
    assert slug in SIMULATORS, f"Add a simulator to apps/providers/adapters/{slug}."
    actions = {one.name for one in provider.actions} - {use.call.action for use in USES if use.slug == slug}
    assert actions == set(), "Add an ordinary use of each to USES in tests/providers/cast.py."
    checks = {one.name for one in provider.checks} - {ask.call.action for ask in ASKS if ask.slug == slug}
    assert checks == set(), "Add an ordinary question for each to ASKS in tests/providers/cast.py."
