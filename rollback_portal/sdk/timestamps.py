"""Parses timestamps from outside the portal.

An extreme date can be stored but not read back, and overflows in time zone conversions, so it is treated as invalid.
"""

from __future__ import annotations

import re
from datetime import UTC, datetime, timedelta, tzinfo

MIN_YEAR, MAX_YEAR = 2000, 2099
MIN_TIMESTAMP = datetime(MIN_YEAR, 1, 1, tzinfo=UTC)
MAX_TIMESTAMP = datetime(MAX_YEAR + 1, 1, 1, tzinfo=UTC)  # exclusive
EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
EPOCH_UNITS_PER_SECOND = (1, 10**3, 10**6, 10**9)  # their plausible ranges do not overlap
EPOCH_TEXT_RE = re.compile(r"[0-9]{1,20}(\.[0-9]{1,9})?")
SPACE_BEFORE_ZONE_RE = re.compile(r"(?<!\s)\s++(?=Z$|[+-][0-9:]+$)")
UNPADDED_NUMBER_RE = re.compile(r"(?<![0-9.,])[0-9](?![0-9])")
MAX_TEXT_LENGTH = 100


def parse_timestamp(text: object, *, allow_epoch: bool = False, default_zone: tzinfo | None = None) -> datetime | None:
    """Return an ISO 8601 string or a datetime in UTC, or None if it is invalid or outside the years 2000 to 2099.

    A time without a zone is invalid unless `default_zone` is given. `allow_epoch` also accepts seconds, milliseconds,
    microseconds or nanoseconds since the epoch, as a number or a string. Never raises.
    """
    if isinstance(text, str):
        text = text.strip()
    if allow_epoch:
        if isinstance(text, int | float):
            return _convert_epoch(text)
        if isinstance(text, str) and EPOCH_TEXT_RE.fullmatch(text):
            return _convert_epoch(float(text))

    timestamp = _parse_iso(text) if isinstance(text, str) else text
    if not isinstance(timestamp, datetime):
        return None
    if timestamp.tzinfo is None:
        if default_zone is None:
            return None
        timestamp = timestamp.replace(tzinfo=default_zone)
    if not MIN_TIMESTAMP <= timestamp < MAX_TIMESTAMP:
        return None
    return timestamp.astimezone(UTC)


def _parse_iso(text: str) -> datetime | None:
    """Parse ISO 8601, tolerating lower case, a space before the zone, and numbers without their leading zero."""
    if len(text) > MAX_TEXT_LENGTH:
        return None
    text = SPACE_BEFORE_ZONE_RE.sub("", text.upper())
    text = UNPADDED_NUMBER_RE.sub(r"0\g<0>", text)
    try:
        return datetime.fromisoformat(text)
    except ValueError:
        return None


def _convert_epoch(number: float) -> datetime | None:
    """Convert an epoch time in whichever unit gives a plausible date. Return None if no unit does."""
    for units in EPOCH_UNITS_PER_SECOND:
        if MIN_TIMESTAMP.timestamp() * units <= number < MAX_TIMESTAMP.timestamp() * units:
            return EPOCH + timedelta(seconds=number / units)
    return None
