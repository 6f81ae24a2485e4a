"""Reads a past timestamp whose date, time and time zone may be spread over several cells and headings."""

from __future__ import annotations

import re
from dataclasses import dataclass, replace
from datetime import UTC, datetime, time, timedelta, tzinfo
from typing import NamedTuple

from apps.core.local_times import resolve_local_time
from apps.core.parsing import ParseError
from apps.core.parsing.datetimes import is_time_of_day, parse_timestamp, starts_with_date
from apps.core.parsing.whitespace import excerpt
from apps.core.parsing.zones import parse_zone, split_zone
from apps.web.bulk_import.columns import Column, normalise_heading
from apps.web.bulk_import.table import Cell, Row

MIN_YEAR = 2000
REMARK_RE = re.compile(r"[(\[]([^()\[\]]{1,120})[)\]]")
FORMAT_REMARK_RE = re.compile(
    r"yy|hh|iso|rfc|^local(?: time)?(?: ?zone)?$|required|optional|read only|24 ?h", re.IGNORECASE
)
TIME_COLUMN = Column(
    "time",
    (
        "deployment time", "deploy time", "deployed time", "release time", "time deployed", "time released", "time",
        "time of day", "end time", "finish time", "start time", "uhrzeit", "zeit", "heure", "hora", "ora", "tijd",
        "時刻",
    ),
    accepts=is_time_of_day,
    ambiguous_aliases=("deployed at", "finished at", "timestamp", "when", "at", "started at", "hour"),
    has_zone=True,
    qualifier=True,
)  # fmt: skip
# Selected only if another heading is the time column. It shows whether an end time is on the following day.
START_TIME_COLUMN = Column("start_time", accepts=is_time_of_day, has_zone=True, qualifier=True)
MERIDIEM_COLUMN = Column(
    "am/pm",
    ("meridiem",),
    accepts=lambda cell: normalise_heading(cell) in ("am", "pm"),
    ambiguous_aliases=("period",),
    qualifier=True,
)
TIME_ZONE_COLUMN = Column(
    "time_zone",
    ("tz", "utc offset", "zeitzone", "fuseau horaire", "zona horaria"),
    accepts=lambda cell: split_zone(f"({cell})").label == "()",
    ambiguous_aliases=("zone", "offset"),  # may be an availability zone
    qualifier=True,
)
TIMESTAMP_QUALIFIER_COLUMNS = (TIME_COLUMN, START_TIME_COLUMN, MERIDIEM_COLUMN, TIME_ZONE_COLUMN)


@dataclass(frozen=True)
class Timestamp:
    """A parsed timestamp in the zone it was written in, and any assumptions made to read it."""

    value: datetime
    warnings: tuple[str, ...]


class JoinedTime(NamedTuple):
    value: datetime  # naive if neither cell has a zone
    warning: str = ""


def read_timestamp(row: Row, name: str, *, date_order: str, default_zone: tzinfo, now: datetime) -> Timestamp:
    """Read a past timestamp from the column `name` and any separate time, AM/PM and zone columns. Raises ParseError.

    The time zone comes from the value itself, else the time zone column, else a column heading, else `default_zone`.
    """
    date_cell = row.get_cell(name)
    time_cell = row.get_cell("time")
    if time_cell.text:  # AM or PM belongs to whichever cell has the time of day
        time_cell = _append_meridiem(time_cell, row.get_cell("am/pm"))
    else:
        date_cell = _append_meridiem(date_cell, row.get_cell("am/pm"))
    local_time, time_warning = _read_local_time(row, date_cell, time_cell, date_order, now)

    zone = local_time.tzinfo or _find_zone(row.get_cell("time_zone"), (time_cell, date_cell), local_time.year)
    zone_warnings = []
    if not zone:
        zone = default_zone
        zone_warnings = _list_remark_warnings((date_cell, time_cell), default_zone)
    instant, dst_warning = resolve_local_time(local_time.replace(tzinfo=None), zone, now)
    if instant > now.astimezone(UTC):
        raise ParseError(f"{instant.astimezone(zone):%Y-%m-%d %H:%M %Z} is in the future.")

    warnings = tuple(warning for warning in (time_warning, *zone_warnings, dst_warning) if warning)
    return Timestamp(instant.astimezone(zone), warnings)


def _read_local_time(row: Row, date_cell: Cell, time_cell: Cell, date_order: str, now: datetime) -> JoinedTime:
    """Combine the date and time, moving an end time after midnight to the next day. Reject an implausible year."""
    value, warning = _join_date_and_time(date_cell, time_cell, date_order)
    if value.year < MIN_YEAR:
        raise ParseError(f"“{excerpt(date_cell.text)}” is too far in the past.")
    if value.year > now.year + 1:  # a distant year could overflow in the caller's time zone conversion
        raise ParseError(f"“{excerpt(date_cell.text)}” is in the future.")
    if _ends_on_next_day(value, date_cell, time_cell, row.get_cell("start_time")):
        value += timedelta(days=1)
        warning = f"“{time_cell.heading}” is earlier than the start time. Using the following day."
    return JoinedTime(value, warning)


