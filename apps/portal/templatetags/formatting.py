"""Formats values for display. The output must match static/js/formatting.js."""

import re
import unicodedata
from collections.abc import Mapping
from datetime import timedelta

from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString

from apps.core.parsing.whitespace import is_printable
from rollback_portal.sdk.durations import format_duration

INVISIBLE_CATEGORIES = {"Cc", "Cf", "Co", "Cn", "Zl", "Zp"}  # control, format, private, unassigned, separators
MINUTE, HOUR, DAY = 60, 3600, 86_400
CODE_SPAN_RE = re.compile(r"`([^`]+)`")
URL_BREAK_RE = re.compile(r"(?=\.[a-z])|(?<=[^/]/)(?=[^/])")


def to_seconds(value: object) -> float:
    """Convert a number or timedelta to seconds, never below zero."""
    seconds = value.total_seconds() if isinstance(value, timedelta) else float(str(value))
    return max(0.0, seconds)


def duration(value: object) -> str:
    """Format a duration as `3m 5s`, `24m`, `2h 10m` or `4 days`, or a dash if absent."""
    if value is None or value == "":
        return "–"
    exact_seconds = to_seconds(value)
    if 0 < exact_seconds < 1:
        return f"{exact_seconds:.1f}s"
    return format_duration(exact_seconds)


def format_age(value: object) -> str:
    """Format an age in a single unit: `40s`, `9m`, `2h` or `6 days`."""
    seconds = int(to_seconds(value))
    if seconds < MINUTE:
        return f"{seconds}s"
    if seconds < HOUR:
        return f"{seconds // MINUTE}m"
    if seconds < 2 * DAY:
        return f"{seconds // HOUR}h"
    return plural(seconds // DAY, "day,days")


def format_clock(value: object) -> str:
    """Format a duration as `2:48`, as `1:02:48` from one hour, and as `6 days 23h` from two days."""
    total_seconds = int(to_seconds(value))
    if total_seconds >= 2 * DAY:
        return duration(total_seconds)
    hours, remainder = divmod(total_seconds, HOUR)
    minutes, seconds = divmod(remainder, MINUTE)
    return f"{hours}:{minutes:02d}:{seconds:02d}" if hours else f"{minutes}:{seconds:02d}"


def plural(count: object, forms: str) -> str:
    """Return the count with the matching form: `7 steps` for 7 and `step,steps`."""
    singular, plural_form = forms.split(",", 1)
    noun = singular if str(count) == "1" else plural_form
    return f"{count} {noun}"


def percent(value: object) -> str:
    """Format a percentage with at most one decimal: `34.2%`, `100%`."""
    if value is None or value == "":
        return "–"
    text = f"{float(str(value)):.1f}"
    return f"{text.removesuffix('.0')}%"


def split(text: str) -> list[str]:
    """Split text on whitespace, for looping in a template."""
    return text.split()


def short_hash(value: object) -> str:
    """Return the first 12 characters of a hash, which is enough for visual comparison."""
    return str(value or "")[:12]


def initials(name: object) -> str:
    """Return `PN` for Priya Nair, or one letter for a single word."""
    letters = [word[0].upper() for word in str(name or "").split()]
    if not letters:
        return "?"
    if len(letters) == 1:
        return letters[0]
    return letters[0] + letters[-1]


def visible(text: object) -> str:
    """Escape control and bidi characters, so that they cannot hide or reorder text.

    Covers the Unicode general categories Cc, Cf, Co, Cn, Zl and Zp. Newlines and tabs are kept, and so are joined
    emoji in text that has nothing else to escape.
    """
    raw_text = str(text or "")
    if raw_text.isprintable():
        return raw_text
    single_line = raw_text.replace("\n", " ").replace("\t", " ")
    if is_printable(single_line):  # unlike str.isprintable(), this accepts joined emoji
        return raw_text
    return "".join(_escape_invisible(character) for character in raw_text)


def inline_code(text: object) -> SafeString:
    """Return the text as HTML with invisible characters escaped, and with names in backticks as `code` elements."""
    fragments = []
    for index, part in enumerate(CODE_SPAN_RE.split(visible(text))):
        is_code = index % 2 == 1  # split() alternates between plain text and the captured spans
        fragments.append(format_html("<code>{}</code>", part) if is_code else part)
    return format_html_join("", "{}", ((fragment,) for fragment in fragments))


def breakable_url(url: object) -> SafeString:
    """Return the URL as HTML that wraps before a dot or after a slash, and not within a word."""
    first, *others = URL_BREAK_RE.split(visible(url))
    return format_html("{}{}", first, format_html_join("", "<wbr>{}", ((part,) for part in others)))


def sorted_items(mapping: Mapping[str, object]) -> list[tuple[str, object]]:
    """Return the items in key order. In a template, `mapping.items` would find a key called "items" instead."""
    return sorted(mapping.items())


def _escape_invisible(character: str) -> str:
    if character in "\n\t" or unicodedata.category(character) not in INVISIBLE_CATEGORIES:
        return character
    return f"␣U+{ord(character):04X}"
