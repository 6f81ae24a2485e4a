"""Finds the latest anchors by reading the file backwards. It verifies nothing; `lines.read_anchors` does."""

from __future__ import annotations

import os
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from apps.timeline.anchors.lines import Anchor, parse_anchor

BLOCK_BYTES = 16 * 1024


class Line(NamedTuple):
    offset: int
    content: bytes


class SearchResult(NamedTuple):
    """Each organisation's latest line, or None if it had none, when the file ended with `last_line`."""

    inode: int
    last_line: Line
    by_organisation: Mapping[str, Line | None]


# An inactive organisation's latest anchor can be far from the end, so remember where it is.
_previous_results: dict[Path, SearchResult] = {}


def find_latest_anchors(path: Path, organisation_ids: Collection[str]) -> dict[str, Anchor]:
    """Return the latest anchor of each of these organisations that has one. Raises OSError."""
    try:
        with path.open("rb") as file:
            previous = _previous_results.get(path)
            if previous and not _is_still_valid(file.fileno(), previous):
                previous = None
            result = _previous_results[path] = _search(file.fileno(), organisation_ids, previous)
    except FileNotFoundError:
        return {}
    return {organisation: parse_anchor(line.content) for organisation, line in result.by_organisation.items() if line}


def _is_still_valid(fd: int, result: SearchResult) -> bool:
    """Return False if the file was replaced or truncated, or one of the result's lines was edited or moved."""
    return os.fstat(fd).st_ino == result.inode and all(
        os.pread(fd, len(line.content), line.offset) == line.content
        for line in (result.last_line, *result.by_organisation.values())
        if line
    )


def _search(fd: int, organisation_ids: Collection[str], previous: SearchResult | None) -> SearchResult:
    matches: dict[str, Line | None] = dict.fromkeys(organisation_ids)
    pending = set(organisation_ids)
    last_line = None
    for line in _read_backwards(fd):
        last_line = last_line or line
        if previous and line.offset < previous.last_line.offset:
            for organisation in pending & previous.by_organisation.keys():
                matches[organisation] = previous.by_organisation[organisation]
                pending.remove(organisation)
            previous = None
        if not pending:
            break
        if any(organisation.encode() in line.content for organisation in pending):  # much faster than parsing
            with suppress(ValueError):  # `audit verify` reports it
                organisation = parse_anchor(line.content).organisation
                if organisation in pending:
                    matches[organisation] = line
                    pending.remove(organisation)
    return SearchResult(os.fstat(fd).st_ino, last_line or Line(0, b""), matches)


def _read_backwards(fd: int) -> Iterator[Line]:
    """Yield the lines that are not empty, last first."""
    end = os.fstat(fd).st_size
    fragment = b""
    while end:
        start = max(0, end - BLOCK_BYTES)
        block = os.pread(fd, end - start, start) + fragment
        fragment, *contents = block.split(b"\n")
        newline_offset = start + len(block)
        for content in reversed(contents):
            newline_offset -= len(content) + 1
            if content:
                yield Line(newline_offset + 1, content)
        end = start
    if fragment:
        yield Line(0, fragment)
