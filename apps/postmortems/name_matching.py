"""Finds names in prose, in any script and with any punctuation, but not inside longer words."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Iterable
from itertools import groupby

# In these scripts no space need follow a name. They are identified by the start of a character's Unicode name.
UNSPACED_SCRIPTS = ("CJK", "IDEOGRAPHIC", "HIRAGANA", "KATAKANA", "HANGUL", "THAI", "LAO", "KHMER", "MYANMAR")
WORD_SEPARATOR = r"[\W_]{1,8}"  # enough for an indented line break, or for Markdown emphasis


def replace_names(text: str, names: Iterable[str], replacement: str, *, ignore_case: bool = False) -> str:
    """Replace the names, longest first so that “Ann Lee” is not matched as just “Ann”. Accents are ignored."""
    folded_characters = [_fold(character, ignore_case) for character in text]
    folded_text = "".join(folded_characters)
    offsets = [offset for offset, folded in enumerate(folded_characters) for _ in folded] + [len(text)]
    ends_by_start: dict[int, int] = {}
    matched: set[int] = set()
    for name in sorted({_fold(name, ignore_case).strip() for name in names} - {""}, key=len, reverse=True):
        for start, end in _find_name(name, folded_text):
            span = range(offsets[start], max(offsets[end], offsets[end - 1] + 1))
            if matched.isdisjoint(span):
                matched.update(span)
                ends_by_start[span.start] = span.stop
    for start in sorted(ends_by_start, reverse=True):
        text = text[:start] + replacement + text[ends_by_start[start] :]
    return text


def _fold(text: str, ignore_case: bool) -> str:
    text = unicodedata.normalize("NFKD", text)
    if ignore_case:
        text = text.upper().casefold()  # casefold() alone keeps the Turkish ı apart from its capital
    # Format characters, such as a soft hyphen, are invisible.
    return "".join(char for char in text if not unicodedata.combining(char) and unicodedata.category(char) != "Cf")


def _find_name(name: str, text: str) -> list[tuple[int, int]]:
    """Return the name's spans. Punctuation may differ only in a name of several words, or “C++” would match “C”."""
    words = ["".join(characters) for is_word, characters in groupby(name, _is_word_character) if is_word]
    if not all(word in text for word in words):
        return []
    pattern = re.escape(name)
    if len(words) > 1:
        ending = name.rpartition(words[-1])[2]
        pattern += f"|{WORD_SEPARATOR.join(map(re.escape, words))}(?:{re.escape(ending)})?"
    # The lookahead also finds a match that starts inside a rejected one.
    spans = [match.span(1) for match in re.finditer(f"(?=({pattern}))", text)]
    return [span for span in spans if not any(_is_inside_word(text, offset) for offset in span)]


def _is_word_character(character: str) -> bool:
    return unicodedata.category(character)[0] in "LMN"  # unlike \w, this includes the vowel signs of Indic scripts


def _is_inside_word(text: str, offset: int) -> bool:
    return 0 < offset < len(text) and all(
        _is_word_character(character) and not unicodedata.name(character, "").startswith(UNSPACED_SCRIPTS)
        for character in text[offset - 1 : offset + 1]
    )
