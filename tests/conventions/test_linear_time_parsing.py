"""Text parsing takes roughly linear time, even on pathological input (ReDoS).

A regex that rescans from every character is quadratic and blocks other requests while it runs.
"""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterable, Sequence
from functools import partial

import pytest

from tests.conventions import readers
from tests.conventions.readers import Reader

pytestmark = pytest.mark.slow

SHORT_LENGTH = 4_000  # characters; the long text has ten times as many
MAX_SLOWDOWN_10X = 30  # for ten times the input
MAX_SLOWDOWN_4X = 10  # for four times the input; quadratic time gives sixteen
NEGLIGIBLE_SECONDS = 0.0008  # on the short text; even if quadratic, 100,000 characters take under 0.5 s
PROSE = "We watch the error rate for 10 minutes after the release, and go back if it is above 5 % (see the runbook). "
# Repeated to build inputs: words, images, tables, lists, code, mojibake. The first few are representative.
FRAGMENTS = (
    PROSE, "a", " ", "- a\n", "[a](", "AAAA/", "| a ", "{a", "\n", "# a\n", "`", "a: ", "/**/", "https://", "_a",
    "a b ", "a.", "a-", "1", "1 ", "\t", " \n", "a\n", "1. a\n", "`a` ", "[", "(a", "{", "{{a}", "<", "<a", '"',
    "'", "\\", ": ", "a:\n  ", "/*", "$$", "$a$ ", "-- ", "a@", "@a.", "&a ", "*a ", "é", "âœ", "\x1b[", "a, ", "a; ",
)  # fmt: skip
SAMPLE_SIZE = 5
CONFIRMATIONS = 9


def test_regexes_run_in_linear_time() -> None:
    text_readers = list(readers.find_patterns())
    assert len(text_readers) > 200
    assert any(reader.name.startswith("rollback_portal.sdk.") for reader in text_readers)
    assert _find_slow_readers(text_readers, FRAGMENTS) == []


@pytest.mark.django_db
def test_text_functions_run_in_linear_time() -> None:
    text_readers = list(readers.find_text_functions())
    assert len(text_readers) > 80
    assert {reader.name for reader in text_readers} >= readers.OTHER_TEXT_FUNCTIONS
    assert _find_slow_readers(text_readers, FRAGMENTS[:SAMPLE_SIZE], SHORT_LENGTH // 2) == []


def test_superlinear_growth_is_detected() -> None:
    """Uses synthetic timings so that machine load cannot affect the result."""
    assert (
        _describe_slowdown(lambda length: length**2 / 1e6, "a", SHORT_LENGTH)
        == "16 times as long for four times the text"
    )
    assert (
        _describe_slowdown(lambda length: length**1.6 / 1e6, PROSE, SHORT_LENGTH)
        == "40 times as long for ten times the text"
    )
    assert _describe_slowdown(lambda length: length / 1e3, PROSE, SHORT_LENGTH) == ""
    noisy_timings = iter([0.001, 0.001, 0.013, 0.0003, 0.004, 0.001, 0.004])
    assert _describe_slowdown(lambda length: next(noisy_timings), "a", SHORT_LENGTH) == ""
    # A really quadratic pattern must be slow enough not to be dismissed as negligible.
    assert _measure_cpu_seconds(Reader("bad", re.compile(r"\w+@").search), "a", SHORT_LENGTH) > NEGLIGIBLE_SECONDS


def _find_slow_readers(
    text_readers: Iterable[Reader], fragments: Sequence[str], length: int = SHORT_LENGTH
) -> list[str]:
    """Describe each reader that slows down superlinearly on a repeated fragment or one of its own keywords."""
    cases = [
        (reader, fragment)
        for reader in text_readers
        for fragment in (*fragments, *(f"{word} " for word in reader.words))
    ]
    results = [
        (reader, fragment, _describe_slowdown(partial(_measure_cpu_seconds, reader, fragment), fragment, length))
        for reader, fragment in cases
    ]
    return [f"{reader.name}: {slowdown} for {fragment!r}" for reader, fragment, slowdown in results if slowdown]


def _describe_slowdown(measure: Callable[[int], float], fragment: str, length: int) -> str:
    """Describe an excessive slowdown on longer input, or return ""."""
    if measure(length) < NEGLIGIBLE_SECONDS:
        return ""
    # Four times the input comes first, because ten times could take minutes.
    if slowdown := _confirm_slowdown(measure, length, 4, MAX_SLOWDOWN_4X):
        return f"{slowdown:.0f} times as long for four times the text"
    if fragment == PROSE and (slowdown := _confirm_slowdown(measure, length, 10, MAX_SLOWDOWN_10X)):
        return f"{slowdown:.0f} times as long for ten times the text"
    return ""


def _confirm_slowdown(measure: Callable[[int], float], length: int, factor: int, limit: int) -> float:
    """Return the smallest slowdown if every pair of measurements exceeds `limit`, or else 0.

    Pairs are measured back to back. Comparing the best of each length would let one lucky short run fail the test.
    """
    slowdowns = []
    for _ in range(CONFIRMATIONS):
        short, long = measure(length), measure(factor * length)
        if not short or long <= limit * short:
            return 0
        slowdowns.append(long / short)
    return min(slowdowns)


def _measure_cpu_seconds(reader: Reader, fragment: str, length: int) -> float:
    """Return the CPU time that the reader takes on `fragment` repeated to `length` characters."""
    text = (fragment * (length // len(fragment) + 1))[:length]
    start = time.thread_time()
    try:
        reader.read(text)
    except Exception:  # rejecting the text is fine if it is fast
        return time.thread_time() - start
    return time.thread_time() - start
