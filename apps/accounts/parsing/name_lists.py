"""Lists as people paste them: one on each line, with bullets, or side by side."""

from __future__ import annotations

import re
from collections.abc import Collection
from email.utils import getaddresses

from apps.accounts.parsing import Unreadable
from apps.accounts.parsing.whitespace import one_line, shown

BULLET = re.compile(r"^[•◦▪‣·*–-]\s+")
LEGAL_FORM = re.compile(  # what stands behind the comma of one company's name
    r"(?:inc|incorporated|ltd|limited|llc|llp|lp|plc|corp|co|gmbh|ag|kg|sa|sas|sarl|srl|spa|bv|nv|ab|oy|aps|pty ltd)",
    re.IGNORECASE,
)


def lines_of(text: str) -> list[str]:
    """Return the lines that say something, without their bullets."""
    return [said for line in text.splitlines() if (said := one_line(BULLET.sub("", line.strip(), count=1)))]


def names_of(text: str, known: Collection[str] = ()) -> list[str]:
    """Return names that may hold blanks. Raises Unreadable for a line with commas that can be one name or several.

    `known` are names that exist, with or without a comma.
    """
    return [name for line in lines_of(text.replace("\t", "\n")) for name in _names(line, known)]


def words_of(text: str) -> list[str]:
    """Return words that never hold a comma: flags, variables, slugs."""
    return [
        word
        for line in lines_of(text.replace("\t", "\n"))
        for part in re.split(r"[,;]", line)
        if (word := part.strip(" \"'"))
    ]


def addresses_of(text: str) -> list[str]:
    """Return the mail addresses of a text, also of “Ann Lee <ann@example.com>; bob@example.com”.

    What is none stays in the list as it was typed, so that whoever checks it can name it.
    """
    found = []
    for line in lines_of(text):
        if "@" not in line:
            found.append(line)
            continue
        parts = re.split(r"[;\s]+", line) if "<" not in line and '"' not in line else [line.replace(";", ",")]
        for part in filter(None, (part.strip(" ,") for part in parts)):
            found += [address for _, address in getaddresses([part]) if address] or [part]
    return found


def _names(line: str, known: Collection[str]) -> list[str]:
    if line in known:
        return [line]
    if len(line) > 2 and line[0] + line[-1] in ('""', "“”", "„“") and not {'"', "“"} & set(line[1:-1]):
        return [line[1:-1].strip()]
    parts = [part.strip() for part in line.split(";") if part.strip()]
    if len(parts) > 1:
        return [name for part in parts for name in _names(part, known)]
    several = [part.strip() for part in line.split(",") if part.strip()]
    if len(several) < 2 or all(LEGAL_FORM.fullmatch(part.replace(".", "")) for part in several[1:]):
        return [line]
    raise Unreadable(
        f"“{shown(line)}” can be one name or {len(several)}. Write each on its own line, and a name with a comma in "
        "quotes."
    )
