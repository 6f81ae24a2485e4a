"""An alert as any provider tells it: what is wrong, since when, and whether it still is. Pure.

Each adapter whose webhook carries alerts reads them out of its own shape. What is missing or of another kind is left
out, never guessed: a signed delivery may still say anything.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any

from django.utils.dateparse import parse_datetime

LONGEST_TITLE, LONGEST_LABEL, MOST_LABELS = 200, 200, 40
MILLISECONDS = re.compile(r"[0-9]{13}")


@dataclass(frozen=True)
class Alert:
    """One alert. `key` is the same from its beginning to its end; `labels` are what an organisation's rules read.

    `at` is when its source says that what is told here happened: the beginning, or the end. Deliveries come late and
    out of order, so this decides, and not when it was heard.
    """

    key: str
    title: str
    fires: bool
    labels: Mapping[str, str] = field(default_factory=dict)
    url: str = ""
    began_at: datetime | None = None
    at: datetime | None = None


def alert(
    key: Any, title: Any, *, fires: bool, labels: Iterable[tuple[Any, Any]] = (), url: Any = "", began_at: Any = None,
    at: Any = None,
) -> list[Alert]:  # fmt: skip
    """Return the alert that was told, as a list: an empty one where it does not say which alert it is.

    One that fires happened when it began, where its source tells no other time.
    """
    if not (known := plain(key)):
        return []
    kept = {plain(name): plain(value) for name, value in labels}
    named = sorted((name, value) for name, value in kept.items() if name and value)[:MOST_LABELS]
    link = plain(url, 500)
    return [
        Alert(
            key=known,
            title=plain(title) or "An alert without a title",
            fires=fires,
            labels=dict(named),
            url=link if link.startswith(("https://", "http://")) else "",
            began_at=(since := _moment(began_at)),
            at=_moment(at) or (since if fires else None),
        )
    ]


def plain(told: Any, longest: int = LONGEST_LABEL) -> str:
    """Return a text or number as one line of text; nothing for anything else."""
    if isinstance(told, bool) or not isinstance(told, str | int | float):
        return ""
    text = str(told)
    if not text.isprintable():
        text = "".join(character if character.isprintable() else " " for character in text)
    return " ".join(text.split())[:longest]


def _moment(told: Any) -> datetime | None:
    """Return a time with its zone, written out or in milliseconds since 1970.

    None for what is none, and for the year 1, which some write for “not yet”.
    """
    if isinstance(told, str) and MILLISECONDS.fullmatch(told):
        return datetime.fromtimestamp(int(told) / 1000, UTC)
    try:
        found = parse_datetime(told) if isinstance(told, str) else None
    except ValueError:
        return None
    return found if found and found.tzinfo and found.year > 1970 else None
