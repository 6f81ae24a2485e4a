"""Parses and edits env files by Compose's rules. Values are handled as written, without interpolation."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping

BYTE_ORDER_MARK = "\ufeff"
SPACE = r"[^\S\r\n]"
NAME_PATTERN = re.compile(r"[\w.\[\]-]++")
# `value` includes its quotes, which may span lines, but no comment. Another statement may follow a quoted value.
STATEMENT_PATTERN = re.compile(
    rf"""
    {SPACE}*+ (?:export{SPACE}++(?![=:]))? (?P<name>{NAME_PATTERN.pattern}) {SPACE}*+ [=:] {SPACE}*+
    (?P<value>
        "(?:\\.|[^"\\])*"
      | '(?:\\.|[^'\\])*'
      | \S* (?:{SPACE}+ (?!(?<=[ ])\#) \S+)*  # only a space, not a tab, starts a comment
    )
    [^\S\n]*+ (?:\#[^\n]*)? \n?
    | [^\n]*\n?  # a comment, a blank line or a name without a value
    """,
    re.VERBOSE | re.DOTALL,
)


def parse_assignments(text: str) -> dict[str, str]:
    """Return each variable's last value, as written."""
    return {match["name"]: match["value"] for match in _iter_assignments(text)}


def list_names(text: str) -> set[str]:
    """Return the names that the file assigns, or lists without a value to take it from the shell."""
    statements = STATEMENT_PATTERN.finditer(text.removeprefix(BYTE_ORDER_MARK))
    names = {match["name"] or match[0].strip().removeprefix("export ").lstrip() for match in statements}
    return set(filter(NAME_PATTERN.fullmatch, names))


def get_value(text: str, name: str) -> str:
    """Return a variable's value without its quotes, or "" if it is not set."""
    value = parse_assignments(text).get(name, "")
    return value[1:-1] if value.startswith(("'", '"')) else value


def edit_assignments(text: str, values: Mapping[str, str | None]) -> str:
    """Return the file with these values, written as given. None deletes a variable.

    An existing line is edited in place, so that a deployment script still finds it.
    """
    missing = {name: value for name, value in sorted(values.items()) if value is not None}
    newline = "\r\n" if "\r\n" in text else "\n"
    for match in reversed(list(_iter_assignments(text))):  # the last assignment takes effect
        name = match["name"]
        if name in missing:
            text = text[: match.start("value")] + _prepend_value(missing.pop(name), text[match.end("value") :], newline)
        elif name in values and values[name] is None:
            text = text[: match.start()] + text[match.end() :]
    if missing and text and not text.endswith("\n"):
        text += newline
    return text + "".join(f"{name}={value}{newline}" for name, value in missing.items())


def _iter_assignments(text: str) -> Iterator[re.Match[str]]:
    start = len(BYTE_ORDER_MARK) if text.startswith(BYTE_ORDER_MARK) else 0
    return (match for match in STATEMENT_PATTERN.finditer(text, start) if match["name"])


def _prepend_value(value: str, remainder: str, newline: str) -> str:
    """Join a value and the text after it, breaking the line if Compose would read that text as part of the value."""
    joined = value + remainder
    return joined if next(_iter_assignments(f"NAME={joined}"))["value"] == value else value + newline + remainder
