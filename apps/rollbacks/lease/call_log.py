"""The log of one provider call: buffered in memory during the call and saved with its result."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime

from apps.rollbacks.models import LogLine, Rollback
from apps.timeline.audit import insert
from rollback_portal.sdk import http_client

JournalLine = tuple[datetime, str, str]
DIRECTION_MARKERS = ("→", "←", "✕")


class Journal:
    """Buffers the log lines of one phase. The HTTP client has already redacted secrets."""

    def __init__(self) -> None:
        self.lines: list[JournalLine] = []

    def add_line(self, text: str) -> None:
        """Add a line. A leading marker and space, as in "→ GET /", is split off as its direction."""
        direction = ""
        if text.startswith(DIRECTION_MARKERS):
            direction = text[0]
            text = text[2:]
        self.lines.append((datetime.now(UTC), direction, text))

    @contextmanager
    def capture(self) -> Iterator[Callable[[str], None]]:
        """Capture all provider requests and responses made in the block."""
        with http_client.log_exchanges_to(self.add_line):
            yield self.add_line

    def write(self, rollback: Rollback, position: int, line_numbers: Iterator[int]) -> None:
        """Save the lines with the run's next line numbers. The caller's row lock on the run prevents gaps."""
        for logged_at, direction, text in self.lines:
            insert(
                LogLine(
                    organisation_id=rollback.organisation_id,
                    rollback=rollback,
                    number=next(line_numbers),
                    position=position,
                    at=logged_at,
                    direction=direction,
                    text=text[:2000],
                )
            )
