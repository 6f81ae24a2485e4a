"""Helpers shared by `adapters/slack/test_slack_socket_mode.py` and related tests."""

from __future__ import annotations

from typing import Any

from rollback_portal.simulators import Simulators

TEAM = "motion-mavericks"


def get_socket_state(simulators: Simulators) -> dict[str, Any]:
    """Return the simulator's open socket count and the messages it has received."""
    state: dict[str, Any] = simulators.run_action("slack", "lines", organisation=TEAM)
    return state
