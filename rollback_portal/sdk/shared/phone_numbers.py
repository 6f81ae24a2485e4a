"""Read telephone numbers as people write them, and write them as networks take them (E.164)."""

from __future__ import annotations

import re

LOOKS = "Write it with its country, such as +49 170 1234567."
_TRUNK = re.compile(r"\(0\)")  # +49 (0)170: the zero is dialled only inside the country
_BETWEEN = re.compile(r"[\s().\-/\u00a0\u2010-\u2015]+")
_NUMBER = re.compile(r"\+[1-9][0-9]{6,14}")


def dialled(text: str) -> str:
    """Return a number as +491701234567, or an empty text where its country is missing or it is no number."""
    plain = _BETWEEN.sub("", _TRUNK.sub("", text.strip()))
    plain = f"+{plain[2:]}" if plain.startswith("00") else plain
    return plain if _NUMBER.fullmatch(plain) else ""
