"""Validates phone numbers. They are stored as entered, with leading zeros, brackets and extensions."""

from __future__ import annotations

import re

from apps.core.parsing import ParseError
from apps.core.parsing.whitespace import excerpt, normalise_whitespace

MAX_PHONE_LENGTH = 40
DASHES_TO_HYPHEN = str.maketrans(dict.fromkeys("‐‑‒–—−", "-"))  # word processors replace hyphens
EXTENSION_PATTERN = r"(?:[ ,;]{0,4}(?:ext(?:ension|n)?\.?|x|,|;ext=|dw\.?)| #) ?[0-9]{1,8}#?"
TRAILING_EXTENSION_RE = re.compile(rf"{EXTENSION_PATTERN}$", re.IGNORECASE)
PHONE_NUMBER_RE = re.compile(rf"(?:\+|\(\+?)?[0-9*][0-9 ()./*#-]*(?:{EXTENSION_PATTERN})?", re.IGNORECASE)
VANITY_NUMBER_RE = re.compile(r"\+?[0-9][0-9 ()-]{2,}[A-Z][A-Z -]*")  # 1800 ROLLBACK
KEYPAD = {"ABC": "2", "DEF": "3", "GHI": "4", "JKL": "5", "MNO": "6", "PQRS": "7", "TUV": "8", "WXYZ": "9"}
LETTERS_TO_DIGITS = str.maketrans({letter: digit for key_letters, digit in KEYPAD.items() for letter in key_letters})


def parse_phone(text: str) -> str:
    """Return the number as entered, or "" for empty input. Raises ParseError if it cannot be dialled."""
    line = normalise_whitespace(text).translate(DASHES_TO_HYPHEN).removeprefix("tel:").strip()
    if not line:
        return ""
    digit_count = sum(character.isdecimal() for character in line)
    has_valid_length = digit_count >= 3 and len(line) <= MAX_PHONE_LENGTH
    patterns = (PHONE_NUMBER_RE, VANITY_NUMBER_RE)
    if not has_valid_length or not any(pattern.fullmatch(line) for pattern in patterns):
        raise ParseError(
            f"“{excerpt(text)}” is not a valid phone number. Use a format such as +61 3 5550 1234 ext. 12."
        )
    return line


def to_tel_url(number: str) -> str:
    """Return the `tel:` URL for a stored number. An extension is dialled after a pause."""
    main_number = TRAILING_EXTENSION_RE.sub("", number)
    extension_text = number[len(main_number) :]
    extension = "".join(filter(str.isdecimal, extension_text))
    # The trunk prefix in “+44 (0)20 …” is not dialled after a country code.
    dialled_text = main_number.replace("(0)", "").translate(LETTERS_TO_DIGITS)
    digits = re.sub(r"[^0-9+*#]", "", dialled_text)
    digits = digits.replace("#", "%23")
    return f"tel:{digits},{extension}" if extension else f"tel:{digits}"
