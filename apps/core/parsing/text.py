"""Validates text that users enter."""

import unicodedata

from apps.core.exceptions import InvalidInputError

# Bidi controls and zero-width characters, which can make one name look like another.
INVISIBLE_CHARS = frozenset(
    "\u200b\u200e\u200f\u2028\u2029\u202a\u202b\u202c\u202d\u202e\u2060\u2066\u2067\u2068\u2069\ufeff"
)


def clean_text(value: str, field: str, *, limit: int, required: bool = True) -> str:
    """Return the stripped text. Raises InvalidInputError if it is missing, too long or has control characters."""
    value = value.strip()
    if required and not value:
        raise InvalidInputError(f"“{field}” is required.", field=field)
    if len(value) > limit:
        raise InvalidInputError(f"“{field}” must be at most {limit} characters.", field=field)
    # The Unicode categories "Cc" and "Cs" are control characters and surrogates. Newlines and tabs are allowed.
    if any(unicodedata.category(character) in ("Cc", "Cs") for character in value if character not in "\n\t"):
        raise InvalidInputError(f"“{field}” must not contain control characters.", field=field)
    return value


def clean_multiline_text(value: str, field: str, *, limit: int, required: bool = True) -> str:
    """Like `clean_text`, but first converts the browser's CRLF to LF."""
    return clean_text(value.replace("\r\n", "\n").replace("\r", "\n"), field, limit=limit, required=required)


def clean_name(value: str, field: str, *, limit: int) -> str:
    """Like `clean_text`, but also rejects bidi controls and invisible characters, which allow spoofing."""
    value = clean_text(value, field, limit=limit)
    if any(character in INVISIBLE_CHARS for character in value):
        raise InvalidInputError(
            f"“{field}” must not contain invisible or bidirectional control characters.", field=field
        )
    return value
