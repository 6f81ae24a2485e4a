"""Polling for changes that another process or thread makes, where there is no event to wait on."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Any


def wait_until(
    poll: Callable[[], Any],
    timeout: float = 60,
    interval: float = 0.02,
    *,
    condition: Callable[[Any], object] = bool,
    description: str | Callable[[], str] = "the condition",
) -> Any:
    """Return the first result of `poll` that meets `condition`. Raise TimeoutError after `timeout` seconds.

    A callable `description` is evaluated only on a timeout, so it can include a process's latest log.
    """
    deadline = time.monotonic() + timeout
    while not condition(result := poll()):
        if time.monotonic() > deadline:
            subject = description() if callable(description) else description
            raise TimeoutError(f"Timed out after {timeout:g}s waiting for {subject}. Last result: {result!r}")
        time.sleep(interval)
    return result
