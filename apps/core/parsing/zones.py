"""Parses time zones, and finds them in labels such as “Deployed at (UTC)”."""

from __future__ import annotations

import re
from datetime import UTC, datetime, timedelta, timezone, tzinfo
from functools import cache
from typing import NamedTuple
from zoneinfo import ZoneInfo, available_timezones

from apps.core.parsing import ParseError
from apps.core.parsing.whitespace import excerpt

UTC_OFFSET_RE = re.compile(r"(?:(?:utc|gmt) ?)?([+\-−–]) ?(\d{1,2}):?(\d{2})?(?: \(.*\))?", re.IGNORECASE)
ZONE_ABBREVIATION_RE = re.compile(r"\(?([A-Z]{2,5})\)?")
EXPLICIT_ZONE_RE = re.compile(
    # Also matches what `parse_zone` rejects, such as UTC+5.5 and “UTC 2”, so that no part of an offset is dropped.
    r"(?:(?:utc|gmt) ?[+\-−–] ?|(?<=[ (\[])[+\-−–])\d{1,2}(?:[:.,]?\d{1,2})?|(?:utc|gmt) ?\d{1,2}(?=[)\]]|$)"
    r"|gmt standard time|coordinated universal time|zulu"  # Windows calls British time “GMT Standard Time”
    r"|(?:africa|america|antarctica|asia|atlantic|australia|etc|europe|indian|pacific|us)/[\w/+-]{1,40}",
    re.IGNORECASE,
)
WORD_RE = re.compile(r"[A-Z]{2,20}(?![a-z])|[A-Z]?[a-z]{1,20}|[A-Z]")  # also splits snake_case and camelCase
INFORMAL_ZONE_RE = re.compile(
    r"(?<=[(\[])(?!local|date|iso|unix)(?:[a-z ]{2,30} time|pacific|mountain|central|eastern)(?=[)\]])", re.IGNORECASE
)
# Recognised in labels so that they are reported instead of ignored. They are not in the time zone database.
INFORMAL_ABBREVIATIONS = frozenset({"PT", "MT", "CT", "ET", "AET", "MEZ", "MESZ", "SGT", "BRT", "GST"})


class ZonedLabel(NamedTuple):
    label: str  # without the zone
    zone: str  # as written, or empty


def parse_zone(text: str, year: int) -> tzinfo:
    """Parse a UTC offset, an IANA name or an abbreviation that is unambiguous in `year`. Raises ParseError."""
    if text.upper() in ("Z", "ZULU", "UTC", "GMT", "COORDINATED UNIVERSAL TIME"):
        return UTC
    if match := UTC_OFFSET_RE.fullmatch(text):
        sign, hours, minutes = match.groups(default="0")
        if int(hours) < 24 and int(minutes) < 60:
            offset = timedelta(hours=int(hours), minutes=int(minutes))
            return timezone(offset if sign == "+" else -offset)
    if name := _get_names_by_lowercase().get(text.lower()):
        return ZoneInfo(name)

    offsets: list[timedelta] = []
    if abbreviation_match := ZONE_ABBREVIATION_RE.fullmatch(text.upper()):
        abbreviation = abbreviation_match[1]
        offsets = _get_offsets_by_abbreviation(year).get(abbreviation, [])
    if len(offsets) == 1:
        return timezone(offsets[0])
    if offsets:
        alternatives = " or ".join(map(_format_offset, offsets))
        raise ParseError(f"Time zone “{text}” is ambiguous. Use {alternatives} instead.")
    raise ParseError(
        f"Unknown time zone “{excerpt(text)}”. Use a UTC offset, such as +11:00, or a name, such as Europe/Berlin."
    )


def split_zone(label: str) -> ZonedLabel:
    """Separate a label from the time zone in it, as in “Start time in UTC”. The zone may still be ambiguous."""
    abbreviations = (word for word in WORD_RE.finditer(label) if _is_abbreviation(word.group().upper()))
    match = EXPLICIT_ZONE_RE.search(label)
    if match is None:
        match = next(abbreviations, None)
    if match is None:
        match = INFORMAL_ZONE_RE.search(label)
    if match is None:
        return ZonedLabel(label, "")
    prefix = label[: match.start()].removesuffix(" in ")
    suffix = label[match.end() :]
    return ZonedLabel(label=prefix + suffix, zone=match.group())


def _is_abbreviation(word: str) -> bool:
    return (
        word in ("Z", "UTC")
        or word in INFORMAL_ABBREVIATIONS
        or word in _get_offsets_by_abbreviation(datetime.now(UTC).year)
    )


@cache
def _get_names_by_lowercase() -> dict[str, str]:
    return {name.lower(): name for name in available_timezones() if name != "localtime"}


@cache
def _get_offsets_by_abbreviation(year: int) -> dict[str, list[timedelta]]:
    """Map each zone abbreviation to all UTC offsets it denotes worldwide in `year`, in ascending order."""
    offsets_by_abbreviation: dict[str, set[timedelta]] = {}
    for name in _get_names_by_lowercase().values():
        # Etc/ has fixed offsets, and posix/ and right/ duplicate the other zones.
        is_geographic = "/" in name and not name.startswith(("Etc/", "posix", "right"))
        if is_geographic:
            zone = ZoneInfo(name)
            for month in (1, 7):  # covers both standard and daylight saving time
                sample_time = datetime(year, month, 15, tzinfo=zone)
                abbreviation = sample_time.tzname() or ""
                offset = sample_time.utcoffset() or timedelta(0)
                offsets_by_abbreviation.setdefault(abbreviation, set()).add(offset)
    return {abbreviation: sorted(offsets) for abbreviation, offsets in offsets_by_abbreviation.items()}


def _format_offset(offset: timedelta) -> str:
    total_minutes = int(offset.total_seconds()) // 60
    sign = "-" if total_minutes < 0 else "+"
    hours, minutes = divmod(abs(total_minutes), 60)
    return f"{sign}{hours:02}:{minutes:02}"
