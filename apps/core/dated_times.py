"""Finds the times in sentences that the portal wrote, which are in UTC or in the organisation's time zone."""

import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from dataclasses import dataclass
from datetime import UTC, datetime, time, tzinfo
from functools import cache

from apps.core.time_zones import find_zone, format_zone_name

DATE_FORMATS = ("%Y-%m-%d", "%d %b %Y", "%d %B %Y")
# A freeze's times follow a weekday. They stay in the freeze's own zone.
DATED_TIME_RE = re.compile(
    r"\b(?<!Mon |Tue |Wed |Thu |Fri |Sat |Sun )(?P<date>\d{4}-\d\d-\d\d|\d\d? [A-Z][a-z]{2,8} \d{4})(?:,| at)? "
    r"(?P<time>\d\d:\d\d(?P<seconds>:\d\d)?) (?P<zone>(?:UTC)?[+-]\d\d(?:\d\d)?|[A-Z][A-Za-z]{2,4})(?![\w+/-]|:\d)",
    re.ASCII,
)
# The portal quotes users' text. Truncation can remove the closing mark.
QUOTATION_RE = re.compile(r"“(?:“[^“”]*”|[^”])*”?")
QUOTATION_OR_TIME_RE = re.compile(f"{QUOTATION_RE.pattern}|{DATED_TIME_RE.pattern}", re.ASCII)

# Returns the name of the zone of the organisation whose page is being rendered.
organisation_zone_loader: ContextVar[Callable[[], str] | None] = ContextVar("organisation_zone_loader", default=None)


@dataclass(frozen=True)
class DatedTime:
    at: datetime
    has_seconds: bool


@contextmanager
def use_organisation_zone(load_name: Callable[[], str]) -> Iterator[None]:
    """Set the organisation's zone outside a request. `load_name` is called at most once, and only if it is needed."""
    token = organisation_zone_loader.set(cache(load_name))
    try:
        yield
    finally:
        organisation_zone_loader.reset(token)


def split_times(sentence: str, *, skip_quotations: bool = True) -> Iterator[str | DatedTime]:
    """Yield the sentence's text and times in order. A time that is invalid or in another zone stays text."""
    position = 0
    for match in (QUOTATION_OR_TIME_RE if skip_quotations else DATED_TIME_RE).finditer(sentence):
        if match["date"] and (at := _parse_time(match)):
            yield sentence[position : match.start()]
            yield DatedTime(at, has_seconds=bool(match["seconds"]))
            position = match.end()
    yield sentence[position:]


def convert_utc_times(sentence: str, zone: tzinfo) -> str:
    """Return the sentence with its UTC times in `zone`, for a new document that is written in that zone."""

    def convert(match: re.Match[str]) -> str:
        at = _parse_time(match) if match["zone"] == "UTC" and str(zone) != "UTC" else None
        if at is None:
            return match[0]
        local_time = at.astimezone(zone)
        return f"{local_time:%-d %b %Y, %H:%M}{match['seconds'] or ''} {format_zone_name(local_time)}"

    return QUOTATION_OR_TIME_RE.sub(convert, sentence)


def _parse_time(match: re.Match[str]) -> datetime | None:
    load_name = organisation_zone_loader.get()
    zone = UTC if match["zone"] == "UTC" else find_zone(load_name() if load_name else "")
    if zone is None:
        return None
    for date_format in DATE_FORMATS:
        with suppress(ValueError):  # another format, or no such date
            day = datetime.strptime(match["date"], date_format).replace(tzinfo=zone)
            if day.year in (datetime.min.year, datetime.max.year):  # converting it could overflow
                return None
            local_time = datetime.combine(day, time.fromisoformat(match["time"]), zone)
            # The zone's name selects between the two occurrences of a time when daylight saving time ends.
            occurrences = (local_time, local_time.replace(fold=1))
            return next((at for at in occurrences if match["zone"] in (format_zone_name(at), at.tzname())), None)
    return None
