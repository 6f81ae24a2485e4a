"""Lengths of time as people write them: 90, 15m, 1 h, 1h30, 1.5 hours, PT15M."""

from __future__ import annotations

import re
from fractions import Fraction

from apps.accounts.parsing import Unreadable
from apps.accounts.parsing.whitespace import one_line, shown

SECONDS = {"seconds": 1, "minutes": 60, "hours": 3600, "days": 86_400, "weeks": 604_800}
CALLED = {
    "seconds": ("s", "sec", "secs", "second", "seconds"),
    "minutes": ("m", "min", "mins", "minute", "minutes", "'"),
    "hours": ("h", "hr", "hrs", "hour", "hours"),
    "days": ("d", "day", "days"),
    "weeks": ("w", "wk", "wks", "week", "weeks"),
}
UNITS = {word: unit for unit, words in CALLED.items() for word in words}
IN_WORDS = {"half an hour": "30 min", "an hour and a half": "90 min", "an hour": "1 h", "a day": "1 d", "a week": "1 w"}
PART = re.compile(r"([0-9]{1,9}(?:[.,][0-9]{1,2})?) ?([a-z']*)\.?(?: ?(?:,|and|&) ?| ?)")
ISO = re.compile(
    r"p(?:(?P<weeks>\d+)w|(?:(?P<days>\d+)d)?(?:t(?:(?P<hours>\d+)h)?(?:(?P<minutes>\d+)m)?(?:(?P<seconds>\d+)s)?)?)"
)
NEXT = {"hours": "minutes", "minutes": "seconds"}  # 1h30 is an hour and thirty minutes


def length_in(unit: str, text: str) -> int:
    """Return how many whole `unit`s ("minutes") a text says; a number alone counts them. Raises Unreadable."""
    words = one_line(text).casefold()
    words = IN_WORDS.get(words, words)
    parts = _iso(words) or _parts(words, unit)
    if not parts:
        raise Unreadable(f"“{shown(text)}” is not a length of time. {how_to_write(unit)}")
    length = sum((number * SECONDS[each] for number, each in parts), Fraction(0)) / SECONDS[unit]
    if length.denominator != 1:
        raise Unreadable(f"“{shown(text)}” does not come to whole {unit}. {how_to_write(unit)}")
    return int(length)


def how_to_write(unit: str) -> str:
    """Say how a length is written where `unit`s are asked for."""
    example = "90s or 2m" if unit == "seconds" else "15m or 1h30"
    return f"Write the {unit} as a number, like 90, or with a unit, like {example}."


def _parts(words: str, unit: str) -> list[tuple[Fraction, str]]:
    """Return each number with its unit, the largest first; nothing where a part is no such thing."""
    found: list[tuple[Fraction, str]] = []
    place = 0
    while place < len(words):
        part = PART.match(words, place)
        if part is None:
            return []
        number, word, place = part[1], part[2], part.end()
        before = found[-1][1] if found else ""
        means = UNITS.get(word, "") if word else NEXT.get(before, "") if found else unit
        if not means or (before and SECONDS[means] >= SECONDS[before]):
            return []
        found.append((Fraction(number.replace(",", ".")), means))
    return found


def _iso(words: str) -> list[tuple[Fraction, str]]:
    found = ISO.fullmatch(words)
    return [(Fraction(number), unit) for unit, number in found.groupdict().items() if number] if found else []
