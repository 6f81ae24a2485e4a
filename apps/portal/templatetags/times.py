"""Renders timestamps and timers that are correct without JavaScript and update live with it."""

from datetime import UTC, datetime, timedelta

from django.utils import timezone
from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString

from apps.core.dated_times import DatedTime, split_times
from apps.core.time_zones import format_zone_name
from apps.portal.templatetags import formatting


def format_iso(timestamp: datetime) -> str:
    """Format as RFC 3339 in UTC without fractional seconds, which every browser parses."""
    return timestamp.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def get_zone_name(timestamp: datetime) -> str:
    """Return the name that the active time zone has at that time."""
    return format_zone_name(timezone.localtime(timestamp))


def format_zone(timestamp: datetime) -> str:
    """Format the time zone as `AEST (UTC+10)`, or just `UTC`."""
    name = get_zone_name(timestamp)
    if name.startswith("UTC"):
        return name
    offset = timezone.localtime(timestamp).strftime("%z")  # such as +0530
    sign = offset[0]
    hours = int(offset[1:3])
    minutes = offset[3:]
    if minutes == "00":
        return f"{name} (UTC{sign}{hours})"
    return f"{name} (UTC{sign}{hours}:{minutes})"


def format_timestamp(timestamp: datetime, style: str, now: datetime) -> str:
    """Format a timestamp in the active time zone, by default as `14:02 AEST`.

    The other styles are `short` (14:02), `seconds` (14:02:17), `day` (18 Aug 2026), `full` (the day, seconds and zone),
    `dated` (`full` without seconds), `age` (9m ago), `old` (9m) and `both` (the default and the age).
    """
    local = timezone.localtime(timestamp)
    if style == "age":
        if abs(now - timestamp) < timedelta(seconds=1):
            return "just now"
        age = formatting.format_age(abs(now - timestamp))
        return f"in {age}" if timestamp > now else f"{age} ago"
    if style == "old":  # the age alone, without "ago"
        return formatting.format_age(now - timestamp)
    if style == "day":
        return f"{local.day} {local:%b %Y}"
    if style == "dated":
        return f"{local.day} {local:%b %Y}, {local:%H:%M} {get_zone_name(timestamp)}"
    if style == "full":
        return f"{local.day} {local:%b %Y}, {local:%H:%M:%S} {get_zone_name(timestamp)}"

    date_prefix = _format_date_prefix(local, now)
    if style == "seconds":
        return f"{date_prefix}{local:%H:%M:%S}"
    if style == "short":
        return f"{date_prefix}{local:%H:%M}"
    time_with_zone = f"{date_prefix}{local:%H:%M} {get_zone_name(timestamp)}"
    if style == "both":  # the time and the age
        age = format_timestamp(timestamp, "age", now)
        return f"{time_with_zone} ({age})"
    return time_with_zone


def _format_date_prefix(local: datetime, now: datetime) -> str:
    today = timezone.localtime(now)
    if local.date() == today.date():
        return ""
    return f"{local.day} {local:%b}, " if local.year == today.year else f"{local.day} {local:%b %Y}, "


def render_timestamp(timestamp: datetime | None, style: str = "time") -> SafeString | str:
    """Render a timestamp in the viewer's time zone, or a dash if absent. The browser keeps its age updated."""
    if timestamp is None or timestamp == "":  # a missing template variable is ""
        return "–"
    text = format_timestamp(timestamp, style, timezone.now())
    return format_html(
        '<relative-time datetime="{}" data-style="{}">{}</relative-time>', format_iso(timestamp), style, text
    )


def local_times(sentence: object, mode: str = "") -> SafeString:
    """Escape a sentence like `visible`, and render its dated times as timestamps. Never apply it to a user's text.

    Times in quotation marks are kept, unless `mode` is "all". With "code", names in backticks become `code` elements.
    """
    text = formatting.visible(sentence)
    spans = formatting.CODE_SPAN_RE.split(text) if mode == "code" else [text]
    fragments: list[str] = []
    has_time = False
    for index, span in enumerate(spans):
        if index % 2 == 1:  # split() alternates between plain text and the captured spans
            fragments.append(format_html("<code>{}</code>", span))
            continue
        for part in split_times(span, skip_quotations=mode != "all"):
            if isinstance(part, DatedTime):
                has_time = True
                fragments.append(render_timestamp(part.at, "full" if part.has_seconds else "dated"))
            else:
                fragments.append(part)
    html = format_html_join("", "{}", ((fragment,) for fragment in fragments))
    return format_html("<span>{}</span>", html) if has_time else html  # stays one item in a flex or grid container


def countdown(until: datetime | None, style: str = "clock", then: datetime | None = None) -> SafeString | str:
    """Render a live countdown to `until`: `2:48`, or `50m 36s` in the `duration` style.

    `then` is an optional second deadline, which the browser counts down to once `until` has passed.
    """
    if until is None or until == "":  # a missing template variable is ""
        return "–"
    remaining = max(until - timezone.now(), timedelta(0))
    text = formatting.duration(remaining) if style == "duration" else formatting.format_clock(remaining)
    return format_html(
        '<count-down until="{}"{} data-style="{}">{}</count-down>',
        format_iso(until),
        render_then_attribute(then),
        style,
        text,
    )


def render_then_attribute(timestamp: datetime | None) -> SafeString | str:
    """Render the attribute that makes a client-side timer continue to a second deadline."""
    return format_html(' then="{}"', format_iso(timestamp)) if timestamp else ""


def elapsed(since: datetime | None, until: datetime | None = None) -> SafeString | str:
    """Render an elapsed duration, which updates live while `until` is absent."""
    if since is None or since == "":  # a missing template variable is ""
        return "–"
    if until:
        return formatting.duration(until - since)
    elapsed_seconds = int((timezone.now() - since).total_seconds())
    text = formatting.duration(elapsed_seconds)
    return format_html('<elapsed-time since="{}">{}</elapsed-time>', format_iso(since), text)


def render_svg_time(timestamp: datetime, css: str = "") -> SafeString:
    """Render a time inside SVG text. static/js/time-zone.js converts it to the viewer's time zone."""
    text = f"{timezone.localtime(timestamp):%H:%M}"
    return format_html('<tspan data-at="{}" class="{}">{}</tspan>', format_iso(timestamp), css, text)
