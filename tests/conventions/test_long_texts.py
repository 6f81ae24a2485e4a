"""No text holds up the portal: what is ten times as long takes about ten times as long to read, however strange it is.

A pattern that begins anew at every letter takes a hundred times as long, and nobody else is served meanwhile.
"""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterable, Sequence
from functools import partial

import pytest

from tests.conventions import readers
from tests.conventions.readers import Reader

SHORT = 4_000  # characters; the long text has ten times as many
AT_MOST = 30  # times as long for ten times the text
FOUR_AT_MOST = 10  # times as long for four times the text; what begins anew at every letter takes sixteen times
QUICK_SECONDS = 0.0008  # for the short text: then one of a hundred thousand takes no half second, whatever is done
PROSE = "We watch the error rate for 10 minutes after the release, and go back if it is above 5 % (see the runbook). "
# What repeats in texts: words, pictures, tables, lists, code, broken characters. The first ones stand for all.
PIECES = (
    PROSE, "a", " ", "- a\n", "[a](", "AAAA/", "| a ", "{a", "\n", "# a\n", "`", "a: ", "/**/", "https://", "_a",
    "a b ", "a.", "a-", "1", "1 ", "\t", " \n", "a\n", "1. a\n", "`a` ", "[", "(a", "{", "{{a}", "<", "<a", '"',
    "'", "\\", ": ", "a:\n  ", "/*", "$$", "$a$ ", "-- ", "a@", "@a.", "&a ", "*a ", "é", "âœ", "\x1b[", "a, ", "a; ",
)  # fmt: skip
FEW = 5


def test_no_pattern_takes_long_for_a_long_text() -> None:
    known = list(readers.patterns())
    assert len(known) > 200
    assert _slow(known, PIECES) == []


@pytest.mark.django_db
def test_no_function_takes_long_for_a_long_text() -> None:
    known = list(readers.functions())
    assert len(known) > 30
    assert _slow(known, PIECES[:FEW], SHORT // 2) == []


def test_what_begins_anew_at_every_letter_is_found() -> None:
    """The times are given here and not measured, so that no busy machine changes them."""
    assert _fault(lambda length: length**2 / 1e6, "a", SHORT) == "16 times as long for four times the text"
    assert _fault(lambda length: length**1.6 / 1e6, PROSE, SHORT) == "40 times as long for ten times the text"
    assert _fault(lambda length: length / 1e3, PROSE, SHORT) == ""
    assert _seconds(Reader("bad", re.compile(r"\w+@").search), "a", SHORT) > QUICK_SECONDS


def _slow(known: Iterable[Reader], pieces: Sequence[str], short: int = SHORT) -> list[str]:
    tried = [(one, piece) for one in known for piece in (*pieces, *(f"{word} " for word in one.words))]
    faults = [(one, piece, _fault(partial(_seconds, one, piece), piece, short)) for one, piece in tried]
    return [f"{one.name}: {fault} for {piece!r}" for one, piece, fault in faults if fault]


def _fault(seconds: Callable[[int], float], piece: str, length: int) -> str:
    """Return how much longer a longer text takes, where that is too much. Asked again before it counts."""
    once = seconds(length)
    if once < QUICK_SECONDS:
        return ""
    if seconds(4 * length) > FOUR_AT_MOST * once:  # ten times the text could take minutes
        once, longer = (min(seconds(times * length) for _ in range(3)) for times in (1, 4))
        if longer > FOUR_AT_MOST * once:
            return f"{longer / once:.0f} times as long for four times the text"
    if piece != PROSE or seconds(10 * length) < AT_MOST * once:
        return ""
    once, longest = (min(seconds(times * length) for _ in range(3)) for times in (1, 10))
    return f"{longest / once:.0f} times as long for ten times the text" if longest > AT_MOST * once else ""


def _seconds(reader: Reader, piece: str, length: int) -> float:
    text = (piece * (length // len(piece) + 1))[:length]
    began = time.thread_time()
    try:
        reader.read(text)
    except Exception:  # it may refuse the text, as long as it does so quickly
        return time.thread_time() - began
    return time.thread_time() - began
