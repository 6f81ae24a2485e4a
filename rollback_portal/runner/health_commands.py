"""Reads the endpoint that a container's health check command requests."""

from __future__ import annotations

import re
from collections.abc import Iterable

# Only the path, because a query can hold a token. One with a variable or a query does not match.
LOCAL_URL_RE = re.compile(
    r"""(?:localhost|127\.0\.0\.1|0\.0\.0\.0|\[::1\])(?::[\w${}:-]++)?(/[\w./~-]{1,200}+)(?=[\s"'`;|&)]|$)"""
)


def find_health_path(commands: Iterable[object]) -> str:
    """Return the first path that one of the commands, each a string or a list, requests from its own container."""
    for command in commands:
        text = " ".join(map(str, command)) if isinstance(command, list) else str(command or "")
        if match := LOCAL_URL_RE.search(text):
            return match[1]
    return ""
