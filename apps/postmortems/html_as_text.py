"""Escape HTML in Markdown, so that every renderer shows tags as literal text."""

from __future__ import annotations

import re
from collections.abc import Iterable

from markdown_it import MarkdownIt
from markdown_it.token import Token

PARSER = MarkdownIt("commonmark")
TAG_START_RE = re.compile(r"<(?=[A-Za-z/!?])")
BACKTICKS_RE = re.compile(r"`+")
FENCES = ("```", "~~~")


def escape_html(document: str) -> str:
    """Escape every tag outside code. If the result still parses as containing HTML, escape tags in code too."""
    escaped = "\n".join(_escape_lines(document.split("\n")))
    return TAG_START_RE.sub("&lt;", document) if _has_html(PARSER.parse(escaped)) else escaped


def _has_html(tokens: Iterable[Token]) -> bool:
    return any(token.type.startswith("html_") or _has_html(token.children or ()) for token in tokens)


def _escape_lines(lines: Iterable[str]) -> Iterable[str]:
    """Yield the lines with tags escaped, except inside fenced code blocks."""
    fence = ""
    for line in lines:
        prefix = line.strip()[:3]
        if prefix in FENCES and fence in ("", prefix):
            fence = "" if fence else prefix
            yield TAG_START_RE.sub("&lt;", line)
        else:
            yield line if fence else _escape_outside_code_spans(line)


def _escape_outside_code_spans(line: str) -> str:
    """Escape the tags in a line, except inside code spans (delimited by backtick runs of equal length)."""
    backtick_runs = [(match.start(), match.end()) for match in BACKTICKS_RE.finditer(line)]
    closing_runs: dict[int, int | None] = {}
    next_by_length: dict[int, int] = {}
    # Scan backwards to find, for each backtick run, the next run of the same length.
    for index in range(len(backtick_runs) - 1, -1, -1):
        start, end = backtick_runs[index]
        closing_runs[index] = next_by_length.get(end - start)
        next_by_length[end - start] = index
    parts: list[str] = []
    position = index = 0
    while index < len(backtick_runs):
        if (closing_index := closing_runs[index]) is not None:
            start, end = backtick_runs[index][0], backtick_runs[closing_index][1]
            parts += [TAG_START_RE.sub("&lt;", line[position:start]), line[start:end]]
            position, index = end, closing_index
        index += 1
    return "".join([*parts, TAG_START_RE.sub("&lt;", line[position:])])
