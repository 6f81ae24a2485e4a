"""Streamed fragments have one root element each and no user-specific content."""

from __future__ import annotations

from typing import Any

from apps.timeline.live.topics import RENDERERS
from tests.conventions.support.fragments import list_violations
from tests.rollbacks.conftest import scenario

__all__ = ["scenario"]


def test_shared_fragments_have_one_root_and_no_user_specific_content(scenario: Any) -> None:
    # The object that each stream renders; all others render the incident.
    keys = {"now": scenario.organisation.pk, "rollback": scenario.propose().pk}
    keys["stakeholder-home"] = scenario.organisation.pk
    keys["service"] = scenario.environment.service_id
    assert {"incident", *keys} <= set(RENDERERS)
    for name, renderer in RENDERERS.items():
        if renderer.render and name != "rollback-group":  # checked in tests/rollbacks/groups/test_group_pages.py
            audience = "||" if name == "service" else "inside"  # both mean unrestricted, internal visibility
            assert list_violations(renderer.render(str(keys.get(name, scenario.incident.pk)), audience)) == [], name
