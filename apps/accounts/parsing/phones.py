"""Phone numbers as they are dialled: kept as they were typed, with their zeros, brackets and extensions."""

from __future__ import annotations

import re

from apps.accounts.parsing import Unreadable
from apps.accounts.parsing.whitespace import one_line, shown

LONGEST = 40
DASHES = str.maketrans(dict.fromkeys("‐‑‒–—−", "-"))  # what word processors make of a hyphen
EXTENSION = r"(?:[ ,;]{0,4}(?:ext(?:ension|n)?\.?|x|,|;ext=|dw\.?)| #) ?[0-9]{1,8}#?"
EXTENSION_AT_END = re.compile(rf"{EXTENSION}$", re.IGNORECASE)
NUMBER = re.compile(rf"(?:\+|\(\+?)?[0-9*][0-9 ()./*#-]*(?:{EXTENSION})?", re.IGNORECASE)
WORD = re.compile(r"\+?[0-9][0-9 ()-]{2,}[A-Z][A-Z -]*")  # 1800 ROLLBACK
KEYS = {"ABC": "2", "DEF": "3", "GHI": "4", "JKL": "5", "MNO": "6", "PQRS": "7", "TUV": "8", "WXYZ": "9"}
LETTERS = str.maketrans({letter: key for letters, key in KEYS.items() for letter in letters})


def phone_of(text: str) -> str:
    """Return a number as it was typed, or an empty text for none. Raises Unreadable for what nobody can dial."""
    line = one_line(text).translate(DASHES).removeprefix("tel:").strip()
    if not line:
        return ""
    digits = sum(character.isdecimal() for character in line)
    if digits < 3 or len(line) > LONGEST or not (NUMBER.fullmatch(line) or WORD.fullmatch(line)):
        raise Unreadable(
            f"“{shown(text)}” cannot be dialled. Write the number as it is dialled, like +61 3 5550 1234 ext. 12."
        )
    return line


def to_dial(number: str) -> str:
    """Return the address of a link that dials a kept number; an extension follows after a pause."""
    main = EXTENSION_AT_END.sub("", number)
    extension = "".join(filter(str.isdecimal, number[len(main) :]))
    keys = re.sub(r"[^0-9+*#]", "", main.replace("(0)", "").translate(LETTERS))
    keys = keys.replace("#", "%23")
    return f"tel:{keys},{extension}" if extension else f"tel:{keys}"