def _append_meridiem(cell: Cell, meridiem_cell: Cell) -> Cell:
    """Append a separate AM or PM to the cell, unless it already ends with it."""
    if not meridiem_cell.text or normalise_heading(cell.text).endswith(normalise_heading(meridiem_cell.text)):
        return cell
    return replace(cell, text=f"{cell.text} {meridiem_cell.text}")


def _ends_on_next_day(value: datetime, date_cell: Cell, time_cell: Cell, start_cell: Cell) -> bool:
    """Return whether `value` combines a start date with an end time that falls after midnight.

    For example, with the columns “Date”, “Start time” (23:45) and “End time” (00:10), the end is one day after “Date”.
    """
    if not is_time_of_day(start_cell.text) or not is_time_of_day(time_cell.text):
        return False
    is_start_date_with_end_time = not _has_end_heading(date_cell) and _has_end_heading(time_cell)
    if not is_start_date_with_end_time:
        return False
    start = parse_timestamp(f"{value.date()} {start_cell.text}")
    return start.time() > value.time()


def _has_end_heading(cell: Cell) -> bool:
    return normalise_heading(cell.heading).startswith(("end", "finish", "completed"))


def _join_date_and_time(date_cell: Cell, time_cell: Cell, date_order: str) -> JoinedTime:
    """Combine a date cell and a time cell, either of which may hold a full timestamp. Raises ParseError.

    If they contradict each other, return the date cell's value with a warning.
    """
    date_value = parse_timestamp(date_cell.text, date_order)
    date_has_time = date_value.time() != time.min  # spreadsheets append midnight to dates
    if not time_cell.text:
        has_time_column = bool(time_cell.heading)
        if has_time_column and not date_has_time:
            return JoinedTime(date_value, "The row has no time. Using midnight.")
        return JoinedTime(date_value)

    mismatch_warning = f"{time_cell.description}, which does not match “{date_cell.heading}” and is ignored."
    if starts_with_date(time_cell.text):
        time_value = parse_timestamp(time_cell.text, date_order)
    elif is_time_of_day(time_cell.text):
        time_value = parse_timestamp(f"{date_value.date()} {time_cell.text}")
    elif date_has_time:  # the time cell is unreadable, but is not needed
        return JoinedTime(date_value, mismatch_warning)
    else:
        raise ParseError(f"Invalid time: {time_cell.description}. Use the format 17:45.")

    merged = _merge_cell_values(date_value, time_value, date_has_time=date_has_time)
    return JoinedTime(merged) if merged else JoinedTime(date_value, mismatch_warning)


def _merge_cell_values(date_value: datetime, time_value: datetime, *, date_has_time: bool) -> datetime | None:
    """Merge the values of a date cell and a time cell, or return None if they disagree. Either may supply the zone."""
    if time_value.date() != date_value.date():
        return None
    if not date_has_time:
        return time_value.replace(tzinfo=time_value.tzinfo or date_value.tzinfo)
    if (time_value.hour, time_value.minute) != (date_value.hour, date_value.minute):
        return None
    return date_value.replace(tzinfo=date_value.tzinfo or time_value.tzinfo)


def _find_zone(zone_cell: Cell, timestamp_cells: tuple[Cell, ...], year: int) -> tzinfo | None:
    """Return the zone in `zone_cell`, or else the first zone named in a heading of `timestamp_cells`."""
    candidates = [(zone_cell, zone_cell.text)]
    candidates += [(cell, split_zone(cell.heading).zone) for cell in timestamp_cells]
    for cell, zone_text in candidates:
        if zone_text:
            try:
                return parse_zone(zone_text, year)
            except ParseError as error:
                raise ParseError(f"Column “{cell.heading}”: {error}") from None
    return None


def _list_remark_warnings(cells: tuple[Cell, ...], default_zone: tzinfo) -> list[str]:
    """Warn about bracketed text in a heading that may be an unrecognised time zone, as in “Date (Berlin)”."""
    warnings = []
    for cell in cells:
        for remark in REMARK_RE.findall(cell.heading):
            is_format_hint = FORMAT_REMARK_RE.search(remark)  # such as “YYYY-MM-DD” or “optional”
            if not is_format_hint:
                warnings.append(f"“{remark}” in “{cell.heading}” is not a known time zone. Using {default_zone}.")
    return warnings
