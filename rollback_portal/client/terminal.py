"""Terminal output and prompts. Prompts go to stderr, and only on a terminal, because scripts read stdout."""

from __future__ import annotations

import re
import shutil
import sys
from collections.abc import Callable, Iterable, Sequence
from datetime import UTC, datetime, time, timedelta
from typing import TypeVar

from rollback_portal.client.api_client import UsageError

Item = TypeVar("Item")
TIME_OF_DAY_RE = re.compile(r"[0-9]{1,2}(:[0-9]{2}){1,2}")


def print_message(text: str = "") -> None:
    """Print a line for the user to stderr."""
    print(sanitise(text), file=sys.stderr, flush=True)


def sanitise(text: object) -> str:
    """Replace control characters with spaces, because titles are untrusted input."""
    return "".join(char if char.isprintable() or char == "\n" else " " for char in str(text))


def fit_to_width(text: str) -> str:
    """Truncate a line to the terminal width. Without a terminal it is unchanged."""
    width = shutil.get_terminal_size().columns if sys.stdout.isatty() else len(text)
    return text if len(text) <= width else f"{text[: width - 1]}…"


def format_table(headers: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Format rows as columns, each as wide as its widest cell."""
    table = [headers]
    for row in rows:
        table.append([sanitise(cell) for cell in row])
    columns = zip(*table, strict=True)
    widths = [max(map(len, column)) for column in columns]
    lines = []
    for row in table:
        padded_cells = [cell.ljust(width) for cell, width in zip(row, widths, strict=True)]
        line = "  ".join(padded_cells).rstrip()
        lines.append(fit_to_width(line))
    return "\n".join(lines)


def format_time(timestamp: str | None, *, seconds: bool = False) -> str:
    """Format an ISO timestamp in local time, adding the date unless it is today."""
    if not timestamp:
        return ""
    local_time = datetime.fromisoformat(timestamp).astimezone()
    time_format = "%H:%M:%S" if seconds else "%H:%M"
    today = datetime.now().astimezone().date()
    if local_time.date() != today:
        time_format = f"%d %b {time_format}"
    return local_time.strftime(time_format)


def parse_time(text: str) -> str:
    """Convert an ISO timestamp or a time of day to an ISO timestamp with the local time zone.

    A time of day means its most recent occurrence. Any other text is returned unchanged for the portal to parse.
    """
    text = text.strip()
    try:
        if TIME_OF_DAY_RE.fullmatch(text):
            now = datetime.now()
            hour, _, minutes_and_seconds = text.partition(":")
            time_of_day = time.fromisoformat(f"{hour.zfill(2)}:{minutes_and_seconds}")
            day = now.date()
            if time_of_day > now.time():
                day -= timedelta(days=1)
            return datetime.combine(day, time_of_day).astimezone().isoformat()
        return datetime.fromisoformat(text).astimezone().isoformat()
    except (ValueError, OverflowError):
        return text


def format_age(timestamp: str) -> str:
    """Format the time since a timestamp in its largest unit: `40s`, `3m`, `2h` or `5 days`."""
    age = datetime.now(UTC) - datetime.fromisoformat(timestamp)
    seconds = max(int(age.total_seconds()), 0)
    if seconds < 60:
        return f"{seconds}s"
    minutes = seconds // 60
    if minutes < 60:
        return f"{minutes}m"
    hours = minutes // 60
    if hours < 48:
        return f"{hours}h"
    return f"{hours // 24} days"


def is_interactive() -> bool:
    return sys.stdin.isatty() and sys.stderr.isatty()


def prompt(prompt_text: str) -> str:
    """Prompt on stderr and return the reply, or an empty string at the end of input."""
    print(f"{sanitise(prompt_text)} ", end="", file=sys.stderr, flush=True)
    return sys.stdin.readline().strip()


def choose(noun: str, options: Sequence[Item], format_option: Callable[[Item], str], hint: str) -> Item:
    """Return the only option, or the one that the user picks. Otherwise raise UsageError with `hint`."""
    if len(options) == 1:
        return options[0]
    if not options or not is_interactive():
        listing = "".join(f"\n  {sanitise(format_option(option))}" for option in options)
        raise UsageError(f"{hint}{listing}")
    for number, option in enumerate(options, 1):
        print_message(f"  {number}  {format_option(option)}")
    while True:
        reply = prompt(f"Select {noun} (1-{len(options)}):")
        if not reply:
            raise UsageError(f"Cancelled. Nothing was changed. {hint}")
        if reply.isdecimal() and 1 <= int(reply) <= len(options):
            return options[int(reply) - 1]
