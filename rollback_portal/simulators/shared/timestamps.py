"""The timestamp formats that several providers share."""

from datetime import UTC, datetime


def format_iso_seconds(epoch_seconds: float) -> str:
    """Return a time such as `2026-01-02T03:04:05Z`."""
    return datetime.fromtimestamp(epoch_seconds, UTC).isoformat(timespec="seconds").replace("+00:00", "Z")


def format_iso_millis(epoch_seconds: float) -> str:
    """Return a time such as `2026-01-02T03:04:05.678Z`, like JavaScript's `toISOString`."""
    return datetime.fromtimestamp(epoch_seconds, UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
