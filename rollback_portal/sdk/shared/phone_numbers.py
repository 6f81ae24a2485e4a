"""Normalise phone numbers to E.164."""

from __future__ import annotations

import re

PHONE_NUMBER_FORMAT_HINT = "Include the country code, for example +49 170 1234567."
_TRUNK_PREFIX_RE = re.compile(r"\(0\)")  # as in +49 (0)170; domestic calls only
_SEPARATOR_RE = re.compile(r"[\s().\-/\u00a0\u2010-\u2015]+")
_E164_RE = re.compile(r"\+[1-9][0-9]{6,14}")


def normalise_phone_number(text: str) -> str:
    """Return the number in E.164 form (+491701234567), or "" if it is invalid or has no country code."""
    number = _TRUNK_PREFIX_RE.sub("", text.strip())
    number = _SEPARATOR_RE.sub("", number)
    if number.startswith("00"):  # the international call prefix
        number = "+" + number.removeprefix("00")
    return number if _E164_RE.fullmatch(number) else ""
