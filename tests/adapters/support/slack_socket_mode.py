"""Helpers shared by `adapters/slack/test_slack_socket_mode.py` and related tests."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Any

from rollback_portal.simulators import Simulators

TEAM = "motion-mavericks"


def wait_until(predicate: Callable[[], Any], seconds: float = 10) -> Any:
    """Poll until the predicate is true; the simulator runs in another process and cannot signal us."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        if result := predicate():
            return result
    raise AssertionError("Timed out waiting for the condition.")


def get_socket_state(simulators: Simulators) -> dict[str, Any]:
    """Return the simulator's open socket count and the messages it has received."""
    state: dict[str, Any] = simulators.run_action("slack", "lines", organisation=TEAM)
    return state
