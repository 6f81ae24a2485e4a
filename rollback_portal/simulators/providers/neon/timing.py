"""Conversions between epoch milliseconds, RFC 3339 timestamps and simulated log sequence numbers (LSNs)."""

import re
from datetime import UTC, datetime

from .account import api_error


def format_timestamp(at_ms: int) -> str:
    """Format epoch milliseconds as RFC 3339 with second precision."""
    return datetime.fromtimestamp(at_ms / 1000, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def parse_timestamp_ms(text: str) -> int:
    """Parse an RFC 3339 timestamp to epoch milliseconds. Raises a 400 if it is invalid."""
    try:
        timestamp = datetime.fromisoformat(text)
    except ValueError:
        raise api_error(400, f"invalid timestamp: {text}") from None
    if timestamp.tzinfo is None:
        raise api_error(400, f"invalid timestamp: {text}")
    return int(timestamp.timestamp() * 1000)


def ms_to_lsn(project_created_ms: int, at_ms: int) -> str:
    """Return the LSN at `at_ms`. The simulator issues one LSN per second since project creation."""
    seconds = (at_ms - project_created_ms) // 1000
    high, remainder = divmod(seconds, 2**24)
    low = remainder << 8  # the last byte is always zero
    return f"{high:X}/{low:X}"


def lsn_to_ms(project_created_ms: int, lsn: str) -> int:
    """Convert a simulated Postgres log sequence number (LSN) to epoch milliseconds. Raises a 400 if it is invalid."""
    if not re.fullmatch(r"[0-9A-Fa-f]{1,8}/[0-9A-Fa-f]{1,8}", lsn):
        raise api_error(400, f"invalid LSN: {lsn}")
    high, low = (int(part, 16) for part in lsn.split("/"))
    position = (high << 32) + low  # an LSN is written as two 32-bit halves
    seconds = position // 256  # the simulated log grows by 256 bytes per second since project creation
    return project_created_ms + seconds * 1000
