"""Helpers shared by `adapters/test_statuspage.py` and related tests."""

from typing import Any

from rollback_portal.simulators import Simulators


def get_page(simulators: Simulators) -> dict[str, Any]:
    """Return what visitors of the page see."""
    page_state: dict[str, Any] = simulators.run_action("statuspage", "look", organisation="motion-mavericks")
    return page_state
