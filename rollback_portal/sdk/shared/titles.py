"""Fit titles into the length limits of code hosts and issue trackers."""

from __future__ import annotations

from typing import NamedTuple


class TitledText(NamedTuple):
    title: str
    description: str


def shorten_title(title: str, max_length: int) -> str:
    """Return the title on one line, truncated with an ellipsis if it is longer than `max_length`."""
    line = " ".join(title.split())
    return line if len(line) <= max_length else f"{line[: max_length - 1]}…"


def fit_title(title: str, description: str, max_length: int) -> TitledText:
    """Return the title and description to send. A truncated title is repeated in full above the description.

    Escape the title first, because escaping makes it longer.
    """
    line = " ".join(title.split())
    if len(line) <= max_length:
        return TitledText(line, description)
    full_description = f"{line}\n\n{description}" if description else line
    return TitledText(shorten_title(line, max_length), full_description)
