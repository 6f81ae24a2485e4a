"""Polling for externally observable conditions."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Any


def wait_until(poll: Callable[[], Any], condition: Callable[[Any], bool] = bool, timeout: float = 120.0) -> Any:
    """Return the result of `poll` once it meets `condition`. Raises AssertionError after `timeout` seconds."""
    deadline = time.monotonic() + timeout
    while not condition(last_result := poll()):
        assert time.monotonic() < deadline, last_result
        time.sleep(0.05)  # another process; there is no event to wait on
    return last_result
