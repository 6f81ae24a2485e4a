"""Days and moments as people write them: 2026-12-24, 24.12.2026, 24 December 2026, 2026-12-24 21:00 AEDT.

03/04/2026 is a day in March here and one in April there. It is refused, unless whoever asks knows the order.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from datetime import UTC, date, datetime, time, timedelta, timezone, tzinfo
from functools import cache
from zoneinfo import ZoneInfo, available_timezones

from apps.accounts.parsing import Unreadable
from apps.accounts.parsing.whitespace import one_line, shown

DAY_FIRST, MONTH_FIRST = "day", "month"
DAY_LIKE = "2026-12-24"
MOMENT_LIKE = "2026-08-18T14:02:00Z"
MONTHS = (
    "january", "february", "march", "april", "may", "june",
    "july", "august", "september", "october", "november", "december",
)  # fmt: skip
WEEKDAY = r"(?:(?:mon|tue|wed|thu|fri|sat|sun)[a-z]*\.?,? )?"
YEAR_FIRST = re.compile(rf"{WEEKDAY}(\d{{4}})(?:([-/.])(\d{{1,2}})\2|(\d{{2}}))(\d{{1,2}})(?!\d)", re.IGNORECASE)
NUMBERS = re.compile(rf"{WEEKDAY}(\d{{1,2}}) ?([-/.]) ?(\d{{1,2}}) ?\2 ?(\d{{4}}|\d{{2}})(?![\d:])", re.IGNORECASE)
DAY_MONTH = re.compile(
    rf"{WEEKDAY}(\d{{1,2}})(?:st|nd|rd|th|\.)?[ -](?:of )?([a-z]{{3,9}})\.?,?[ -](\d{{4}}|\d{{2}})(?![\d:])",
    re.IGNORECASE,
)
MONTH_DAY = re.compile(rf"{WEEKDAY}([a-z]{{3,9}})\.? (\d{{1,2}})(?:st|nd|rd|th)?,? (\d{{4}})(?!\d)", re.IGNORECASE)
CLOCK = re.compile(
    r"(?:t|,? ?at |,? )(\d{1,2})(?:[:.h](\d{2})(?::(\d{2})(?:[.,](\d{1,9}))?)?)? ?([ap]\.?m\.?)?(?![\d:])",
    re.IGNORECASE,
)
OFFSET = re.compile(r"(?:utc|gmt)?([+\-−])(\d{1,2}):?(\d{2})?(?: \(.*\))?", re.IGNORECASE)
LETTERS = re.compile(r"\(?([A-Z]{2,5})\)?")


class NoDay(Unreadable):
    """A text that does not begin with a day."""


class TwoDays(Unreadable):
    """A day that is another one where the month comes first."""


def day_of(text: str, order: str = "") -> date:
    """Return the day that a text says. Raises Unreadable."""
    try:
        found, rest = leading_day(text, order)
    except NoDay:
        raise _no_day(text) from None
    if rest and not re.fullmatch(r"(?:t|,? )0{1,2}:00(?::00)?", rest, re.IGNORECASE):  # a spreadsheet's midnight
        raise _no_day(text)
    return found


def leading_day(text: str, order: str = "") -> tuple[date, str]:
    """Return the day with which a text begins, and what follows it. `order` settles 03/04/2026. Raises Unreadable."""
    line = one_line(text)
    year, month, day, end = _reading(line, order)
    try:
        return date(year, month, day), line[end:]
    except ValueError:
        if re.fullmatch(r"[3-6]\d{4}(?:[.,]\d+)?", line):
            why = "is a spreadsheet's number for a day. Format its column as a date, and save or copy it again."
            raise Unreadable(f"“{line}” {why}") from None
        raise NoDay(f"“{shown(text)}” does not begin with a day like {DAY_LIKE}.") from None


def order_in(texts: Iterable[str]) -> str:
    """Return what comes first in a column of days, where one of them tells: 24/12/2026 has the day first."""
    found = [NUMBERS.match(one_line(text)) for text in texts]
    numbers = [(int(each[1]), int(each[3])) for each in found if each and each[2] != "."]
    orders = {DAY_FIRST for first, _ in numbers if first > 12} | {MONTH_FIRST for _, second in numbers if second > 12}
    return orders.pop() if len(orders) == 1 else ""


def moment_of(text: str, order: str = "") -> datetime:
    """Return the moment that a text says, without a zone where it names none. A day alone is its first minute.

    Raises Unreadable, also for a zone whose letters mean several.
    """
    try:
        day, rest = leading_day(text, order)
    except NoDay:
        raise _no_moment(text) from None
    clock = CLOCK.match(rest)
    if not rest:
        return datetime.combine(day, time())
    if clock is None or not (clock[2] or clock[5]):
        raise _no_moment(text)
    hour = int(clock[1])
    if clock[5]:
        if not 1 <= hour <= 12:
            raise _no_moment(text)
        hour = hour % 12 + (12 if clock[5].lower().startswith("p") else 0)
    try:
        parts = (hour, int(clock[2] or 0), int(clock[3] or 0), int((clock[4] or "")[:6].ljust(6, "0")))
        local = datetime.combine(day, time(*parts))
        zone = _zone(rest[clock.end() :].strip(), local)
        return local.replace(tzinfo=zone)
    except Unreadable:
        raise
    except (ValueError, OverflowError):
        raise _no_moment(text) from None


def _reading(line: str, order: str) -> tuple[int, int, int, int]:
    """Return year, month and day as they stand there, or zeros, and where they end. Raises TwoDays."""
    if found := YEAR_FIRST.match(line):
        return int(found[1]), int(found[3] or found[4]), int(found[5]), found.end()
    if found := NUMBERS.match(line):
        first, second, year = int(found[1]), int(found[3]), _year(found[4])
        either = found[2] != "." and first <= 12 and second <= 12 and first != second
        if either and not order:
            raise _two_days(found[0], first, second, year)
        month_first = (either and order == MONTH_FIRST) or (second > 12 and found[2] != ".")
        return (year, first, second, found.end()) if month_first else (year, second, first, found.end())
    if found := DAY_MONTH.match(line):
        return _year(found[3]), _month(found[2]), int(found[1]), found.end()
    if found := MONTH_DAY.match(line):
        return int(found[3]), _month(found[1]), int(found[2]), found.end()
    return 0, 0, 0, 0


def _year(digits: str) -> int:
    return int(digits) + (2000 if len(digits) == 2 else 0)


def _month(word: str) -> int:
    """Return the number of a month by its name or the beginning of it, else 0."""
    return next((number for number, name in enumerate(MONTHS, 1) if name.startswith(word.lower())), 0)


def _zone(text: str, local: datetime) -> tzinfo | None:
    """Return the zone that stands behind a time: an offset, a place, or letters that mean one offset only."""
    if not text:
        return None
    if text.upper() in ("Z", "UTC", "GMT"):
        return UTC
    if found := OFFSET.fullmatch(text):
        ahead = timedelta(hours=int(found[2]), minutes=int(found[3] or 0))
        return timezone(ahead if found[1] == "+" else -ahead)
    if text in available_timezones():
        return ZoneInfo(text)
    letters = LETTERS.fullmatch(text)
    offsets = _offsets(local.year).get(letters[1], frozenset()) if letters else frozenset()
    if len(offsets) == 1:
        return timezone(next(iter(offsets)))
    if offsets:
        several = " or ".join(_as_offset(each) for each in sorted(offsets))
        raise Unreadable(f"“{text}” means several zones. Write {several} in its place.")
    raise Unreadable(f"“{shown(text)}” is not a time zone that is known here. Write its offset, like +11:00.")


@cache
def _offsets(year: int) -> dict[str, frozenset[timedelta]]:
    """Return for the letters of each zone what they mean in a year, anywhere in the world."""
    found: dict[str, set[timedelta]] = {}
    for name in available_timezones():
        if "/" in name and not name.startswith(("Etc/", "posix", "right")):
            for month in (1, 7):
                there = datetime(year, month, 15, tzinfo=ZoneInfo(name))
                found.setdefault(there.tzname() or "", set()).add(there.utcoffset() or timedelta(0))
    return {letters: frozenset(offsets) for letters, offsets in found.items()}


def _as_offset(ahead: timedelta) -> str:
    minutes = int(ahead.total_seconds()) // 60
    return f"{'-' if minutes < 0 else '+'}{abs(minutes) // 60:02}:{abs(minutes) % 60:02}"


def _two_days(typed: str, first: int, second: int, year: int) -> TwoDays:
    one, other = date(year, second, first), date(year, first, second)
    return TwoDays(f"“{typed}” is {one:%-d %B} or {other:%-d %B}. Write {one} or {other}.")


def _no_day(text: str) -> Unreadable:
    return Unreadable(f"“{shown(text)}” is not a day. Write it like {DAY_LIKE}.")


def _no_moment(text: str) -> Unreadable:
    return Unreadable(f"“{shown(text)}” is not a time. Write it like {MOMENT_LIKE}.")
