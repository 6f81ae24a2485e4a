"""Converts the times inside a page's sentences to the page's time zone.

Plans, audit events and providers' messages are stored with their times in UTC or in the organisation's zone, and a
streamed fragment is rendered once for all viewers. So the conversion is the last step before HTML is sent.

Only a time with a date and a zone is converted. Code, logs, users' notes, form values and attributes stay as they are.
"""

from __future__ import annotations

import calendar
import re
from collections.abc import AsyncIterator
from datetime import UTC, datetime, tzinfo
from typing import Any

from dateutil import parser
from django.http import HttpRequest
from django.utils import timezone
from django.utils.deprecation import MiddlewareMixin

from apps.accounts.models import get_organisation_time_zone
from apps.core.base_path import is_api_path
from apps.core.time_zones import format_zone_name

MONTHS = "|".join([*calendar.month_name[1:], *calendar.month_abbr[1:]])
WEEKDAYS = "|".join([*calendar.day_name, *calendar.day_abbr])
DATED_TIME_RE = re.compile(
    rf"\b(?P<weekday>(?:{WEEKDAYS}),? )?"
    rf"(?P<local_time>(?:\d{{4}}-\d\d-\d\d|\d\d? (?:{MONTHS})(?: \d{{4}})?),? (?:at )?\d\d:\d\d(?P<seconds>:\d\d)?)"
    r" (?P<zone>(?:UTC)?[+-]\d\d(?:\d\d)?|[A-Z][A-Za-z]{2,4})(?![\w+-]|:\d)",
    re.ASCII,
)
TIME_OF_DAY_RE = re.compile(r"(?<![\w:.])\d\d?:\d\d\b")
TEXT_NODE_RE = re.compile(
    r"<(?P<tag>pre|code|textarea|script|relative-time)[\s>].*?</(?P=tag)>"
    r"|<blockquote data-verbatim>.*?</blockquote>"
    r'|<span class="log-text">.*?</li>'
    r"|(?<=>)(?P<text>[^<>]*\d:\d\d[^<]*)",
    re.DOTALL,
)


class TextTimesMiddleware(MiddlewareMixin):
    """Convert the times in a signed-in user's pages, fragments and live updates, but not in downloads."""

    def process_response(self, request: HttpRequest, response: Any) -> Any:
        organisation = getattr(request, "organisation", None)
        is_html = response.get("Content-Type", "").startswith(("text/html", "text/event-stream"))
        if organisation is None or not is_html or "Content-Disposition" in response or is_api_path(request.path):
            return response
        zone, organisation_zone = timezone.get_current_timezone(), get_organisation_time_zone(organisation)
        if str(zone) == str(organisation_zone) == "UTC":
            return response
        if response.streaming:
            response.streaming_content = _convert_frames(response.streaming_content, zone, organisation_zone)
        else:
            response.content = convert_html(response.text, zone, organisation_zone)
        return response


async def _convert_frames(frames: AsyncIterator[bytes], zone: tzinfo, organisation_zone: tzinfo) -> AsyncIterator[str]:
    async for frame in frames:
        yield convert_html(frame.decode(), zone, organisation_zone)


def convert_html(html: str, zone: tzinfo, organisation_zone: tzinfo) -> str:
    return TEXT_NODE_RE.sub(
        lambda node: convert_text(node[0], zone, organisation_zone) if node["text"] else node[0], html
    )


def convert_text(text: str, zone: tzinfo, organisation_zone: tzinfo) -> str:
    """Return the text with the times that are in UTC or in `organisation_zone` converted to `zone`."""
    if TIME_OF_DAY_RE.search(DATED_TIME_RE.sub("", text)):
        return text  # that time, such as the start of a range, may rely on another's date or zone
    return DATED_TIME_RE.sub(lambda match: _convert_time(match, zone, organisation_zone), text)


def _convert_time(match: re.Match[str], zone: tzinfo, organisation_zone: tzinfo) -> str:
    has_year = bool(re.search(r"\d{4}", match["local_time"]))
    try:
        naive_time = _parse_time(match["local_time"], has_year)
        # `fold` selects between the two occurrences of a time when daylight saving time ends.
        sources = (zone, UTC, organisation_zone)
        candidates = (naive_time.replace(tzinfo=source, fold=fold) for source in sources for fold in (0, 1))
        moment = next((time for time in candidates if match["zone"] in (format_zone_name(time), time.tzname())), None)
        if moment is None or moment.tzinfo is zone:
            return match[0]
        local_time = moment.astimezone(zone)
    except ValueError, OverflowError:  # it only looks like a date
        return match[0]
    weekday = "%a " if match["weekday"] else ""
    year = " %Y" if has_year else ""
    seconds = ":%S" if match["seconds"] else ""
    return f"{local_time:{weekday}%-d %b{year}, %H:%M{seconds}} {format_zone_name(local_time)}"


def _parse_time(text: str, has_year: bool) -> datetime:
    """A date without a year is taken to be within six months of today."""
    today = timezone.now().replace(tzinfo=None, second=0, microsecond=0)
    time = parser.parse(text, default=today)
    return time if has_year else time.replace(year=today.year - round((time - today).days / 365))
