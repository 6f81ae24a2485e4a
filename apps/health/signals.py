"""Formats error rates and latencies. No I/O."""

from __future__ import annotations

from enum import Enum, auto


class Unit(Enum):
    PERCENT = auto()
    MILLISECONDS = auto()

    def format(self, value: float) -> str:
        return format_percent(value) if self is Unit.PERCENT else f"{value:,.0f} ms"


def format_percent(percent: float) -> str:
    """Format an error rate like the `percent` template filter: 33.3%, 25%."""
    return f"{percent:.1f}".removesuffix(".0") + "%"
