"""Texts as keyboards, wikis and spreadsheets leave them: blanks of any width, letters in two parts, unseen marks."""

from __future__ import annotations

import unicodedata

# A byte order mark, soft hyphens, and what has no width. Those that join letters of a script or an emoji stay.
UNSEEN = dict.fromkeys(map(ord, "\ufeff\u00ad\u200b\u2060\u200e\u200f\u202a\u202b\u202c\u2066\u2067\u2068\u2069"))


def one_line(text: str) -> str:
    """Return the words of a text with one plain blank between them, without what nobody sees."""
    return " ".join(unicodedata.normalize("NFC", text).translate(UNSEEN).split())


def shown(text: str) -> str:
    """Return what a message repeats of a text: enough to find it again."""
    line = one_line(text)
    return f"{line[:59]}…" if len(line) > 60 else line
