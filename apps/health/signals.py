"""Formats error rates. No I/O."""

from __future__ import annotations


def format_percent(percent: float) -> str:
    """Format an error rate like the `percent` template filter: 33.3%, 25%."""
    return f"{percent:.1f}".removesuffix(".0") + "%"
